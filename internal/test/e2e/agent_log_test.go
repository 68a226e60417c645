//go:build full

package e2e

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// loggingListener responds to every host with "ok", and logs the host to standard output.
const loggingListener = `
"@type": type.googleapis.com/envoy.config.listener.v3.Listener
name: logging
address: {socket_address: {address: 127.0.0.1, port_value: 10001}}
filter_chains:
  - filters:
      - name: hcm
        typed_config:
          "@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
          stat_prefix: logging
          access_log:
            - name: file
              typed_config: {"@type": type.googleapis.com/envoy.extensions.access_loggers.file.v3.FileAccessLog, path: /dev/stdout}
          route_config:
            virtual_hosts:
              - {name: all, domains: ["*"], routes: [{match: {prefix: /}, direct_response: {status: 200, body: {inline_string: ok}}}]}
          http_filters:
            - {name: router, typed_config: {"@type": type.googleapis.com/envoy.extensions.filters.http.router.v3.Router}}
`

func TestAgentKeepsTheLog(t *testing.T) {
	t.Parallel()
	m := newShopMachine(t)
	if m == nil {
		return
	}
	m.setMigration("1")
	m.apply(loggingListener)
	envoy := m.join(envoyScript(t, m.newest, "--file-flush-interval-msec 50")).envoy("active")
	path := envoy.Log
	var hosts []string
	// request sends a request, and checks that the log has it and all earlier ones.
	request := func(host string) {
		t.Helper()
		testkit.Eventually(t, "Envoy responds", func() error { return hostSays(10001, host, "ok") })
		if got := readText(t, path); len(hosts) > 0 && !strings.Contains(got, hosts[0]) {
			t.Fatalf("the log has lost %s:\n%s", hosts[0], got)
		}
		hosts = append(hosts, host)
		testkit.Until(t, "the log has "+host, func() bool { return strings.Contains(readText(t, path), host) })
	}
	replaced := func() shopStatus {
		t.Helper()
		s := m.await("another Envoy serves", func(s shopStatus) bool { return s.live() && s.envoy("active").PID != envoy.PID })
		if envoy = s.envoy("active"); envoy.Log != path {
			t.Fatalf("the log has moved from %s to %s", path, envoy.Log)
		}
		return s
	}
	request("first.test")
	envoy.signal(t, syscall.SIGSEGV)
	if exit := replaced().Facts.LastExit; len(exit.Log) == 0 {
		t.Errorf("the crash has no log lines: %+v", exit)
	}
	request("after-crash.test")
	envoy.signal(t, syscall.SIGKILL)
	if exit := replaced().Facts.LastExit; len(exit.Log) > 0 {
		t.Errorf("the crash has the lines of the previous one: %+v", exit)
	}
	m.begin("restart", "--bake", "0").wait(0, "is now active")
	replaced()
	request("after-restart.test")
	m.agent.Kill()
	request("without-agent.test")

	t.Log("A deleted log is restored, and a large one is rotated.")
	if err := errors.Join(os.Truncate(path, 11<<20), os.Remove(path)); err != nil {
		t.Fatal(err)
	}
	m.startAgent()
	testkit.Until(t, "the log is rotated", func() bool {
		info, err := os.Stat(path)
		return err == nil && info.Size() < 1<<20
	})
	rotated := readText(t, path+".1")
	for _, host := range hosts {
		if !strings.Contains(rotated, host) {
			t.Errorf("the rotated log lacks %s", host)
		}
	}
	hosts = nil
	request("after-rotation.test")

	m.begin("leave", "--drain-time", "0").wait(0, "")
	if _, err := os.Stat(filepath.Dir(path)); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the log remains after leave: %v", err)
	}
}
