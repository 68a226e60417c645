package endpoints

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/api/internal/fleetstate"
	"github.com/org/envoy-control-plane/api/internal/pipeline"
	"github.com/org/envoy-control-plane/api/internal/problem"
	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/internal/review"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/envoy/assignment"
)

func (s *Service) endpointsJSON(c *rest.Call, e *fsmpb.Endpoints) (wire.Endpoints, error) {
	body, _ := fsm.ServedEndpoints(e)
	c.ChargeMessage(body)
	message, err := s.deps.Resources.JSON(fsm.TypeEndpoints, body)
	if err != nil {
		return wire.Endpoints{}, fmt.Errorf("encode the endpoints of %q as JSON: %w", e.GetService(), err)
	}
	return wire.Endpoints{
		Service: e.GetService(), Tenant: e.GetTenant(), Version: e.GetVersion(), Index: e.GetIndex(),
		At: rest.Time(e.GetAt()), By: e.GetBy(), Resource: message,
	}, nil
}

func (s *Service) listEndpoints(c *rest.Call, st *fsm.State) (any, error) {
	if _, err := rest.TenantOf(c, st); err != nil {
		return nil, err
	}
	p, err := c.Page("endpoints")
	if err != nil {
		return nil, err
	}
	deleted, err := c.QueryBool("deleted")
	if err != nil {
		return nil, err
	}
	all := st.EndpointsOf(c.Param("tenant"), p.After)
	if deleted {
		all = rest.MapSeq(st.DeletedEndpoints(c.Param("tenant"), p.After), (*fsmpb.Past).GetEndpoints)
	}
	uses, err := fleetstate.UsedBy(c, st, fsmpb.Reference_ENDPOINTS)
	if err != nil {
		return nil, err
	}
	rows, next := rest.TakePage(p, all, (*fsmpb.Endpoints).GetService, serviceSearch(c.Query.Get("search")))
	return rest.EncodePage(p, rows, next, (*fsmpb.Endpoints).GetService, func(e *fsmpb.Endpoints) (wire.Endpoints, error) {
		out, err := s.endpointsJSON(c, e)
		out.UsedBy = uses[e.GetService()]
		return out, err
	})
}

// serviceSearch returns a filter for the services whose names contain all search terms, in any case.
func serviceSearch(search string) func(*fsmpb.Endpoints) bool {
	terms := strings.Fields(strings.ToLower(search))
	return func(e *fsmpb.Endpoints) bool {
		name := strings.ToLower(e.GetService())
		return !slices.ContainsFunc(terms, func(term string) bool { return !strings.Contains(name, term) })
	}
}

func (s *Service) getEndpoints(c *rest.Call, st *fsm.State) (any, error) {
	if _, err := rest.TenantOf(c, st); err != nil {
		return nil, err
	}
	row, ok := st.Endpoints(c.Param("tenant"), c.Param("service"))
	if !ok {
		return nil, problem.New(wire.CodeEndpointsNotFound, "tenant %q has no endpoints for service %q",
			c.Param("tenant"), c.Param("service"))
	}
	unhealthy, missing := s.deps.Traffic.UnhealthyEndpoints(c, st, row) // waits for other nodes, so it precedes the turn
	out, err := s.endpointsJSON(c, row)
	out.Parts, out.UnhealthyHosts, out.Missing = servedParts(row), unhealthy, missing
	return out, err
}

// servedParts returns the parts of a service's endpoints. Clients find the source of an endpoint by
// its position among the parts that are not aside. If merging has interleaved the sources, each run
// of endpoints from one source is therefore a part of its own.
func servedParts(e *fsmpb.Endpoints) []wire.EndpointsPart {
	if !fsm.IsMerged(fsm.ServedVersion(e)) {
		return partsJSON(e)
	}
	var out []wire.EndpointsPart
	served := map[[2]string]int{} // by source and address
	body, sources := fsm.ServedEndpoints(e)
	for i, address := range assignment.Addresses(body) {
		if i == 0 || sources[i] != sources[i-1] {
			out = append(out, wire.EndpointsPart{Source: sources[i]})
		}
		run := &out[len(out)-1]
		run.Addresses, run.Endpoints = append(run.Addresses, address), run.Endpoints+1
		served[[2]string{sources[i], address}]++
	}
	for _, part := range partsJSON(e) {
		stored := len(part.Addresses)
		part.Addresses = slices.DeleteFunc(part.Addresses, func(address string) bool {
			key := [2]string{part.Source, address}
			served[key]--
			return served[key] >= 0
		})
		if part.Endpoints -= stored - len(part.Addresses); part.Endpoints == 0 && stored > 0 {
			continue
		}
		if !part.Aside && len(part.Addresses) > 0 {
			part.Aside, part.Duplicate = true, true
		}
		out = append(out, part)
	}
	return out
}

// ownsService refuses an operator of some fleets, unless only these use the service. A service that nobody uses yet
// is nobody's: whoever wrote its endpoints would decide where the requests of the first fleet go.
func (s *Service) ownsService(c *rest.Call) error {
	if c.HasRole("") {
		return nil
	}
	st, err := s.node.ConfirmedState(c.Ctx)
	if err != nil {
		return err
	}
	tenant, service, used := c.Param("tenant"), c.Param("service"), false
	for f := range st.Fleets(tenant, "") {
		switch {
		case fleetstate.Referrers(st, f, fsmpb.Reference_ENDPOINTS, service) == nil:
		case !c.HasRole(f.GetName()):
			return problem.New(wire.CodeForbidden, "other fleets also use service %q: changing its endpoints requires the operator role for the whole tenant", service)
		default:
			used = true
		}
	}
	if !used {
		return problem.New(wire.CodeForbidden, "no cluster in your fleets uses service %q: first apply a cluster that uses the service, or ask someone with the operator role for the whole tenant to make this change", service)
	}
	return nil
}

func (s *Service) putEndpoints(c *rest.Call) (*rest.Response, error) {
	if err := s.ownsService(c); err != nil {
		return nil, err
	}
	raw, err := c.Body()
	if err != nil {
		return nil, err
	}
	command := &fsmpb.PutEndpoints{Tenant: c.Param("tenant"), Service: c.Param("service")}
	if command.Place, err = placeOf(c); err != nil {
		return nil, err
	}
	if command.ExpectVersion, err = c.ExpectedVersion(); err != nil {
		return nil, err
	}
	warnings, err := s.decodeEndpoints(c.Ctx, raw, command)
	if err != nil {
		return nil, err
	}
	return s.writeEndpoints(c, review.Put, raw, command, warnings)
}

// placeOf returns what is to happen to what sources have found.
func placeOf(c *rest.Call) (fsmpb.EndpointsPart_Place, error) {
	switch part := c.Query.Get("part"); part {
	case "":
		return fsmpb.EndpointsPart_PLACE_UNSPECIFIED, nil
	case "add":
		return fsmpb.EndpointsPart_ADD, nil
	case "instead":
		return fsmpb.EndpointsPart_INSTEAD, nil
	default:
		return 0, problem.InvalidParameter("part", "must be \"add\" or \"instead\", not %.100q", part)
	}
}

// writeEndpoints stores endpoints, and warns of what they leave without any.
func (s *Service) writeEndpoints(
	c *rest.Call, kind review.Kind, raw []byte, command *fsmpb.PutEndpoints, warnings []wire.FieldError,
) (*rest.Response, error) {
	op := &fsmpb.Command_PutEndpoints{PutEndpoints: command}
	o, err := s.deps.Pipeline.Submit(c, pipeline.Submission{Command: &fsmpb.Command{Op: op}, Raw: raw, Kind: kind})
	if err != nil {
		return nil, err
	}
	w := s.deps.Pipeline.LiveWriteOf(c, o)
	body := WriteResponse(c, w, command, warnings)
	body.Notices = append(body.Notices, o.Findings...)
	return &rest.Response{Status: rest.WriteStatus(w.Result), Body: body}, nil
}

// WriteResponse returns the response to a write of endpoints.
func WriteResponse(c *rest.Call, w *pipeline.LiveWrite, command *fsmpb.PutEndpoints, warnings []wire.FieldError) wire.EndpointsWritten {
	out := wire.EndpointsWritten{
		Service: command.Service, Tenant: command.Tenant, Index: w.Result.GetIndex(), DryRun: w.DryRun,
		Unchanged: w.Result.GetUnchanged(), Warnings: append(warnings, rest.FieldErrors(w.Result.GetWarnings())...),
	}
	if !fsm.HasEndpoints(command.Body) {
		var emptied []wire.FieldError
		emptied, out.RollbackTo = emptiedBy(c, w.State(), command.Tenant, command.Service)
		out.Warnings = append(out.Warnings, emptied...)
	}
	return out
}

func (s *Service) decodeEndpoints(ctx context.Context, raw []byte, to *fsmpb.PutEndpoints) (warnings []wire.FieldError, err error) {
	if raw == nil {
		return nil, problem.InvalidBody([]wire.FieldError{{Detail: "a ClusterLoadAssignment is required", Code: wire.CodeInvalid}})
	}
	var notes []wire.FieldError
	if to.Body, to.Hash, notes = s.deps.Resources.DecodeEndpoints(ctx, to.GetService(), raw); ctx.Err() != nil {
		return nil, ctx.Err()
	} else if to.Hash == nil {
		return nil, problem.InvalidBody(notes)
	}
	return notes, nil
}

func (s *Service) deleteEndpoints(c *rest.Call) (*rest.Response, error) {
	if err := s.ownsService(c); err != nil {
		return nil, err
	}
	force, err := c.QueryBool("force")
	if err != nil {
		return nil, err
	}
	tenant, service := c.Param("tenant"), c.Param("service")
	command := &fsmpb.Command{Op: &fsmpb.Command_DeleteEndpoints{
		DeleteEndpoints: &fsmpb.DeleteEndpoints{Tenant: tenant, Service: service},
	}}
	if force {
		if command, err = s.forceDeletion(c, command); err != nil {
			return nil, err
		}
	}
	r, err := s.node.Propose(c, nil, command)
	if err != nil {
		return nil, err
	}
	out := wire.Deleted{Index: r.GetIndex()}
	after := s.node.StateAfter(c, r)
	if row, _ := after.Endpoints(tenant, service); fsm.HasEndpoints(row.GetBody()) {
		return &rest.Response{Body: out}, nil // sources still supply the service
	}
	if warnings, back := emptiedBy(c, after, tenant, service); warnings != nil {
		out.Warnings, out.RollbackTo = &warnings, back
	}
	return &rest.Response{Body: out}, nil
}

// forceDeletion returns the command for a forced deletion. Envoy ignores the removal of endpoints in
// delta xDS and keeps sending traffic to them, so a service that is in use gets an empty list instead.
func (s *Service) forceDeletion(c *rest.Call, deletion *fsmpb.Command) (*fsmpb.Command, error) {
	st, err := s.node.ConfirmedState(c.Ctx)
	if err != nil {
		return nil, err
	}
	if _, _, refusal := c.Simulate(st, deletion); fsm.CodeOf(refusal) != fsm.CodeInUse {
		return deletion, nil
	}
	put := &fsmpb.PutEndpoints{Tenant: c.Param("tenant"), Service: c.Param("service"), Within: c.PermittedFleets()}
	row, _ := st.Endpoints(put.Tenant, put.Service)
	switch {
	case len(fsm.FollowedBy(row)) > 0: // the empty list of a source remains
		deletion.GetDeleteEndpoints().Force = true
		return deletion, nil
	case fsm.HasEndpoints(row.GetBody()):
		if _, err := s.decodeEndpoints(c.Ctx, []byte(`{"endpoints":[]}`), put); err != nil {
			return nil, err
		}
	default: // a repetition changes nothing
		put.Body, put.Hash = row.GetBody(), row.GetHash()
	}
	return &fsmpb.Command{Op: &fsmpb.Command_PutEndpoints{PutEndpoints: put}}, nil
}

// emptiedBy warns about the clusters in the caller's fleets that a service leaves without endpoints.
// back is the number of the latest previous version that has some, or 0 if there is none or no warning.
func emptiedBy(c *rest.Call, st *fsm.State, tenant, service string) (warnings []wire.FieldError, back uint64) {
	for f := range st.Fleets(tenant, "") {
		if !c.HasRole(f.GetName()) {
			continue
		}
		for _, name := range assignment.Clusters(st, tenant, f.GetName(), map[string]bool{service: true}) {
			if len(warnings) < rest.MaxListed {
				warnings = append(warnings, NoEndpointsWarning(name, f.GetName()))
			}
		}
	}
	if last, ok := assignment.Last(st, tenant, service); ok && warnings != nil {
		back = last.GetNumber()
	}
	return warnings, back
}

// NoEndpointsWarning returns the warning for a cluster that a write leaves without endpoints.
func NoEndpointsWarning(cluster, fleet string) wire.FieldError {
	return wire.FieldError{Detail: fmt.Sprintf("cluster %s of fleet %s has no endpoints left", cluster, fleet)}
}

// partsJSON tells what a service's endpoints consist of.
func partsJSON(e *fsmpb.Endpoints) (out []wire.EndpointsPart) {
	part := func(source string, body []byte, aside bool) {
		addresses := assignment.Addresses(body)
		out = append(out, wire.EndpointsPart{Source: source, Endpoints: fsm.CountEndpoints(body), Addresses: addresses, Aside: aside})
	}
	if own := fsm.WrittenByHand(e); own != nil {
		part("", own.GetBody(), false)
	}
	for _, source := range fsm.FollowedBy(e) {
		part(source, fsm.Found(e, source), len(e.GetAside()) > 0)
	}
	return out
}
