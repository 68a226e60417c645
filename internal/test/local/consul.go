package local

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"

	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// Consul is a running Consul server for tests. ACLs are enabled, so reading services requires
// permission. Its data is lost when it stops.
type Consul struct {
	*launch.Process

	// Address is the HTTP URL and SecureAddress the HTTPS URL. CA is the path of the CA
	// certificate.
	Address, SecureAddress, CA string
	// DNS is the address of the DNS interface, which uses the anonymous token.
	DNS string
	// Token has full permissions.
	Token string

	program launch.Command
}

// StartConsul starts a Consul agent in server mode.
func StartConsul(ctx context.Context, dir string) (*Consul, error) {
	bins, err := Make(ctx, "registries")
	if err != nil {
		return nil, err
	}
	ports, err := launch.FreePorts(6)
	if err != nil {
		return nil, err
	}
	own := filepath.Join(dir, "pki")
	pair, err := issueServer(own)
	if err != nil {
		return nil, fmt.Errorf("start consul: %w", err)
	}
	c := &Consul{
		Address: "http://" + launch.Loopback(ports[0]), SecureAddress: "https://" + launch.Loopback(ports[1]), CA: filepath.Join(own, "nodes.crt"),
		Token: "00000000-0000-0000-0000-000000000001", DNS: launch.Loopback(ports[5]),
	}
	settings, err := json.Marshal(map[string]any{
		"bind_addr": "127.0.0.1", "client_addr": "127.0.0.1", "disable_update_check": true, "cert_file": pair + ".crt", "key_file": pair + ".key",
		"ports": map[string]int{"http": ports[0], "https": ports[1], "server": ports[2], "serf_lan": ports[3], "serf_wan": ports[4], "dns": ports[5], "grpc": -1},
		"acl":   map[string]any{"enabled": true, "default_policy": "deny", "tokens": map[string]string{"master": c.Token, "agent": c.Token}},
	})
	file := filepath.Join(dir, "consul.json")
	if err := errors.Join(err, os.WriteFile(file, settings, 0o600)); err != nil {
		return nil, fmt.Errorf("start consul: %w", err)
	}
	c.program = launch.Command{Path: bins[0], Stop: "TERM", Log: filepath.Join(dir, "consul.log"), Args: []string{"agent", "-dev", "-config-file", file}}
	return c, c.start(ctx)
}

func (c *Consul) start(ctx context.Context) (err error) {
	if c.Process, err = launch.Start(c.program); err != nil {
		return fmt.Errorf("start consul: %w", err)
	}
	ctx, cancel := context.WithTimeout(ctx, testkit.Patience)
	defer cancel()
	// Without a leader it knows no token.
	check := map[string]string{"Name": "ready", "TTL": "24h", "Status": "passing"}
	if err := c.WaitUntil(ctx, func(ctx context.Context) bool { return c.Put(ctx, "/v1/agent/check/register", check) == nil }); err != nil {
		c.Kill()
		return fmt.Errorf("start consul: %w", err)
	}
	return nil
}

// Restart kills Consul and starts it again on the same addresses, without its data.
func (c *Consul) Restart(ctx context.Context) error {
	c.Kill()
	return c.start(ctx)
}

// Put sends a request with a JSON body to a path such as "/v1/agent/service/register".
func (c *Consul) Put(ctx context.Context, path string, body any) error {
	return put(ctx, c.Address+path, "X-Consul-Token", c.Token, body)
}

func put(ctx context.Context, url, header, token string, body any) error {
	raw, err := json.Marshal(body)
	if err != nil {
		return fmt.Errorf("put %s: %w", url, err)
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPut, url, bytes.NewReader(raw))
	if err != nil {
		return fmt.Errorf("put %s: %w", url, err)
	}
	req.Header.Set(header, token)
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return fmt.Errorf("put %s: %w", url, err)
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("put %s: %s", url, resp.Status)
	}
	return nil
}
