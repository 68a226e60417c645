package setup

import (
	"cmp"
	"fmt"
	"net"
	"strings"

	"github.com/org/envoy-control-plane/cmd/envoy-control-plane/internal/config"
	"github.com/org/envoy-control-plane/cmd/internal/loopback"
)

// automaticBind is the comment on a bind setting that init --proxy chose. Only such a setting follows
// the advertised address: ports that the operator has closed must never open as a side effect.
const automaticBind = "# set by init --proxy; a new --advertise address changes it"

// hasAutomaticBind reports whether init --proxy has restricted the node to this machine.
func (m *machine) hasAutomaticBind() bool {
	return strings.Contains(m.file.comment("bind"), automaticBind) && loopback.Is(m.setting("bind"))
}

// chooseBind keeps a new single-machine installation on loopback, and opens its ports once it
// advertises another address. It runs before the flags are put into the configuration.
func (m *machine) chooseBind(flags map[string]string) error {
	old := m.setting("advertise")
	advertise := cmp.Or(flags["advertise"], old)
	automatic := m.hasAutomaticBind()
	retreats := m.file.existing && !m.restoring && loopback.Is(advertise) && !loopback.Is(old)
	if m.withProxy && retreats {
		return fmt.Errorf("this node advertises %s, and --advertise %s would cut off other machines, so nothing was "+
			"changed; to keep the address, run: %s", old, advertise, m.command("init --proxy"))
	}
	_, given := flags["bind"]
	switch {
	case given && automatic:
		m.file.setComment("bind", "")
	case given, m.env[settingByFlag("bind").Env] != "":
	case automatic && !loopback.Is(advertise):
		m.file.set("bind", "")
		m.changes = append(m.changes, "The node will listen on all addresses, not only on loopback.")
	case automatic && advertise != old, m.withProxy && !m.file.existing && loopback.Is(advertise):
		m.file.set("bind", loopback.IP(advertise))
		m.file.setComment("bind", automaticBind)
	}
	return nil
}

// localHost returns an address at which this machine reaches the node without DNS.
func localHost(c *config.Config) string {
	if net.ParseIP(c.Bind).IsUnspecified() {
		return "127.0.0.1"
	}
	return c.Bind
}

// explainUnreachable returns why other machines cannot reach the node and how to change that, or ""
// if they can.
func (m *machine) explainUnreachable(c *config.Config) string {
	problem := "advertises " + c.Advertise
	if c.OnLoopback() {
		problem = "listens only on " + c.Bind
	} else if !loopback.Is(c.Advertise) {
		return ""
	}
	restart := "That restarts the node, while the proxies keep serving."
	if !m.system {
		restart = "Restart the node afterwards; the proxies keep serving."
	}
	return fmt.Sprintf("other machines cannot reach this node, because it %s. Open its ports first, with this "+
		"machine's DNS name or IP address as HOST:\n  %s\n%s\nIn any firewall, allow ports %d (TCP) and %d (TCP and UDP) "+
		"from the other nodes, and %d from nodes and proxies. Then invite again.",
		problem, m.command("init --advertise HOST --bind 0.0.0.0"), restart, c.RaftPort, c.GossipPort, c.XDSPort)
}
