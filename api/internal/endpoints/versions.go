package api

import (
	"bytes"
	"slices"

	"github.com/org/envoy-control-plane/api/internal/review"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

func pastEndpointsJSON(p *fsmpb.Past) wire.PastEndpoints {
	e := p.GetEndpoints()
	body, _ := fsm.ServedEndpoints(e)
	return wire.PastEndpoints{
		N: p.GetNumber(), At: instantJSON(e.GetAt()), Until: instantJSON(p.GetUntil()), By: e.GetBy(),
		Version: e.GetVersion(), Endpoints: fsm.CountEndpoints(body),
	}
}

func pastSecretJSON(p *fsmpb.Past) wire.PastSecret {
	x := secretJSON(p.GetSecret())
	return wire.PastSecret{
		N: p.GetNumber(), At: x.At, Until: instantJSON(p.GetUntil()), By: x.By, Version: x.Version,
		Kind: x.Kind, KeyID: x.KeyID, Certificates: x.Certificates, Fleets: x.Fleets,
	}
}

// endpointsHistory lists what the endpoints of a service were, newest first. With n it shows one of them whole.
func endpointsHistory(s *Server, c *call, st *fsm.State) (any, error) {
	if _, err := tenantOf(c, st); err != nil {
		return nil, err
	}
	tenant, service := c.param("tenant"), c.param("service")
	n, err := c.number("n")
	if err != nil {
		return nil, err
	}
	past := slices.Collect(st.PastEndpoints(tenant, service))
	if c.query.Has("n") {
		p, err := numbered(past, n, sameEndpoints(st, tenant, service), wire.CodeEndpointsNotFound, service)
		if err != nil {
			return nil, err
		}
		out := pastEndpointsJSON(p)
		whole, err := s.endpointsJSON(c, p.GetEndpoints())
		out.Resource = whole.Resource
		return out, err
	}
	if _, there := st.Endpoints(tenant, service); !there && past == nil {
		return nil, refuse(wire.CodeEndpointsNotFound, "tenant %q has no current or previous endpoints for service %q", tenant, service)
	}
	return listed(past, pastEndpointsJSON), nil
}

// secretHistory lists what a secret was, newest first: those contents that one of the caller's fleets could use.
func secretHistory(s *Server, c *call, st *fsm.State) (any, error) {
	if _, err := getSecret(s, c, st); err != nil {
		return nil, err
	}
	n, err := c.number("n")
	if err != nil {
		return nil, err
	}
	past := c.pastSecrets(st)
	if c.query.Has("n") {
		p, err := numbered(past, n, s.sameSecret(st, c.param("tenant"), c.param("secret")), wire.CodeSecretNotFound, c.param("secret"))
		return pastSecretJSON(p), err
	}
	return listed(past, pastSecretJSON), nil
}

// pastSecrets returns the earlier contents of the path's secret that one of the caller's fleets could use.
func (c *call) pastSecrets(st *fsm.State) []*fsmpb.Past {
	return slices.DeleteFunc(slices.Collect(st.PastSecrets(c.param("tenant"), c.param("secret"))),
		func(p *fsmpb.Past) bool { return !c.mayUse(p.GetSecret()) })
}

func listed[Item any](past []*fsmpb.Past, item func(*fsmpb.Past) Item) wire.List[Item] {
	list := wire.List[Item]{Items: make([]Item, len(past))}
	for i, p := range past {
		list.Items[i] = item(p)
	}
	return list
}

// sameEndpoints tells which earlier contents are the present one: endpoints that were deleted and put again.
func sameEndpoints(st *fsm.State, tenant, service string) func(*fsmpb.Past) bool {
	now, _ := st.Endpoints(tenant, service)
	return func(p *fsmpb.Past) bool { return bytes.Equal(p.GetEndpoints().GetHash(), now.GetHash()) }
}

// sameSecret tells which earlier contents are the present one.
func (s *Server) sameSecret(st *fsm.State, tenant, name string) func(*fsmpb.Past) bool {
	now, _ := st.Secret(tenant, name)
	return func(p *fsmpb.Past) bool {
		x := p.GetSecret()
		if !slices.Equal(x.GetFleets(), now.GetFleets()) || x.GetInfo().GetFor() != now.GetInfo().GetFor() {
			return false
		}
		return s.sameValue(x, now)
	}
}

// sameValue compares two versions of a secret. Hashes depend on the key that was current when a version
// was stored, and resealing keeps them, so different hashes prove nothing.
func (s *Server) sameValue(a, b *fsmpb.Secret) bool {
	if same := bytes.Equal(a.GetHash(), b.GetHash()); same || s.deps.Secrets == nil {
		return same
	}
	first, err1 := s.deps.Secrets.Open(a.GetTenant(), a.GetName(), a.GetKeyId(), a.GetSealed())
	second, err2 := s.deps.Secrets.Open(b.GetTenant(), b.GetName(), b.GetKeyId(), b.GetSealed())
	defer clear(first)
	defer clear(second)
	return err1 == nil && err2 == nil && bytes.Equal(first, second)
}

// numbered returns the earlier content with a number, or for 0 the newest one that is not the present.
func numbered(past []*fsmpb.Past, n uint64, same func(*fsmpb.Past) bool, absent wire.Code, name string) (*fsmpb.Past, error) {
	for _, p := range past {
		if n == 0 && !same(p) || n > 0 && p.GetNumber() == n {
			return p, nil
		}
	}
	if n == 0 {
		return nil, refuse(absent, "%q has no previous version", name)
	}
	return nil, refuse(absent, "%q has no previous version %d, or that version is no longer kept", name, n)
}

// rollbackTo reads the body of a rollback, and returns a state in which to find its target.
func (s *Server) rollbackTo(c *call) (raw []byte, in wire.RollbackLive, st *fsm.State, err error) {
	if raw, err = c.body(); err != nil {
		return nil, in, nil, err
	}
	if err := decodeBody(raw, &in).Err(); err != nil {
		return nil, in, nil, err
	}
	if st, err = s.confirmed(c.ctx); err != nil {
		return nil, in, nil, err
	}
	if _, err := tenantOf(c, st); err != nil {
		return nil, in, nil, err
	}
	need := uint32(fsm.LevelBounds)
	if in.ExpectVersion != "" { // Apply ignores it at lower levels
		need = fsm.LevelPreconditions
	}
	if st.FeatureLevel() < need {
		return nil, in, nil, notFinalized(need, st)
	}
	return raw, in, st, nil
}

// rollbackEndpoints writes an earlier content anew.
func (s *Server) rollbackEndpoints(c *call) (*answer, error) {
	if err := s.ownsService(c); err != nil {
		return nil, err
	}
	place, err := c.place()
	if err != nil {
		return nil, err
	}
	raw, in, st, err := s.rollbackTo(c)
	if err != nil {
		return nil, err
	}
	tenant, service := c.param("tenant"), c.param("service")
	p, err := numbered(slices.Collect(st.PastEndpoints(tenant, service)), in.To, sameEndpoints(st, tenant, service), wire.CodeEndpointsNotFound, service)
	if err != nil {
		return nil, err
	}
	return s.writeEndpoints(c, review.Rollback, raw, &fsmpb.PutEndpoints{
		Tenant: tenant, Service: service, Body: p.GetEndpoints().GetBody(), Hash: p.GetEndpoints().GetHash(), Place: place,
		ExpectVersion: in.ExpectVersion,
	}, nil)
}

// rollbackSecret encrypts an earlier content anew, with the key of today, and lets the same fleets use it as then.
func (s *Server) rollbackSecret(c *call) (*answer, error) {
	raw, in, st, err := s.rollbackTo(c)
	if err != nil {
		return nil, err
	}
	if _, err := getSecret(s, c, st); err != nil {
		return nil, err
	}
	p, err := numbered(c.pastSecrets(st), in.To, s.sameSecret(st, c.param("tenant"), c.param("secret")), wire.CodeSecretNotFound, c.param("secret"))
	if err != nil {
		return nil, err
	}
	x := p.GetSecret()
	if !c.mayGive(x) {
		return nil, refuse(wire.CodeSecretTaken, "version %d of the secret was also available to other fleets: rolling back to it requires the operator role for all of those fleets", p.GetNumber())
	}
	plain, err := s.deps.Secrets.Open(x.GetTenant(), x.GetName(), x.GetKeyId(), x.GetSealed())
	if err != nil {
		return nil, refuse(wire.CodeKeyMissing, "version %d is encrypted with key %s, and this control plane node cannot decrypt it: store the secret again", p.GetNumber(), x.GetKeyId())
	}
	command := s.sealed(x.GetTenant(), x.GetName(), plain)
	command.Info, command.Fleets, command.Within = x.GetInfo(), x.GetFleets(), c.fleets()
	command.ExpectVersion = in.ExpectVersion
	return s.writeSecret(c, review.Rollback, raw, command, nil, nil)
}

// mayGive reports whether the caller may write a secret for the fleets of this one.
func (c *call) mayGive(x *fsmpb.Secret) bool {
	own := c.fleets()
	return own == nil || len(x.GetFleets()) > 0 &&
		!slices.ContainsFunc(x.GetFleets(), func(fleet string) bool { return !slices.Contains(own, fleet) })
}
