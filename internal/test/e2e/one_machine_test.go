//go:build full

package e2e

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// TestOneMachineGrows takes one machine to three nodes and then kills the first, under traffic.
func TestOneMachineGrows(t *testing.T) {
	t.Parallel()
	if !onDefaultPorts(t) {
		return
	}
	hosts := debianHosts(t, "cp-0", "cp-1", "cp-2")
	first, second := hosts[0], hosts[1]
	upstream, err := launch.StartUpstream("10.0.0.5:8080", launch.UpstreamHandler("shop"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = upstream.Stop(t.Context()) })
	const (
		setUp = "sudo envoy-control-plane init --advertise localhost --proxy"
		serve = "sh -c 'echo $$ > node.pid; exec envoy-control-plane serve --config config.yaml'"
		ready = "envoy-control-plane health --tls --path /ready"
		agent = "sh -c 'echo $$ > agent.pid; exec ecp-agent run --dir agent'"
		envoy = `ecp-agent status --dir agent -o json | grep '"pid"'`
	)
	// stop ends a service, and waits until it has released the lock on one of its files.
	stop := func(signal, name, locked string) {
		first.must(fmt.Sprintf("kill -%s $(cat %s.pid); flock %s true", signal, name, locked))
	}

	first.exports = first.must(setUp + " 2>said")
	if !regexp.MustCompile(`^export [^\n]+$`).MatchString(first.exports) {
		t.Fatalf("standard output is %q", first.exports)
	}
	first.must(`grep 'serve --config' said && grep "ecp-agent run --dir $PWD/agent" said`)
	first.service(serve, ready)
	t.Cleanup(func() { _, _ = first.run("ecp-agent stop --dir agent --drain-time 0") })
	first.service(agent, "ecp-agent status --dir agent | grep ', connected'")
	first.must("ecpctl expose shop.example.com 10.0.0.5:8080 --no-tls")
	visit := func(client *http.Client, host string) error { return visitShop(t, client, first.ip, host) }
	testkit.Eventually(t, "the site", func() error { return visit(http.DefaultClient, "shop.example.com") })
	endVisits := startVisits(t, func(client *http.Client) error { return visit(client, "shop.example.com") })
	before := first.must(envoy)

	first.await(setUp+" 2>&1", "already connected")
	first.await("ecpctl join-tokens create second --fleet edge 2>&1", "only on the node's own machine")
	second.must("for port in 7000 7946 8080 9090 18000; do if (: < /dev/tcp/" + first.ip + "/$port); then exit 1; fi; done")
	first.await("! sudo envoy-control-plane invite cp-1 2>&1", "init --advertise HOST")

	first.exports = first.must("sudo envoy-control-plane init --advertise cp-0.example.com")
	stop("TERM", "node", "data/raft.db")
	first.service(serve, ready)
	for _, h := range hosts[1:] {
		token := first.must("sudo envoy-control-plane invite " + h.name)
		h.must("sudo envoy-control-plane join " + token + " --advertise " + h.name + ".example.com")
		h.service(serve, ready)
	}
	// This also verifies the first node's certificate for its new name.
	second.exports = second.must("sudo envoy-control-plane init")
	testkit.Eventually(t, "three healthy voters", func() error {
		out, err := second.run("ecpctl cluster -o json --server https://cp-0.example.com:8080")
		return errors.Join(err, healthyVoters(out, 3), says("cp-0.example.com:7000")(out))
	})

	// A restart saves the wait for the agent's next sync.
	syncAgent := func(check string) {
		stop("TERM", "agent", "agent/data/private/agent.lock")
		first.service(agent, check)
	}
	syncAgent("ecp-agent status --dir agent | grep 'cp-1.example.com.*cp-2.example.com'")
	stop("KILL", "node", "data/raft.db")
	second.await("ecpctl expose new.example.com 10.0.0.5:8080 --no-tls", "new.example.com")
	testkit.Eventually(t, "the new site", func() error { return visit(http.DefaultClient, "new.example.com") })
	first.must("rm agent/data/tls/certificate.yaml")
	syncAgent("test -s agent/data/tls/certificate.yaml")

	if requests, failed := endVisits(); len(failed) > 0 || first.must(envoy) != before {
		t.Errorf("Envoy was restarted, or some of %d requests failed: %v", requests, failed)
	}
}

// visitShop requests a site from the proxy at an IP address.
func visitShop(t *testing.T, client *http.Client, ip, host string) error {
	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+ip, nil)
	if err != nil {
		return err
	}
	request.Host = host
	response, err := client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err == nil && (response.StatusCode != http.StatusOK || !strings.Contains(string(body), "shop")) {
		err = fmt.Errorf("%s: %s", response.Status, body)
	}
	return err
}
