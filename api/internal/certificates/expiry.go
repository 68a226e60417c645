package api

import (
	"cmp"
	"fmt"
	"iter"
	"slices"
	"strconv"
	"time"

	"github.com/golang-jwt/jwt/v5"
	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/agent/agentstatus"
)

// listExpiries lists the certificates of connected proxies, and the secrets, local CAs and documents that expire, soonest first.
func listExpiries(s *Server, c *call, st *fsm.State) (any, error) {
	t, err := tenantOf(c, st)
	if err != nil {
		return nil, err
	}
	p, err := c.page("expiries")
	if err != nil {
		return nil, err
	}
	q := &fsmpb.AgentsQuery{Tenant: t.GetName(), Brief: true}
	for agent := range st.Access().Agents(t.GetName(), "") {
		if row, ok := st.Proxy(t.GetName(), agent.GetId()); ok && row.GetFleet() == agent.GetFleet() {
			q.Proxies = append(q.Proxies, row.GetId())
		}
	}
	agents := s.agentReports(c.ctx, q)
	p.missing = missing(nil, agents.Missing...)
	first := smallest[wire.Expiry]{limit: p.limit + 1} // one more shows whether there is a next page
	add := func(x wire.Expiry) {
		if key := expiryKey(x); key > p.after {
			first.add(key, x)
		}
	}
	for x := range c.proxyExpiries(st, t.GetName(), agents) {
		add(x)
	}
	for x := range c.storedExpiries(s, st, t.GetName()) {
		add(x)
	}
	return paged(p, first.sorted(), expiryKey, nil, func(x wire.Expiry) wire.Expiry { return x }), nil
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
func (c *call) proxyExpiries(st *fsm.State, tenant string, agents agentstatus.Reports) iter.Seq[wire.Expiry] {
	now := time.Now()
	return func(yield func(wire.Expiry) bool) {
		var fleets []string // shared by consecutive proxies
		for row := range st.Proxies(tenant, "") {
			cert := agents.Certificate(row)
			if cert == nil || !c.has(row.GetFleet()) {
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
				Expires: instantJSON(cert.GetNotAfter()), Soon: fsm.ExpiresSoon(cert, now),
			}) {
				return
			}
		}
	}
}

// storedExpiries yields the certificates in the secrets, issuers and documents that the caller may see,
// in no order.
func (c *call) storedExpiries(s *Server, st *fsm.State, tenant string) iter.Seq[wire.Expiry] {
	now := time.Now()
	return func(yield func(wire.Expiry) bool) {
		for x := range st.SecretsOf(tenant, "") {
			cert := Validity(s.deps.Secrets, x)
			if cert != nil && c.mayUse(x) && !yield(wire.Expiry{
				Kind: wire.ExpirySecret, Name: x.GetName(), Fleets: x.GetFleets(),
				Expires: instantJSON(cert.GetNotAfter()), Soon: fsm.ExpiresSoon(cert, now),
			}) {
				return
			}
		}
		for x := range st.Issuers(tenant, "") {
			ca := x.GetSpec().GetLocal()
			if ca == nil || !c.has("") { // issuers need a role for the whole tenant
				continue
			}
			expires, soon := LocalCAExpiry(ca, now)
			if !yield(wire.Expiry{Kind: wire.ExpiryIssuer, Name: x.GetName(), Expires: expires, Soon: soon}) {
				return
			}
		}
		for f := range st.Fleets(tenant, "") {
			rev, ok := st.Revision(tenant, f.GetName(), 0)
			if !ok || !c.has(f.GetName()) {
				continue
			}
			for id, cert := range s.bundleValidities(rev) {
				if !yield(wire.Expiry{
					Kind: wire.ExpiryDocument, Name: id, Fleets: []string{f.GetName()},
					Expires: instantJSON(cert.GetNotAfter()), Soon: fsm.ExpiresSoon(cert, now),
				}) {
					return
				}
			}
		}
	}
}

// Validity returns the validity period of whichever part of a secret expires first: a certificate,
// or a credential's token. It returns nil if none is known to expire. Credentials are decrypted for
// this, so that it also works for those stored by earlier versions; keys may be nil.
func Validity(keys Sealer, x *fsmpb.Secret) *fsmpb.Certificate {
	if x.GetInfo().GetFor() == "" || keys == nil {
		return fsm.FirstToExpire(x)
	}
	plain, err := keys.Open(x.GetTenant(), x.GetName(), x.GetKeyId(), x.GetSealed())
	defer clear(plain)
	var c fsmpb.Credential
	if err != nil || proto.Unmarshal(plain, &c) != nil {
		return nil // the source's status reports this
	}
	return credentialValidity(&c, x.GetAt())
}

// credentialExpiry returns when a credential expires, or nil for other secrets.
func (s *Server) credentialExpiry(x *fsmpb.Secret) *time.Time {
	if x.GetInfo().GetFor() == "" {
		return nil
	}
	return nanosJSON(Validity(s.deps.Secrets, x).GetNotAfter())
}

// credentialValidity is Validity for a decrypted credential. stored stands in for a token's missing
// issue time. Only a JWT reveals its expiry; verifying it is the registry's job.
func credentialValidity(c *fsmpb.Credential, stored int64) (first *fsmpb.Certificate) {
	var claims jwt.RegisteredClaims
	if _, _, err := jwt.NewParser().ParseUnverified(c.GetToken(), &claims); err == nil && claims.ExpiresAt != nil {
		first = earlier(nil, cmp.Or(claims.IssuedAt, jwt.NewNumericDate(time.Unix(0, stored))).Time, claims.ExpiresAt.Time)
	}
	return earliestIn(first, c.GetCert())
}

// earlier returns whichever of two validity periods ends first. The first one may be nil.
func earlier(first *fsmpb.Certificate, from, until time.Time) *fsmpb.Certificate {
	// Nanoseconds overflow in 2262, and "never" is often written as the year 9999.
	if until.Year() < 2200 && (first == nil || until.UnixNano() < first.NotAfter) {
		return &fsmpb.Certificate{NotBefore: from.UnixNano(), NotAfter: until.UnixNano()}
	}
	return first
}
