package api

import (
	"cmp"
	"fmt"
	"iter"
	"slices"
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
	place := func(x wire.Expiry) string {
		at := fmt.Sprintf("%020d %s %s", x.Expires.UnixNano(), x.Kind, x.Name)
		if x.Kind == wire.ExpiryDocument { // several fleets may have the same one
			at += " " + x.Fleets[0]
		}
		return at
	}
	all := func(wire.Expiry) bool { return true }
	same := func(x wire.Expiry) wire.Expiry { return x }
	agents := s.agentReports(c.ctx, agentsQuery(st, t.GetName(), slices.Collect(st.Proxies(t.GetName(), ""))...))
	p.missing = missing(nil, agents.Missing...)
	return paged(p, sortedAfter(p.after, c.expiries(s, st, t.GetName(), agents), place), place, all, same), nil
}

// expiries yields what the caller may see, in no order.
func (c *call) expiries(s *Server, st *fsm.State, tenant string, agents agentstatus.Reports) iter.Seq[wire.Expiry] {
	now := time.Now()
	matters := func(row *fsmpb.Proxy) bool { // one that is away may be so because of its certificate
		return len(row.GetStreams()) > 0 || agents.Certificate(row).GetNotAfter() <= now.UnixNano()
	}
	return func(yield func(wire.Expiry) bool) {
		for row := range st.Proxies(tenant, "") {
			cert := agents.Certificate(row)
			if cert != nil && matters(row) && c.has(row.GetFleet()) && !yield(wire.Expiry{
				Kind: wire.ExpiryProxy, Name: row.GetId(), Fleets: []string{row.GetFleet()},
				Expires: instantJSON(cert.GetNotAfter()), Soon: fsm.ExpiresSoon(cert, now),
			}) {
				return
			}
		}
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
