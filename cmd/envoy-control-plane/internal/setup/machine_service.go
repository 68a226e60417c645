package setup

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/envoy-control-plane/internal/config"
)

const (
	serviceName = "envoy-control-plane"
	// readyTimeout is how long init and join wait for the node. It keeps running after that.
	readyTimeout = 2 * time.Minute
)

func systemctl(ctx context.Context, args ...string) (string, error) {
	out, err := exec.CommandContext(ctx, "systemctl", args...).CombinedOutput() //nolint:gosec // fixed arguments
	if err != nil {
		return "", fmt.Errorf("systemctl %s: %w: %s", strings.Join(args, " "), err, strings.TrimSpace(string(out)))
	}
	return string(out), nil
}

// startsService reports whether the command starts the node.
func (m *machine) startsService() bool { return m.system && !m.noStart }

// checkService verifies that systemd would start a node with the new configuration.
func (m *machine) checkService(ctx context.Context) error {
	if !m.startsService() {
		return nil
	}
	unit, err := m.systemctl(ctx, "cat", serviceName)
	switch {
	case err != nil:
		return fmt.Errorf("the %s service is not available (%w); install the package, or use --no-start "+
			"to run the node with another service manager", serviceName, err)
	case !m.file.existing && (!strings.Contains(unit, configFileName) || strings.Contains(unit, "PEER_CERT=")):
		return fmt.Errorf("the %[1]s service is set up for manually issued certificates, so nothing was changed; "+
			"remove the unit or drop-in that sets PEER_CERT (`systemctl cat %[1]s` lists them)", serviceName)
	}
	// A new node would wait for the name indefinitely.
	if _, err := net.DefaultResolver.LookupHost(ctx, m.setting("advertise")); err != nil {
		return fmt.Errorf("--advertise: %w; create the DNS record first, or use an IP address", err)
	}
	return nil
}

// stopService stops the node, if systemd runs one, and checks that its ports are then free.
func (m *machine) stopService(ctx context.Context) error {
	if !m.startsService() {
		if m.withProxy { // the node must run while the agent joins
			return m.checkPorts(ctx)
		}
		return nil
	}
	if _, inactive := m.systemctl(ctx, "is-active", serviceName); inactive == nil {
		if _, err := m.systemctl(ctx, "stop", serviceName); err != nil {
			return err
		}
		m.stopped = true
	}
	return m.checkPorts(ctx)
}

// checkPorts verifies that the node's ports are free.
func (m *machine) checkPorts(ctx context.Context) error {
	defaults := config.ServeFlags(&config.Config{})
	value := func(name string) string { return cmp.Or(m.setting(name), defaults.Lookup(name).DefValue) }
	for _, name := range []string{"http-port", "metrics-port", "xds-port", "raft-port", "gossip-port"} {
		ln, err := new(net.ListenConfig).Listen(ctx, "tcp", net.JoinHostPort(value("bind"), value(name)))
		if err != nil {
			return fmt.Errorf("the node could not start, so nothing was changed: %w; free the port, or change --%s or --bind", err, name)
		}
		ln.Close()
	}
	return nil
}

// installDropIn lets the packaged unit read the keys, which belong to root.
func (m *machine) installDropIn() error {
	units := filepath.Join(m.root, "etc/systemd/system")
	if !m.system || !exists(units) {
		return nil
	}
	dir := filepath.Join(units, serviceName+".service.d")
	if err := os.MkdirAll(dir, 0o755); err != nil { //nolint:gosec // systemctl reads it for every user
		return err
	}
	text := configMarker + " Put your own changes in another file.\n\n[Service]\n"
	for _, name := range keyFiles {
		text += fmt.Sprintf("LoadCredential=%s:%s\n", name, m.path(name))
	}
	// The specifier for the credentials directory needs systemd 251, so the path is spelled out.
	text += `Environment=PKI_DIR=%t/credentials/%n
Environment=JWT_SECRET_FILE=%t/credentials/%n/` + jwtSecretFile + `
Environment=GOSSIP_KEY_FILE=%t/credentials/%n/` + gossipKeyFile + `
Environment=SECRETS_KEY_FILE=%t/credentials/%n/` + secretsKeyFile + "\n"
	return m.write(filepath.Join(dir, "credentials.conf"), []byte(text), 0o644)
}

// start starts the node and waits until it is ready, or else prints how to start it.
func (m *machine) start(ctx context.Context, c *config.Config) error {
	if !m.startsService() {
		next := "Next, start the node"
		if m.file.existing {
			next += ", or restart it if it is running with older settings"
		}
		m.sayf("\n%s:\n  envoy-control-plane serve --config %s", next, wire.ShellWord(m.path(configFileName)))
		return nil
	}
	_, inactive := m.systemctl(ctx, "is-active", serviceName)
	_, disabled := m.systemctl(ctx, "is-enabled", serviceName)
	m.stopped = false
	for _, step := range []struct {
		needed bool
		args   []string
		done   string
	}{
		{true, []string{"daemon-reload"}, ""},
		{disabled != nil, []string{"enable", serviceName}, "Enabled"},
		{inactive != nil, []string{"restart", serviceName}, "Started"},
		{inactive == nil && m.restart, []string{"restart", serviceName}, "Restarted"},
	} {
		if !step.needed {
			continue
		}
		if _, err := m.systemctl(ctx, step.args...); err != nil {
			return fmt.Errorf("%w\nthe files are in place; fix the cause and repeat this command", err)
		}
		if step.done != "" {
			m.sayf("%s %s.service", step.done, serviceName)
		}
	}
	// The service is "activating" while systemd waits to restart it after a failure.
	exited := func() bool {
		_, err := m.systemctl(ctx, "is-active", serviceName)
		return err != nil
	}
	if err := waitReady(ctx, c, exited); err != nil {
		return fmt.Errorf("the node is not ready: %w\nsee `journalctl -u %s`, fix the cause and repeat this command", err, serviceName)
	}
	m.sayf("Node %s is ready.", c.NodeID)
	return nil
}

// waitReady waits until the node is ready. It calls exited while the node does not respond.
func waitReady(ctx context.Context, c *config.Config, exited func() bool) error {
	//nolint:gosec // the request carries no credentials
	transport := &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, DisableKeepAlives: true}
	api, err := client.New(client.Options{Servers: []string{c.RESTURL(localHost(c))}, Transport: transport})
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, readyTimeout)
	defer cancel()
	for problem := ctx.Err(); ; {
		ready, err := api.Ready(ctx)
		switch {
		case ctx.Err() != nil:
			return cmp.Or(problem, ctx.Err())
		case err != nil:
			problem = err
			if exited() && ctx.Err() == nil {
				return errors.New("it exited")
			}
		case ready.Ready:
			return nil
		case len(ready.Parts) > 0:
			problem = errors.New(ready.Parts[0].Reason)
		}
		select {
		case <-ctx.Done():
		case <-time.After(200 * time.Millisecond):
		}
	}
}
