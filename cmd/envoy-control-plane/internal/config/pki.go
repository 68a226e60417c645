package config

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/org/envoy-control-plane/internal/pki"
)

// readPKI checks --public-host and --certificate-hosts, and opens --pki-dir.
func (c *Config) readPKI() (wrong []error) {
	i := &c.Identity
	hosts := []string{c.Advertise, "localhost", "127.0.0.1", "::1"}
	if ip := net.ParseIP(c.Bind); ip != nil && !ip.IsUnspecified() {
		hosts = append(hosts, c.Bind)
	}
	for _, address := range i.PublicHosts {
		host, _, err := SplitHost(address, c.XDSPort)
		if err != nil {
			wrong = append(wrong, fmt.Errorf("--public-host: %w", err))
			continue
		}
		hosts = append(hosts, host)
	}
	for _, host := range i.certificateHosts {
		host = strings.TrimSpace(host)
		if net.ParseIP(host) == nil && !dnsName.MatchString(strings.TrimPrefix(host, "*.")) {
			wrong = append(wrong, fmt.Errorf("--certificate-hosts: %q is not a DNS name or IP address without a port", host))
			continue
		}
		hosts = append(hosts, host)
	}
	if i.PKIDir == "" {
		return wrong
	}
	if i.xdsTLS == tlsOff {
		wrong = append(wrong, errors.New("--pki-dir: requires --xds-tls accept or only, because agents enrol over TLS"))
	}
	var err error
	if i.CAs, err = pki.OpenDirectory(i.PKIDir, i.TrustDomain); err != nil {
		return append(wrong, fmt.Errorf("--pki-dir: %w", err))
	}
	for _, name := range []string{"nodes.key", "proxies.key"} {
		_, _ = i.readPrivate("--pki-dir", i.inPKI(name)) // only to check the permissions
	}
	if i.PeerCert == "" && i.peerKey == "" {
		slices.Sort(hosts)
		i.Self = pki.NewSelfIssued(i.CAs, c.NodeID, slices.Compact(hosts))
	}
	return wrong
}

// inPKI returns the path of a file in --pki-dir, or "" if that is not set.
func (i *Identity) inPKI(name string) string {
	if i.PKIDir == "" {
		return ""
	}
	return filepath.Join(i.PKIDir, name)
}

// NodeChain returns the xDS certificate with its complete chain, and the node CA that ends the
// chain. It requires --pki-dir.
func (i *Identity) NodeChain() (*tls.Certificate, *x509.Certificate, error) {
	return i.CAs.Current().Chain(i.Proxies)
}

var dnsName = regexp.MustCompile(`^[A-Za-z0-9_]([A-Za-z0-9_-]*)(\.[A-Za-z0-9_-]+)*\.?$`)

// SplitHost parses host[:port].
func SplitHost(address string, defaultPort int) (host string, port int, err error) {
	address = strings.TrimSpace(address)
	host, port = strings.Trim(address, "[]"), defaultPort
	if h, p, err := net.SplitHostPort(address); err == nil {
		host = h
		port, _ = strconv.Atoi(p) // zero is rejected below
	}
	ip, err := netip.ParseAddr(host)
	if err != nil && !dnsName.MatchString(host) || ip.IsUnspecified() || ip.Zone() != "" || port < 1 || port > 65535 {
		return "", 0, fmt.Errorf("%q is not a DNS name or IP address with an optional port", address)
	}
	return host, port, nil
}

// Invites reports whether the node has the key that signs and verifies invitations.
func (i *Identity) Invites() bool { return i.CAs != nil && i.CAs.Current().Nodes != nil }
