package overlap

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"github.com/org/envoy-control-plane/internal/hostmem"
	"github.com/org/envoy-control-plane/internal/probe/probename"
)

type address struct {
	Pipe   *struct{ Path string }
	Socket *struct{ Protocol string } `json:"socket_address"`
}

// listener has the fields of Envoy's Listener that decide whether its sockets can be shared.
type listener struct {
	Name       string
	Address    address
	Additional []struct{ Address address } `json:"additional_addresses"`
	Bind       *bool                       `json:"bind_to_port"`
	ReusePort  *bool                       `json:"enable_reuse_port"`
}

// obstacle returns why two Envoys cannot both have the listener, or "".
func (l *listener) obstacle() string {
	addresses := []address{l.Address}
	for _, a := range l.Additional {
		addresses = append(addresses, a.Address)
	}
	for _, a := range addresses {
		switch {
		case a.Pipe != nil:
			return fmt.Sprintf("listener %q uses a Unix socket, which a second Envoy would take over", l.Name)
		case a.Socket == nil, l.Bind != nil && !*l.Bind:
		case a.Socket.Protocol == "UDP":
			return fmt.Sprintf("listener %q uses UDP, whose flows would move between the two Envoys", l.Name)
		case l.ReusePort != nil && !*l.ReusePort:
			return fmt.Sprintf("listener %q has enable_reuse_port: false, so a second Envoy cannot bind its port", l.Name)
		}
	}
	return ""
}

// Inspect returns the baseline of a serving Envoy, and the reasons why its listeners cannot be shared.
// It must be called before the candidate starts, which binds its sockets even behind the gate.
func Inspect(ctx context.Context, envoy Admin) (b Baseline, obstacles []string, err error) {
	type state struct{ Listener *listener }
	var static struct{ Configs []state }
	var dynamic struct {
		Configs []struct {
			Name    string
			Active  state `json:"active_state"`
			Warming state `json:"warming_state"`
		}
	}
	if err := getJSON(ctx, envoy, "/config_dump?resource=static_listeners", &static); err != nil {
		return b, nil, err
	}
	if err := getJSON(ctx, envoy, "/config_dump?resource=dynamic_listeners", &dynamic); err != nil {
		return b, nil, err
	}
	all := static.Configs
	for _, d := range dynamic.Configs {
		// A probe's listener is temporary, and a second Envoy never gets it.
		if probename.Is(d.Name) {
			continue
		}
		if all = append(all, d.Active, d.Warming); d.Active.Listener != nil {
			b.Listeners = append(b.Listeners, d.Active.Listener.Name)
		}
	}
	for _, s := range all {
		if s.Listener != nil && s.Listener.obstacle() != "" {
			obstacles = append(obstacles, s.Listener.obstacle())
		}
	}
	b.Missing, err = missing(ctx, envoy)
	return b, obstacles, err
}

// HostObstacles returns the reasons why the machine cannot run a second Envoy beside the one with
// the given PID. root is the root of the file system.
func HostObstacles(root fs.FS, pid int) (obstacles []string) {
	switch value, err := fs.ReadFile(root, "proc/sys/net/ipv4/tcp_migrate_req"); {
	case errors.Is(err, fs.ErrNotExist):
		obstacles = append(obstacles, "kernels before Linux 5.14 reset the queued connections of a listener that closes")
	case strings.TrimSpace(string(value)) != "1":
		obstacles = append(obstacles, "the kernel would reset the queued connections of a listener that closes; "+
			"to prevent that, run: sudo sysctl -w net.ipv4.tcp_migrate_req=1")
	}
	needed := hostmem.Resident(root, pid)
	if available, ok := hostmem.Available(root); ok && available < needed {
		obstacles = append(obstacles, fmt.Sprintf("a second Envoy needs about %d MiB of memory, but only %d MiB is available",
			needed>>20, max(0, available)>>20))
	}
	return obstacles
}
