package sites

import (
	"cmp"
	"slices"

	"github.com/org/envoy-control-plane/api/internal/fleetstate"
	"github.com/org/envoy-control-plane/api/internal/pipeline"
	"github.com/org/envoy-control-plane/api/internal/secrets"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/site"
)

// The state keeps only a command's result for a retry, so the rest of the first response is read from the
// revisions and secrets before and after that command.

// replay returns the result of the request's first attempt, or nil if this is the first. A repeated
// request must not be planned again, or order a certificate for a site that has changed since.
func (w *siteWrite) replay(st *fsm.State, raw []byte) (*pipeline.Outcome, error) {
	if w.dryRun {
		return nil, nil
	}
	r, err := w.c.Recall(st, raw)
	if r == nil {
		return nil, err
	}
	return &pipeline.Outcome{Result: r}, err
}

// recordKey ends a write that has nothing to change. The outcome is nil if there is no key to store.
func (w *siteWrite) recordKey(raw []byte) (*pipeline.Outcome, error) {
	if w.dryRun {
		return nil, nil
	}
	r, err := w.s.node.RecordKey(w.c, raw)
	if r == nil {
		return nil, err
	}
	return &pipeline.Outcome{Result: r}, err
}

// specIn returns the settings of a site before or after a write, or nil.
func (w *siteWrite) specIn(x written, host string) *wire.SiteSpec {
	if x.revision == nil {
		return nil
	}
	documents := fleetstate.Documents(x.revision)
	_, managed := x.state.RenewalSpec(w.bundle.Tenant, host)
	spec := site.Read(host, documents, managed)
	if name := site.UsersSecret(host, w.bundle.Fleet, documents); spec != nil && name != "" {
		users, _ := w.s.deps.Secrets.UsersIn(x.secrets(name), w.bundle.Fleet) // nobody can sign in with an unreadable secret
		spec.BasicAuthUser = secrets.UserNames(users)
	}
	return spec
}

// describeReplay completes the result of a repeated request. o is nil if the site to delete was missing.
func (x *siteChange) describeReplay(o *pipeline.Outcome) {
	if o == nil {
		return
	}
	after := x.writtenBy(o.Result, x.Result.Change.Revision)
	before, _ := after.before(o.Result)
	x.Result.Previous = x.specIn(before, x.Host)
	x.Result.Spec = x.specIn(after, x.Host)
	x.Result.URL = site.URL(x.Host, fleetstate.Documents(after.revision))
	if x.Patch != nil && x.Patch.BasicAuthUser != nil {
		x.Result.Notices = append(x.Result.Notices, wire.FieldError{Path: "basic_auth_user", Detail: "the request was repeated, and only " +
			"its first response had the new passwords; to generate another one, remove the user and add them again"})
	}
}

// describeReplay completes the result of a repeated request.
func (x *siteSet) describeReplay(r *fsmpb.Result) {
	out := &x.result
	out.Notices = []wire.FieldError{{Detail: "the request was repeated, and only its first response had all details " +
		"and any new passwords; to generate another password, remove the user and add them again"}}
	after := x.writtenBy(r, out.Change.Revision)
	before, known := after.before(r)
	if !known {
		return
	}
	var hosts []string
	for _, entry := range x.Sites.Sites {
		hosts = append(hosts, entry.Host)
	}
	if x.Prune {
		documents := fleetstate.Documents(after.revision)
		for _, host := range site.Hosts(documentIDs(before.revision), fleetstate.Documents(before.revision)) {
			if site.Read(host, documents, false) == nil {
				hosts = append(hosts, host)
			}
		}
	}
	for _, host := range slices.Compact(slices.Sorted(slices.Values(hosts))) {
		was, is := before.version(host), after.version(host)
		if was == is {
			if is != "" {
				out.Unchanged++
			}
			continue
		}
		o := wire.SiteOutcome{
			Host: host, URL: site.URL(host, fleetstate.Documents(after.revision)), Version: is,
			Previous: x.specIn(before, host), Spec: x.specIn(after, host),
		}
		o.Op = cmp.Or(presenceOp(o.Previous, o.Spec), wire.OpUpdated)
		out.Sites = append(out.Sites, o)
	}
}
