package changes

import (
	"fmt"
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/api/internal/endpoints"
	"github.com/org/envoy-control-plane/api/internal/fleets"
	"github.com/org/envoy-control-plane/api/internal/pipeline"
	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/internal/secrets"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// previewBundle responds with what a bundle would change.
func (s *Service) previewBundle(c *rest.Call, b *Bundle, in pipeline.Submission) (*rest.Response, error) {
	content, err := c.QueryBool("content")
	if err != nil {
		return nil, err
	}
	in.DryRun = true
	o, err := s.deps.Pipeline.Submit(c, in)
	if err != nil {
		return nil, err
	}
	out := appliedJSON(c, b, o.After, o, o.Before.Index())
	if b.Change != nil {
		if out.Change, err = s.DryRunResponse(c, b.Fleet, b.Change, o, content); err != nil {
			return nil, err
		}
	}
	out.LiveChanges, err = s.liveChanges(c, b, o.Before, out, content)
	return &rest.Response{Body: out}, err
}

// changeResult returns the result of a change, which is the whole command or the last part of a batch.
func changeResult(whole *fsmpb.Result) *fsmpb.Result {
	if len(whole.GetParts()) == 0 {
		return whole
	}
	r := whole.Parts[len(whole.Parts)-1]
	return &fsmpb.Result{
		Index: whole.GetIndex(), Revision: r.GetRevision(), Changed: r.GetChanged(), Warnings: r.GetWarnings(),
		Created: r.GetCreated(), Unchanged: r.GetUnchanged(), Override: r.GetOverride(),
	}
}

// appliedJSON returns the response to a bundle, without the part for its change. after is the state
// with the bundle.
func appliedJSON(c *rest.Call, b *Bundle, after *fsm.State, o *pipeline.Outcome, index uint64) *wire.Applied {
	r, dry := o.Result, o.DryRun
	out := &wire.Applied{Index: index, DryRun: dry, FleetCreated: r.GetCreated(), SecretsSkipped: b.skipped}
	write := func(i int) *pipeline.LiveWrite {
		part := r.GetParts()[i]
		result := &fsmpb.Result{Index: index, Unchanged: part.GetUnchanged(), Warnings: part.GetWarnings()}
		return &pipeline.LiveWrite{Result: result, DryRun: dry, State: func() *fsm.State { return after }}
	}
	version := func(unchanged bool, hash []byte) string {
		if dry || unchanged {
			return ""
		}
		return fsm.Version(index, hash)
	}
	for i, x := range b.secrets {
		written := secrets.WriteResponse(c, write(i), x.command, x.warnings)
		written.Version = version(written.Unchanged, x.command.Hash)
		written.Notices = append(x.notices, secrets.WaitingFleetNotices(c, after, x.command)...)
		out.Secrets = append(out.Secrets, written)
	}
	for i, e := range b.endpoints {
		written := endpoints.WriteResponse(c, write(len(b.secrets)+i), e.command, e.warnings)
		written.Version = version(written.Unchanged, e.command.Hash)
		written.Notices = append(written.Notices, e.notices...)
		if b.Change != nil && len(written.Warnings) > 0 {
			excuseNewClusters(&written, b.Fleet, changeResult(r))
		}
		out.Endpoints = append(out.Endpoints, written)
	}
	if b.Fleet != "" {
		noteSharing(c, after, b.Fleet, out)
	}
	switch {
	case b.Change != nil: // the change has the findings
	case len(out.Endpoints) > 0:
		out.Endpoints[0].Notices = append(out.Endpoints[0].Notices, o.Findings...)
	case len(out.Secrets) > 0:
		out.Secrets[0].Notices = append(out.Secrets[0].Notices, o.Findings...)
	}
	return out
}

// excuseNewClusters turns the warnings about empty endpoints into notices for the clusters that the
// same bundle adds. These lose nothing, and --strict must accept a placeholder for a new service.
func excuseNewClusters(w *wire.EndpointsWritten, fleet string, change *fsmpb.Result) {
	for _, ch := range change.GetChanged() {
		if fleets.OpJSON(ch.GetOp()) != wire.OpAdded || ch.GetTypeUrl() != fsm.TypeCluster {
			continue
		}
		if i := slices.Index(w.Warnings, endpoints.NoEndpointsWarning(ch.GetName(), fleet)); i >= 0 {
			w.Notices = append(w.Notices, w.Warnings[i])
			w.Warnings = slices.Delete(w.Warnings, i, i+1)
		}
	}
}

// noteSharing adds a notice to the changed endpoints and secrets that other fleets use.
func noteSharing(c *rest.Call, st *fsm.State, fleet string, out *wire.Applied) {
	var services, secretNames []string
	for _, e := range out.Endpoints {
		if !e.Unchanged {
			services = append(services, e.Service)
		}
	}
	for _, x := range out.Secrets {
		if !x.Unchanged {
			secretNames = append(secretNames, x.Name)
		}
	}
	tenant := c.Param("tenant")
	users := st.FleetsUsing(tenant, fsmpb.Reference_ENDPOINTS, services)
	for i, e := range out.Endpoints {
		others := slices.DeleteFunc(users[e.Service], func(f string) bool { return f == fleet })
		out.Endpoints[i].Notices = append(e.Notices, sharingNotice(c, "endpoints", e.Service, others)...)
	}
	users = st.FleetsUsing(tenant, fsmpb.Reference_SECRET, secretNames)
	for i, x := range out.Secrets {
		row, _ := st.Secret(tenant, x.Name)
		others := slices.DeleteFunc(users[x.Name], func(f string) bool { return f == fleet || !fsm.Serves(row, f) })
		out.Secrets[i].Notices = append(x.Notices, sharingNotice(c, "secret", x.Name, others)...)
	}
}

// sharingNotice returns a notice that a write also affects other fleets, or nil if there are none.
// It names only the fleets that the caller may see.
func sharingNotice(c *rest.Call, kind, name string, others []string) []wire.FieldError {
	if len(others) == 0 {
		return nil
	}
	var named []string
	for _, f := range others {
		if len(named) < rest.MaxListed && c.Principal.Has(rest.Viewer, c.Param("tenant"), f) {
			named = append(named, f)
		}
	}
	who := "fleets " + strings.Join(named, ", ")
	switch {
	case len(named) == 0:
		who = "other fleets"
	case len(named) < len(others):
		who += " and others"
	case len(named) == 1:
		who = "fleet " + named[0]
	}
	return []wire.FieldError{{Detail: fmt.Sprintf(
		"changing %s %q also affects %s: endpoints and secrets are shared within a tenant, and take effect immediately", kind, name, who,
	)}}
}

// liveChanges lists the endpoints and secrets that a dry run has changed. With content, endpoints
// include their messages, up to wire.MaxPageBytes.
func (s *Service) liveChanges(c *rest.Call, b *Bundle, before *fsm.State, done *wire.Applied, content bool) (out []wire.Change, err error) {
	op := map[bool]string{false: wire.OpAdded, true: wire.OpUpdated}
	for _, x := range done.Secrets {
		if _, exists := before.Secret(b.Tenant, x.Name); !x.Unchanged {
			out = append(out, wire.Change{Op: op[exists], Type: fsm.ShortType(fsm.TypeSecret), Name: x.Name})
		}
	}
	size := 0
	for i, e := range done.Endpoints {
		if e.Unchanged {
			continue
		}
		row, _ := before.Endpoints(b.Tenant, e.Service)
		old := fsm.WrittenByHand(row)
		change := wire.Change{Op: op[old != nil], Type: fsm.ShortType(fsm.TypeEndpoints), Name: e.Service}
		if change.Omitted = size > wire.MaxPageBytes; content && !change.Omitted {
			message := func(body []byte) ([]byte, error) {
				c.ChargeMessage(body)
				return rest.MessageJSON(s.deps.Resources, &fsmpb.Resource{TypeUrl: fsm.TypeEndpoints, Name: e.Service, Body: body})
			}
			if old != nil {
				served, _ := fsm.ServedEndpoints(old) // endpoints kept from a source are stored unmerged
				if change.Before, err = message(served); err != nil {
					return nil, err
				}
			}
			if change.After, err = message(b.endpoints[i].command.Body); err != nil {
				return nil, err
			}
			size += len(change.Before) + len(change.After)
		}
		out = append(out, change)
	}
	return out, c.Ctx.Err()
}
