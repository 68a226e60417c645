package endpoints

import (
	"bytes"
	"slices"

	"github.com/org/envoy-control-plane/api/internal/pipeline"
	"github.com/org/envoy-control-plane/api/internal/problem"
	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/internal/review"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

func pastEndpointsJSON(p *fsmpb.Past) wire.PastEndpoints {
	e := p.GetEndpoints()
	body, _ := fsm.ServedEndpoints(e)
	return wire.PastEndpoints{
		N: p.GetNumber(), At: rest.Time(e.GetAt()), Until: rest.Time(p.GetUntil()), By: e.GetBy(),
		Version: e.GetVersion(), Endpoints: fsm.CountEndpoints(body),
	}
}

// endpointsHistory lists what the endpoints of a service were, newest first. With n it shows one of them whole.
func (s *Service) endpointsHistory(c *rest.Call, st *fsm.State) (any, error) {
	if _, err := rest.TenantOf(c, st); err != nil {
		return nil, err
	}
	tenant, service := c.Param("tenant"), c.Param("service")
	n, err := c.QueryUint("n")
	if err != nil {
		return nil, err
	}
	past := slices.Collect(st.PastEndpoints(tenant, service))
	if c.Query.Has("n") {
		p, err := pipeline.FindVersion(past, n, sameEndpoints(st, tenant, service), wire.CodeEndpointsNotFound, service)
		if err != nil {
			return nil, err
		}
		out := pastEndpointsJSON(p)
		whole, err := s.endpointsJSON(c, p.GetEndpoints())
		out.Resource = whole.Resource
		return out, err
	}
	if _, there := st.Endpoints(tenant, service); !there && past == nil {
		return nil, problem.New(wire.CodeEndpointsNotFound, "tenant %q has no current or previous endpoints for service %q", tenant, service)
	}
	return pipeline.ListVersions(past, pastEndpointsJSON), nil
}

// sameEndpoints tells which earlier contents are the present one: endpoints that were deleted and put again.
func sameEndpoints(st *fsm.State, tenant, service string) func(*fsmpb.Past) bool {
	now, _ := st.Endpoints(tenant, service)
	return func(p *fsmpb.Past) bool { return bytes.Equal(p.GetEndpoints().GetHash(), now.GetHash()) }
}

// rollbackEndpoints writes an earlier content anew.
func (s *Service) rollbackEndpoints(c *rest.Call) (*rest.Response, error) {
	if err := s.ownsService(c); err != nil {
		return nil, err
	}
	place, err := placeOf(c)
	if err != nil {
		return nil, err
	}
	raw, in, st, err := s.deps.Pipeline.ReadRollback(c)
	if err != nil {
		return nil, err
	}
	tenant, service := c.Param("tenant"), c.Param("service")
	p, err := pipeline.FindVersion(slices.Collect(st.PastEndpoints(tenant, service)), in.To, sameEndpoints(st, tenant, service), wire.CodeEndpointsNotFound, service)
	if err != nil {
		return s.node.ReplayOrRefuse(c, raw, err, func(first *fsmpb.Result) any {
			return wire.EndpointsWritten{Service: service, Tenant: tenant, Index: first.GetIndex(), Unchanged: first.GetUnchanged()}
		})
	}
	return s.writeEndpoints(c, review.Rollback, raw, &fsmpb.PutEndpoints{
		Tenant: tenant, Service: service, Body: p.GetEndpoints().GetBody(), Hash: p.GetEndpoints().GetHash(), Place: place,
		ExpectVersion: in.ExpectVersion,
	}, nil)
}
