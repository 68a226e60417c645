package config

import (
	"fmt"
	"strings"
)

// checkTLSChosen refuses a node that would leave Raft or xDS open only because nobody chose a mode.
// TLS cannot be the default instead: an upgraded node would lose its plaintext peers and proxies.
func (c *Config) checkTLSChosen() []error {
	var unset, plaintext []string
	for _, s := range Settings {
		isMode := s.Flag == "peer-tls" || s.Flag == "xds-tls"
		if _, given := c.Given[s.Flag]; isMode && !given {
			unset = append(unset, "--"+s.Flag)
			plaintext = append(plaintext, s.Env+"="+tlsOff)
		}
	}
	if len(unset) == 0 || c.insecure {
		return nil
	}
	return []error{fmt.Errorf(`%s: required, because %s is reachable from other hosts; for a new cluster, run `+
		`"envoy-control-plane init", or set "only" and supply certificates; to upgrade a cluster that runs without `+
		`TLS, set "off" on every node (%s), which admits anyone who can reach the port`,
		strings.Join(unset, " and "), c.Bind, strings.Join(plaintext, " "))}
}

// OpenPorts describes the ports on which the node admits any host, or returns "" if there are none.
// The operator has asked for them, so unlike a Warning they raise no alert.
func (c *Config) OpenPorts() string {
	if c.OnLoopback() {
		return ""
	}
	var open []string
	if !c.Identity.Authenticates() {
		open = append(open, fmt.Sprintf("%d (REST API, --insecure)", c.HTTPPort))
	}
	if c.Identity.PeerTLS == tlsOff {
		open = append(open, fmt.Sprintf("%d (Raft, --peer-tls off)", c.RaftPort))
	}
	if c.Identity.xdsTLS == tlsOff {
		open = append(open, fmt.Sprintf("%d (xDS, --xds-tls off)", c.XDSPort))
	}
	if len(open) == 0 {
		return ""
	}
	return "ports open to other hosts without authentication: " + strings.Join(open, ", ")
}
