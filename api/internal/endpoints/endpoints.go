package api

import (
	"context"
	"fmt"
	"slices"

	"github.com/org/envoy-control-plane/api/assignment"
	"github.com/org/envoy-control-plane/api/internal/review"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

func (s *Server) endpointsJSON(c *call, e *fsmpb.Endpoints) (wire.Endpoints, error) {
	body, _ := fsm.ServedEndpoints(e)
	c.chargeMessage(body)
	message, err := s.deps.Resources.JSON(fsm.TypeEndpoints, body)
	if err != nil {
		return wire.Endpoints{}, fmt.Errorf("encode the endpoints of %q as JSON: %w", e.GetService(), err)
	}
	return wire.Endpoints{
		Service: e.GetService(), Tenant: e.GetTenant(), Version: e.GetVersion(), Index: e.GetIndex(),
		At: instantJSON(e.GetAt()), By: e.GetBy(), Resource: message,
	}, nil
}

func listEndpoints(s *Server, c *call, st *fsm.State) (any, error) {
	if _, err := tenantOf(c, st); err != nil {
		return nil, err
	}
	p, err := c.page("endpoints")
	if err != nil {
		return nil, err
	}
	deleted, err := c.flag("deleted")
	if err != nil {
		return nil, err
	}
	all := st.EndpointsOf(c.param("tenant"), p.after)
	if deleted {
		all = mapped(st.DeletedEndpoints(c.param("tenant"), p.after), (*fsmpb.Past).GetEndpoints)
	}
	uses, err := c.uses(st, fsmpb.Reference_ENDPOINTS)
	if err != nil {
		return nil, err
	}
	rows, next := take(p, all, (*fsmpb.Endpoints).GetService, nil)
	return encode(p, rows, next, (*fsmpb.Endpoints).GetService, func(e *fsmpb.Endpoints) (wire.Endpoints, error) {
		out, err := s.endpointsJSON(c, e)
		out.UsedBy = uses[e.GetService()]
		return out, err
	})
}

func getEndpoints(s *Server, c *call, st *fsm.State) (any, error) {
	if _, err := tenantOf(c, st); err != nil {
		return nil, err
	}
	row, ok := st.Endpoints(c.param("tenant"), c.param("service"))
	if !ok {
		return nil, refuse(wire.CodeEndpointsNotFound, "tenant %q has no endpoints for service %q",
			c.param("tenant"), c.param("service"))
	}
	unhealthy, missing := s.unhealthyEndpoints(c, st, row) // waits for other nodes, so it precedes the turn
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
	for _, rest := range partsJSON(e) {
		stored := len(rest.Addresses)
		rest.Addresses = slices.DeleteFunc(rest.Addresses, func(address string) bool {
			key := [2]string{rest.Source, address}
			served[key]--
			return served[key] >= 0
		})
		if rest.Endpoints -= stored - len(rest.Addresses); rest.Endpoints == 0 && stored > 0 {
			continue
		}
		if !rest.Aside && len(rest.Addresses) > 0 {
			rest.Aside, rest.Duplicate = true, true
		}
		out = append(out, rest)
	}
	return out
}

// ownsService refuses an operator of some fleets, unless only these use the service. A service that nobody uses yet
// is nobody's: whoever wrote its endpoints would decide where the requests of the first fleet go.
func (s *Server) ownsService(c *call) error {
	if c.has("") {
		return nil
	}
	st, err := s.confirmed(c.ctx)
	if err != nil {
		return err
	}
	tenant, service, used := c.param("tenant"), c.param("service"), false
	by := fleetFilter{kind: fsmpb.Reference_ENDPOINTS, name: service}
	for f := range st.Fleets(tenant, "") {
		switch {
		case by.uses(st, f) == nil:
		case !c.has(f.GetName()):
			return refuse(wire.CodeForbidden, "other fleets also use service %q: changing its endpoints requires the operator role for the whole tenant", service)
		default:
			used = true
		}
	}
	if !used {
		return refuse(wire.CodeForbidden, "no cluster in your fleets uses service %q: first apply a cluster that uses the service, or ask someone with the operator role for the whole tenant to make this change", service)
	}
	return nil
}

func (s *Server) putEndpoints(c *call) (*answer, error) {
	if err := s.ownsService(c); err != nil {
		return nil, err
	}
	raw, err := c.body()
	if err != nil {
		return nil, err
	}
	command := &fsmpb.PutEndpoints{Tenant: c.param("tenant"), Service: c.param("service")}
	if command.Place, err = c.place(); err != nil {
		return nil, err
	}
	if command.ExpectVersion, err = s.expectedVersion(c); err != nil {
		return nil, err
	}
	warnings, err := s.decodeEndpoints(c.ctx, raw, command)
	if err != nil {
		return nil, err
	}
	return s.writeEndpoints(c, review.Put, raw, command, warnings)
}

// place returns what is to happen to what sources have found.
func (c *call) place() (fsmpb.EndpointsPart_Place, error) {
	switch part := c.query.Get("part"); part {
	case "":
		return fsmpb.EndpointsPart_PLACE_UNSPECIFIED, nil
	case "add":
		return fsmpb.EndpointsPart_ADD, nil
	case "instead":
		return fsmpb.EndpointsPart_INSTEAD, nil
	default:
		return 0, refuseParameter("part", "must be \"add\" or \"instead\", not %.100q", part)
	}
}

// writeEndpoints stores endpoints, and warns of what they leave without any.
func (s *Server) writeEndpoints(
	c *call, kind review.Kind, raw []byte, command *fsmpb.PutEndpoints, warnings []wire.FieldError,
) (*answer, error) {
	op := &fsmpb.Command_PutEndpoints{PutEndpoints: command}
	o, err := s.submit(c, submission{command: &fsmpb.Command{Op: op}, raw: raw, kind: kind})
	if err != nil {
		return nil, err
	}
	w := s.liveWriteOf(c, o)
	body := c.endpointsWritten(w, command, warnings)
	body.Notices = append(body.Notices, o.findings...)
	return &answer{status: statusOf(w.result), body: body}, nil
}

// endpointsWritten returns the response to a write of endpoints.
func (c *call) endpointsWritten(w *liveWrite, command *fsmpb.PutEndpoints, warnings []wire.FieldError) wire.EndpointsWritten {
	out := wire.EndpointsWritten{
		Service: command.Service, Tenant: command.Tenant, Index: w.result.GetIndex(), DryRun: w.dry,
		Unchanged: w.result.GetUnchanged(), Warnings: append(warnings, fieldErrors(w.result.GetWarnings())...),
	}
	if !fsm.HasEndpoints(command.Body) {
		var emptied []wire.FieldError
		emptied, out.RollbackTo = c.emptiedBy(w.state(), command.Tenant, command.Service)
		out.Warnings = append(out.Warnings, emptied...)
	}
	return out
}

func (s *Server) decodeEndpoints(ctx context.Context, raw []byte, to *fsmpb.PutEndpoints) (warnings []wire.FieldError, err error) {
	if raw == nil {
		return nil, refuseAll([]wire.FieldError{{Detail: "a ClusterLoadAssignment is required", Code: wire.CodeInvalid}})
	}
	var notes []wire.FieldError
	if to.Body, to.Hash, notes = s.deps.Resources.DecodeEndpoints(ctx, to.GetService(), raw); ctx.Err() != nil {
		return nil, ctx.Err()
	} else if to.Hash == nil {
		return nil, refuseAll(notes)
	}
	return notes, nil
}

func (s *Server) deleteEndpoints(c *call) (*answer, error) {
	if err := s.ownsService(c); err != nil {
		return nil, err
	}
	force, err := c.flag("force")
	if err != nil {
		return nil, err
	}
	command := &fsmpb.DeleteEndpoints{Tenant: c.param("tenant"), Service: c.param("service"), Force: force}
	r, err := s.propose(c, nil, &fsmpb.Command{Op: &fsmpb.Command_DeleteEndpoints{DeleteEndpoints: command}})
	if err != nil {
		return nil, err
	}
	out := wire.Deleted{Index: r.GetIndex()}
	after := s.since(c, r)
	if row, _ := after.Endpoints(command.Tenant, command.Service); fsm.HasEndpoints(row.GetBody()) {
		return &answer{body: out}, nil // sources still supply the service
	}
	if warnings, back := c.emptiedBy(after, command.Tenant, command.Service); warnings != nil {
		if outlivesDeletion(after, command.Tenant, command.Service) {
			for i := range warnings {
				warnings[i].Detail += " in the control plane, but " + deletionAdvice(command.Tenant, command.Service)
			}
		}
		out.Warnings, out.RollbackTo = &warnings, back
	}
	return &answer{body: out}, nil
}

// outlivesDeletion reports whether a service was deleted while it had endpoints. Envoy ignores the
// removal of endpoints in delta xDS, so only an empty list stops its traffic.
func outlivesDeletion(st *fsm.State, tenant, service string) bool {
	if _, exists := st.Endpoints(tenant, service); exists {
		return false
	}
	for latest := range st.PastEndpoints(tenant, service) {
		return fsm.HasEndpoints(latest.GetEndpoints().GetBody())
	}
	return false
}

func deletionAdvice(tenant, service string) string {
	return fmt.Sprintf("proxies that use delta xDS (the default) keep sending traffic to the last endpoints until they restart; "+
		"to stop it, run: ecpctl endpoints put %s --empty --tenant %s", wire.ShellWord(service), tenant)
}

// emptiedBy warns about the clusters in the caller's fleets that a service leaves without endpoints.
// back is the number of the latest previous version that has some, or 0 if there is none or no warning.
func (c *call) emptiedBy(st *fsm.State, tenant, service string) (warnings []wire.FieldError, back uint64) {
	for f := range st.Fleets(tenant, "") {
		if !c.has(f.GetName()) {
			continue
		}
		for _, name := range assignment.Clusters(st, tenant, f.GetName(), map[string]bool{service: true}) {
			if len(warnings) < maxNamed {
				warnings = append(warnings, noEndpointsLeft(name, f.GetName()))
			}
		}
	}
	if last, ok := assignment.Last(st, tenant, service); ok && warnings != nil {
		back = last.GetNumber()
	}
	return warnings, back
}

func noEndpointsLeft(cluster, fleet string) wire.FieldError {
	return wire.FieldError{Detail: fmt.Sprintf("cluster %s of fleet %s has no endpoints left", cluster, fleet)}
}
