package main

import (
	"cmp"
	"context"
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
	"time"

	"github.com/org/envoy-control-plane/api"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/agent/agentapi"
	"github.com/org/envoy-control-plane/internal/pki"
)

// readPKI checks --public-host and --certificate-hosts, and opens --pki-dir.
func (c *config) readPKI() (wrong []error) {
	i := &c.identity
	hosts := []string{c.advertise, "localhost", "127.0.0.1", "::1"}
	if ip := net.ParseIP(c.bind); ip != nil && !ip.IsUnspecified() {
		hosts = append(hosts, c.bind)
	}
	for _, address := range i.publicHosts {
		host, _, err := splitHost(address, c.xdsPort)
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
	if i.pkiDir == "" {
		return wrong
	}
	if i.xdsTLS == tlsOff {
		wrong = append(wrong, errors.New("--pki-dir: requires --xds-tls accept or only, because agents enrol over TLS"))
	}
	var err error
	if i.cas, err = pki.OpenDirectory(i.pkiDir, i.trustDomain); err != nil {
		return append(wrong, fmt.Errorf("--pki-dir: %w", err))
	}
	for _, name := range []string{"nodes.key", "proxies.key"} {
		_, _ = i.readPrivate("--pki-dir", i.inPKI(name)) // only to check the permissions
	}
	if i.peerCert == "" && i.peerKey == "" {
		slices.Sort(hosts)
		i.self = pki.NewSelfIssued(i.cas, c.nodeID, slices.Compact(hosts))
	}
	return wrong
}

// inPKI returns the path of a file in --pki-dir, or "" if that is not set.
func (i *identity) inPKI(name string) string {
	if i.pkiDir == "" {
		return ""
	}
	return filepath.Join(i.pkiDir, name)
}

// nodeChain returns the xDS certificate with its complete chain, and the node CA that ends the
// chain. It requires --pki-dir.
func (i *identity) nodeChain() (*tls.Certificate, *x509.Certificate, error) {
	return i.cas.Current().Chain(i.proxies)
}

var dnsName = regexp.MustCompile(`^[A-Za-z0-9_]([A-Za-z0-9_-]*)(\.[A-Za-z0-9_-]+)*\.?$`)

// splitHost parses host[:port].
func splitHost(address string, defaultPort int) (host string, port int, err error) {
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

// publicAddresses returns the xDS addresses for join tokens and agents: --public-host, or else those
// of all members, including unreachable ones. The order is stable, and the call never blocks.
func (s *server) publicAddresses() []string {
	var addresses []string
	for _, address := range s.cfg.identity.publicHosts {
		host, port, _ := splitHost(address, s.cfg.xdsPort) // checked at startup
		addresses = append(addresses, net.JoinHostPort(host, strconv.Itoa(port)))
	}
	if len(addresses) > 0 {
		return addresses
	}
	addresses = append(addresses, s.cfg.advertised(s.cfg.xdsPort))
	known := s.xdsAddresses.Load()
	for _, m := range s.cluster.State().Membership().GetMembers() {
		if known != nil && (*known)[m.GetNode()] != "" {
			addresses = append(addresses, (*known)[m.GetNode()])
		} else if host, _, err := net.SplitHostPort(m.GetAddress()); err == nil {
			addresses = append(addresses, net.JoinHostPort(host, strconv.Itoa(s.cfg.xdsPort)))
		}
	}
	slices.Sort(addresses)
	return slices.Compact(addresses)
}

// enrolment returns the source of the values in join tokens, or nil without --pki-dir.
func (s *server) enrolment() func() (api.Enrolment, error) {
	if s.cfg.identity.cas == nil {
		return nil
	}
	return func() (api.Enrolment, error) {
		_, ca, err := s.cfg.identity.nodeChain()
		if err != nil {
			return api.Enrolment{}, err
		}
		return api.Enrolment{Addresses: s.publicAddresses(), TrustDomain: s.cfg.identity.trustDomain, Pin: agentapi.KeyHash(ca)}, nil
	}
}

// watchAddresses learns the members' xDS addresses until ctx ends. The replicated state has only
// their Raft addresses, so it asks them when the membership changes, and periodically.
func (s *server) watchAddresses(ctx context.Context) {
	var (
		membership *fsmpb.Membership
		known      map[string]string
		next       time.Time
	)
	for tick := time.Tick(250 * time.Millisecond); len(s.cfg.identity.publicHosts) == 0; {
		select {
		case <-ctx.Done():
			return
		case <-tick:
		}
		current := s.cluster.State().Membership()
		if current == membership && time.Now().Before(next) {
			continue
		}
		report, err := s.cluster.Report(ctx)
		if err != nil {
			continue
		}
		membership, next = current, time.Now().Add(time.Minute)
		found := map[string]string{}
		for _, n := range report.GetNodes() {
			if found[n.GetId()] = cmp.Or(n.GetXdsAddress(), known[n.GetId()]); found[n.GetId()] == "" {
				next = time.Now().Add(5 * time.Second)
			}
		}
		known = found
		s.xdsAddresses.Store(&found)
	}
}
