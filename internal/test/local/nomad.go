package local

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// Nomad is a running Nomad agent for tests, which runs jobs on the local machine.
type Nomad struct {
	*launch.Process

	// Address is the agent's URL, and Token has full permissions.
	Address, Token string
}

// StartNomad starts an agent that is both server and client. Shut it down with Stop, because Kill
// leaves its jobs running.
func StartNomad(ctx context.Context, dir string) (*Nomad, error) {
	bins, err := Make(ctx, "registries")
	if err != nil {
		return nil, err
	}
	ports, err := launch.FreePorts(4)
	if err != nil {
		return nil, err
	}
	listen := map[string]string{"http": launch.Loopback(ports[0]), "rpc": launch.Loopback(ports[1]), "serf": launch.Loopback(ports[2])}
	settings, err := json.Marshal(map[string]any{
		"bind_addr": "127.0.0.1", "disable_update_check": true, "advertise": listen, "acl": map[string]any{"enabled": true},
		"ports": map[string]int{"http": ports[0], "rpc": ports[1], "serf": ports[2]},
		// Without these, it asks the clouds' metadata servers, and a Consul and a Vault at their usual ports.
		"client": map[string]any{"options": map[string]string{
			"fingerprint.denylist": "env_aws,env_gce,env_azure,env_digitalocean,consul,vault", "driver.allowlist": "raw_exec",
		}},
		"consul": map[string]any{"address": launch.Loopback(ports[3]), "auto_advertise": false, "server_auto_join": false, "client_auto_join": false},
	})
	file := filepath.Join(dir, "nomad.json")
	if err := errors.Join(err, os.WriteFile(file, settings, 0o600)); err != nil {
		return nil, fmt.Errorf("start nomad: %w", err)
	}
	n := &Nomad{Address: "http://" + listen["http"], Token: "00000000-0000-0000-0000-000000000001"}
	n.Process, err = launch.Start(launch.Command{
		Path: bins[2], Args: []string{"agent", "-dev", "-config", file}, Env: []string{"TMPDIR=" + dir}, Stop: "INT", Log: filepath.Join(dir, "nomad.log"),
	})
	if err != nil {
		return nil, fmt.Errorf("start nomad: %w", err)
	}
	ctx, cancel := context.WithTimeout(ctx, testkit.Patience)
	defer cancel()
	// It takes the token once it has a leader.
	token := map[string]string{"BootstrapSecret": n.Token}
	if err := n.WaitUntil(ctx, func(ctx context.Context) bool { return n.Put(ctx, "/v1/acl/bootstrap", token) == nil }); err != nil {
		n.Kill()
		return nil, fmt.Errorf("start nomad: %w", err)
	}
	return n, nil
}

// Put sends a request with a JSON body to a path such as "/v1/jobs".
func (n *Nomad) Put(ctx context.Context, path string, body any) error {
	return put(ctx, n.Address+path, "X-Nomad-Token", n.Token, body)
}

// NomadJob returns a request body for "/v1/jobs". The job only sleeps. It registers the service
// "web" at the given address, tagged with the job's name.
func NomadJob(name, host, port string, stop bool) any {
	return map[string]any{"Job": map[string]any{"ID": name, "Name": name, "Datacenters": []string{"dc1"}, "Stop": stop, "TaskGroups": []any{map[string]any{
		"Name":     "group",
		"Services": []any{map[string]any{"Name": "web", "Provider": "nomad", "Address": host, "PortLabel": port, "Tags": []string{name}}},
		"Tasks":    []any{map[string]any{"Name": "sleep", "Driver": "raw_exec", "Config": map[string]any{"command": "sleep", "args": []string{"1d"}}}},
	}}}}
}
