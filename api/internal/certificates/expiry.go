package certificates

import (
	"fmt"
	"iter"
	"slices"
	"strconv"
	"time"

	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/internal/secrets"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/agent/agentstatus"
)

// listExpiries lists the certificates of connected proxies, and the secrets, local CAs and documents that expire, soonest first.
func (s *Service) listExpiries(c *rest.Call, st *fsm.State) (any, error) {
	t, err := rest.TenantOf(c, st)
	if err != nil {
		return nil, err
	}
	p, err := c.Page("expiries")
	if err != nil {
		return nil, err
	}
	q := &fsmpb.AgentsQuery{Tenant: t.GetName(), Brief: true}
	for agent := range st.Access().Agents(t.GetName(), "") {
		if row, ok := st.Proxy(t.GetName(), agent.GetId()); ok && row.GetFleet() == agent.GetFleet() {
			q.Proxies = append(q.Proxies, row.GetId())
		}
	}
	agents := s.deps.Agents.Reports(c.Ctx, q)
	p.Missing = rest.MissingNodes(nil, agents.Missing...)
	first := rest.Smallest[wire.Expiry]{Limit: p.Limit + 1} // one more shows whether there is a next page
	add := func(x wire.Expiry) {
		if key := expiryKey(x); key > p.After {
			first.Add(key, x)
		}
	}
	for x := range proxyExpiries(c, st, t.GetName(), agents) {
		add(x)
	}
	for x := range s.StoredExpiries(c, st, t.GetName()) {
		add(x)
	}
	return rest.Paginate(p, first.Sorted(), expiryKey, nil, func(x wire.Expiry) wire.Expiry { return x }), nil
}

// expiryKey orders the list, and is its cursor. It starts with the time as 20 digits.
func expiryKey(x wire.Expiry) string {
	var at []byte
	if nanos := x.Expires.UnixNano(); nanos >= 1e18 { // 19 digits; package fmt is too slow for every proxy
		at = strconv.AppendInt(append(make([]byte, 0, 20), '0'), nanos, 10)
	} else {
		at = fmt.Appendf(nil, "%020d", nanos)
	}
	key := string(at) + " " + x.Kind + " " + x.Name
	if x.Kind == wire.ExpiryDocument { // several fleets may have the same one
		key += " " + x.Fleets[0]
	}
	return key
}

// proxyExpiries yields the certificates of the proxies that the caller may see.
func proxyExpiries(c *rest.Call, st *fsm.State, tenant string, agents agentstatus.Reports) iter.Seq[wire.Expiry] {
	now := time.Now()
	return func(yield func(wire.Expiry) bool) {
		var fleets []string // shared by consecutive proxies
		for row := range st.Proxies(tenant, "") {
			cert := agents.Certificate(row)
			if cert == nil || !c.HasRole(row.GetFleet()) {
				continue
			}
			// A disconnected proxy matters only if its certificate may be the cause.
			if len(row.GetStreams()) == 0 && cert.GetNotAfter() > now.UnixNano() {
				continue
			}
			if !slices.Contains(fleets, row.GetFleet()) {
				fleets = []string{row.GetFleet()}
			}
			if !yield(wire.Expiry{
				Kind: wire.ExpiryProxy, Name: row.GetId(), Fleets: fleets,
				Expires: rest.Time(cert.GetNotAfter()), Soon: fsm.ExpiresSoon(cert, now),
			}) {
				return
			}
		}
	}
}

// StoredExpiries yields the certificates in the secrets, issuers and documents that the caller may see,
// in no order.
func (s *Service) StoredExpiries(c *rest.Call, st *fsm.State, tenant string) iter.Seq[wire.Expiry] {
	now := time.Now()
	return func(yield func(wire.Expiry) bool) {
		for x := range st.SecretsOf(tenant, "") {
			cert := secrets.Validity(s.deps.Sealer, x)
			if cert != nil && secrets.MayUse(c, x) && !yield(wire.Expiry{
				Kind: wire.ExpirySecret, Name: x.GetName(), Fleets: x.GetFleets(),
				Expires: rest.Time(cert.GetNotAfter()), Soon: fsm.ExpiresSoon(cert, now),
			}) {
				return
			}
		}
		for x := range st.Issuers(tenant, "") {
			ca := x.GetSpec().GetLocal()
			if ca == nil || !c.HasRole("") { // issuers need a role for the whole tenant
				continue
			}
			expires, soon := LocalCAExpiry(ca, now)
			if !yield(wire.Expiry{Kind: wire.ExpiryIssuer, Name: x.GetName(), Expires: expires, Soon: soon}) {
				return
			}
		}
		for f := range st.Fleets(tenant, "") {
			rev, ok := st.Revision(tenant, f.GetName(), 0)
			if !ok || !c.HasRole(f.GetName()) {
				continue
			}
			for id, cert := range s.bundleValidities(rev) {
				if !yield(wire.Expiry{
					Kind: wire.ExpiryDocument, Name: id, Fleets: []string{f.GetName()},
					Expires: rest.Time(cert.GetNotAfter()), Soon: fsm.ExpiresSoon(cert, now),
				}) {
					return
				}
			}
		}
	}
}
