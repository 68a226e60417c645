package secrets

import (
	"slices"

	"github.com/org/envoy-control-plane/api/internal/pipeline"
	"github.com/org/envoy-control-plane/api/internal/problem"
	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/internal/review"
	"github.com/org/envoy-control-plane/api/internal/seal"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

func pastSecretJSON(p *fsmpb.Past) wire.PastSecret {
	x := SecretJSON(p.GetSecret())
	return wire.PastSecret{
		N: p.GetNumber(), At: x.At, Until: rest.Time(p.GetUntil()), By: x.By, Version: x.Version,
		Kind: x.Kind, KeyID: x.KeyID, Certificates: x.Certificates, Fleets: x.Fleets,
	}
}

// secretHistory lists what a secret was, newest first: those contents that one of the caller's fleets could use.
func (s *Service) secretHistory(c *rest.Call, st *fsm.State) (any, error) {
	if _, err := s.getSecret(c, st); err != nil {
		return nil, err
	}
	n, err := c.QueryUint("n")
	if err != nil {
		return nil, err
	}
	past := pastSecrets(c, st)
	if c.Query.Has("n") {
		p, err := pipeline.FindVersion(past, n, s.sameSecret(st, c.Param("tenant"), c.Param("secret")), wire.CodeSecretNotFound, c.Param("secret"))
		return pastSecretJSON(p), err
	}
	return pipeline.ListVersions(past, pastSecretJSON), nil
}

// pastSecrets returns the earlier contents of the path's secret that one of the caller's fleets could use.
func pastSecrets(c *rest.Call, st *fsm.State) []*fsmpb.Past {
	return slices.DeleteFunc(slices.Collect(st.PastSecrets(c.Param("tenant"), c.Param("secret"))),
		func(p *fsmpb.Past) bool { return !MayUse(c, p.GetSecret()) })
}

// sameSecret tells which earlier contents are the present one.
func (s *Service) sameSecret(st *fsm.State, tenant, name string) func(*fsmpb.Past) bool {
	now, _ := st.Secret(tenant, name)
	return func(p *fsmpb.Past) bool {
		x := p.GetSecret()
		if !slices.Equal(x.GetFleets(), now.GetFleets()) || x.GetInfo().GetFor() != now.GetInfo().GetFor() {
			return false
		}
		return seal.SameValue(s.deps.Sealer, x, now)
	}
}

// rollbackSecret encrypts an earlier content anew, with the key of today, and lets the same fleets use it as then.
func (s *Service) rollbackSecret(c *rest.Call) (*rest.Response, error) {
	raw, in, st, err := s.deps.Pipeline.ReadRollback(c)
	if err != nil {
		return nil, err
	}
	replay := func(first *fsmpb.Result) any {
		return wire.SecretWritten{Name: c.Param("secret"), Tenant: c.Param("tenant"), Index: first.GetIndex(), Unchanged: first.GetUnchanged()}
	}
	if _, err := s.getSecret(c, st); err != nil {
		return s.node.ReplayOrRefuse(c, raw, err, replay)
	}
	p, err := pipeline.FindVersion(pastSecrets(c, st), in.To, s.sameSecret(st, c.Param("tenant"), c.Param("secret")), wire.CodeSecretNotFound, c.Param("secret"))
	if err != nil {
		return s.node.ReplayOrRefuse(c, raw, err, replay)
	}
	x := p.GetSecret()
	if !MayWrite(c, x) {
		return nil, problem.New(wire.CodeSecretTaken, "version %d of the secret was also available to other fleets: rolling back to it requires the operator role for all of those fleets", p.GetNumber())
	}
	plain, err := s.deps.Sealer.Open(x.GetTenant(), x.GetName(), x.GetKeyId(), x.GetSealed())
	if err != nil {
		return nil, problem.New(wire.CodeKeyMissing, "version %d is encrypted with key %s, and this control plane node cannot decrypt it: store the secret again", p.GetNumber(), x.GetKeyId())
	}
	command := seal.Secret(s.deps.Sealer, x.GetTenant(), x.GetName(), plain)
	command.Info, command.Fleets, command.Within = x.GetInfo(), x.GetFleets(), c.PermittedFleets()
	command.ExpectVersion = in.ExpectVersion
	return s.writeSecret(c, review.Rollback, raw, command, nil, nil)
}
