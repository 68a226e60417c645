package api

import (
	"fmt"
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// previewBundle responds with what a bundle would change. It works at every feature level, so that
// a client can check a whole bundle before it falls back to writing the parts separately.
func (s *Server) previewBundle(c *call, b *bundle, in submission) (*answer, error) {
	content, err := c.flag("content")
	if err != nil {
		return nil, err
	}
	for _, command := range partsOf(in.command) {
		if err := s.needLevel(c, command); err != nil {
			return nil, err
		}
	}
	in.dryRun = true
	o, err := s.submit(c, in)
	if err != nil {
		return nil, err
	}
	out := c.appliedJSON(b, o.after, o, o.before.Index())
	if b.change != nil {
		if out.Change, err = s.wouldChange(c, b.fleet, b.change, o, content); err != nil {
			return nil, err
		}
	}
	out.LiveChanges, err = s.liveChanges(c, b, o.before, out, content)
	return &answer{body: out}, err
}

// changeResult returns the result of a change, which is the whole command or the last part of a batch.
func changeResult(whole *fsmpb.Result) *fsmpb.Result {
	if len(whole.GetParts()) == 0 {
		return whole
	}
	r := whole.Parts[len(whole.Parts)-1]
	return &fsmpb.Result{
		Index: whole.GetIndex(), Revision: r.GetRevision(), Changed: r.GetChanged(), Warnings: r.GetWarnings(),
		Created: r.GetCreated(), Unchanged: r.GetUnchanged(),
	}
}

// appliedJSON returns the response to a bundle, without the part for its change. after is the state
// with the bundle.
func (c *call) appliedJSON(b *bundle, after *fsm.State, o *outcome, index uint64) *wire.Applied {
	r, dry := o.result, o.dryRun
	out := &wire.Applied{Index: index, DryRun: dry, FleetCreated: r.GetCreated(), SecretsSkipped: b.skipped}
	write := func(i int) *liveWrite {
		part := r.GetParts()[i]
		result := &fsmpb.Result{Index: index, Unchanged: part.GetUnchanged(), Warnings: part.GetWarnings()}
		return &liveWrite{result: result, dry: dry, state: func() *fsm.State { return after }}
	}
	version := func(unchanged bool, hash []byte) string {
		if dry || unchanged {
			return ""
		}
		return fsm.Version(index, hash)
	}
	for i, x := range b.secrets {
		written := c.secretWritten(write(i), x.command, x.warnings)
		written.Version = version(written.Unchanged, x.command.Hash)
		written.Notices = append(x.notices, c.awaitedBy(after, x.command)...)
		out.Secrets = append(out.Secrets, written)
	}
	for i, e := range b.endpoints {
		written := c.endpointsWritten(write(len(b.secrets)+i), e.command, e.warnings)
		written.Version = version(written.Unchanged, e.command.Hash)
		written.Notices = append(written.Notices, e.notices...)
		if b.change != nil && len(written.Warnings) > 0 {
			excuseNewClusters(&written, b.fleet, changeResult(r))
		}
		out.Endpoints = append(out.Endpoints, written)
	}
	if b.fleet != "" {
		c.noteSharing(after, b.fleet, out)
	}
	switch {
	case b.change != nil: // the change has the findings
	case len(out.Endpoints) > 0:
		out.Endpoints[0].Notices = append(out.Endpoints[0].Notices, o.findings...)
	case len(out.Secrets) > 0:
		out.Secrets[0].Notices = append(out.Secrets[0].Notices, o.findings...)
	}
	return out
}

// excuseNewClusters turns the warnings about empty endpoints into notices for the clusters that the
// same bundle adds. These lose nothing, and --strict must accept a placeholder for a new service.
func excuseNewClusters(w *wire.EndpointsWritten, fleet string, change *fsmpb.Result) {
	for _, ch := range change.GetChanged() {
		if opJSON(ch.GetOp()) != wire.OpAdded || ch.GetTypeUrl() != fsm.TypeCluster {
			continue
		}
		if i := slices.Index(w.Warnings, noEndpointsLeft(ch.GetName(), fleet)); i >= 0 {
			w.Notices = append(w.Notices, w.Warnings[i])
			w.Warnings = slices.Delete(w.Warnings, i, i+1)
		}
	}
}

// noteSharing adds a notice to the changed endpoints and secrets that other fleets use.
func (c *call) noteSharing(st *fsm.State, fleet string, out *wire.Applied) {
	var services, secrets []string
	for _, e := range out.Endpoints {
		if !e.Unchanged {
			services = append(services, e.Service)
		}
	}
	for _, x := range out.Secrets {
		if !x.Unchanged {
			secrets = append(secrets, x.Name)
		}
	}
	tenant := c.param("tenant")
	users := st.FleetsUsing(tenant, fsmpb.Reference_ENDPOINTS, services)
	for i, e := range out.Endpoints {
		others := slices.DeleteFunc(users[e.Service], func(f string) bool { return f == fleet })
		out.Endpoints[i].Notices = append(e.Notices, c.sharingNotice("endpoints", e.Service, others)...)
	}
	users = st.FleetsUsing(tenant, fsmpb.Reference_SECRET, secrets)
	for i, x := range out.Secrets {
		row, _ := st.Secret(tenant, x.Name)
		others := slices.DeleteFunc(users[x.Name], func(f string) bool { return f == fleet || !fsm.Serves(row, f) })
		out.Secrets[i].Notices = append(x.Notices, c.sharingNotice("secret", x.Name, others)...)
	}
}

// sharingNotice returns a notice that a write also affects other fleets, or nil if there are none.
// It names only the fleets that the caller may see.
func (c *call) sharingNotice(kind, name string, fleets []string) []wire.FieldError {
	if len(fleets) == 0 {
		return nil
	}
	var named []string
	for _, f := range fleets {
		if len(named) < maxNamed && c.principal.Has(viewer, c.param("tenant"), f) {
			named = append(named, f)
		}
	}
	who := "fleets " + strings.Join(named, ", ")
	switch {
	case len(named) == 0:
		who = "other fleets"
	case len(named) < len(fleets):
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
func (s *Server) liveChanges(c *call, b *bundle, before *fsm.State, done *wire.Applied, content bool) (out []wire.Change, err error) {
	op := map[bool]string{false: wire.OpAdded, true: wire.OpUpdated}
	for _, x := range done.Secrets {
		if _, exists := before.Secret(b.tenant, x.Name); !x.Unchanged {
			out = append(out, wire.Change{Op: op[exists], Type: fsm.ShortType(fsm.TypeSecret), Name: x.Name})
		}
	}
	size := 0
	for i, e := range done.Endpoints {
		if e.Unchanged {
			continue
		}
		row, _ := before.Endpoints(b.tenant, e.Service)
		old := fsm.WrittenByHand(row)
		change := wire.Change{Op: op[old != nil], Type: fsm.ShortType(fsm.TypeEndpoints), Name: e.Service}
		if change.Omitted = size > wire.MaxPageBytes; content && !change.Omitted {
			message := func(body []byte) ([]byte, error) {
				c.chargeMessage(body)
				return s.message(&fsmpb.Resource{TypeUrl: fsm.TypeEndpoints, Name: e.Service, Body: body})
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
	return out, c.ctx.Err()
}
