package node

import (
	"cmp"
	"context"
	"net"
	"slices"
	"strconv"
	"time"

	"github.com/org/envoy-control-plane/api"
	"github.com/org/envoy-control-plane/cmd/envoy-control-plane/internal/config"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/agent/agentapi"
)

// publicAddresses returns the xDS addresses for join tokens and agents: --public-host, or else those
// of all members, including unreachable ones. The order is stable, and the call never blocks.
func (s *server) publicAddresses() []string {
	var addresses []string
	for _, address := range s.cfg.Identity.PublicHosts {
		host, port, _ := config.SplitHost(address, s.cfg.XDSPort) // checked at startup
		addresses = append(addresses, net.JoinHostPort(host, strconv.Itoa(port)))
	}
	if len(addresses) > 0 {
		return addresses
	}
	addresses = append(addresses, s.cfg.Advertised(s.cfg.XDSPort))
	known := s.xdsAddresses.Load()
	for _, m := range s.cluster.State().Membership().GetMembers() {
		if known != nil && (*known)[m.GetNode()] != "" {
			addresses = append(addresses, (*known)[m.GetNode()])
		} else if host, _, err := net.SplitHostPort(m.GetAddress()); err == nil {
			addresses = append(addresses, net.JoinHostPort(host, strconv.Itoa(s.cfg.XDSPort)))
		}
	}
	slices.Sort(addresses)
	return slices.Compact(addresses)
}

// enrolment returns the source of the values in join tokens, or nil without --pki-dir.
func (s *server) enrolment() func() (api.Enrolment, error) {
	if s.cfg.Identity.CAs == nil {
		return nil
	}
	return func() (api.Enrolment, error) {
		_, ca, err := s.cfg.Identity.NodeChain()
		if err != nil {
			return api.Enrolment{}, err
		}
		return api.Enrolment{Addresses: s.publicAddresses(), TrustDomain: s.cfg.Identity.TrustDomain, Pin: agentapi.KeyHash(ca)}, nil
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
	for tick := time.Tick(250 * time.Millisecond); len(s.cfg.Identity.PublicHosts) == 0; {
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
