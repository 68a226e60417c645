package fsm

import (
	"fmt"
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// maxWarnings bounds an answer.
const maxWarnings = 100

// referenceTypes has the type of resource that each kind of reference names.
// Endpoints and secrets belong to the tenant instead.
var referenceTypes = map[fsmpb.Reference_Kind]string{
	fsmpb.Reference_CLUSTER:      TypeCluster,
	fsmpb.Reference_ROUTE:        TypeRoute,
	fsmpb.Reference_SCOPED_ROUTE: TypeScopedRoute,
	fsmpb.Reference_EXTENSION:    TypeExtension,
	fsmpb.Reference_RUNTIME:      TypeRuntime,
	fsmpb.Reference_VIRTUAL_HOST: TypeVirtualHost,
}

// Refers reports whether a resource, which may be nil, names something of a kind.
func Refers(res *fsmpb.Resource, kind fsmpb.Reference_Kind, name string) bool {
	return slices.ContainsFunc(res.GetReferences(), func(ref *fsmpb.Reference) bool { return ref.GetKind() == kind && ref.GetName() == name })
}

// missing warns about references to resources that the next revision lacks: all such references in
// the upserted resources, and those that the change breaks in the others.
//
// Like orphans and missingLive, it skips generated resources. The API reports their problems,
// because only the translator knows which document is the cause.
func (r *revisionBuilder) missing(next *Revision, upsert []*fsmpb.Resource) []*fsmpb.FieldError {
	var out []*fsmpb.FieldError
	for i, res := range upsert {
		if r.t.isGenerated(next, res.Name) {
			continue
		}
		for _, ref := range res.References {
			if url, ok := referenceTypes[ref.Kind]; ok && !next.has(url, ref.Name) {
				out = append(out, &fsmpb.FieldError{
					Path:   fmt.Sprintf("upsert[%d].%s", i, ref.Path),
					Detail: fmt.Sprintf("%s %q is not in the fleet", ShortType(url), ref.Name),
				})
			}
		}
	}
	if removes(next.Info.Changed) {
		out = append(out, r.orphans(next)...)
	}
	return out[:min(len(out), maxWarnings)]
}

func (r *Revision) has(url, name string) bool { return r.row(url, name) != nil }

func removes(changed []*fsmpb.Change) bool {
	for _, c := range changed {
		if c.Op == fsmpb.Change_REMOVED {
			return true
		}
	}
	return false
}

// orphans warns about unchanged resources that refer to a resource that the next revision removes.
func (r *revisionBuilder) orphans(next *Revision) []*fsmpb.FieldError {
	var out []*fsmpb.FieldError
	for _, url := range r.t.served(next).Types() {
		for row := range next.rows(url) {
			if r.base.row(url, row.head.Name) != row || r.t.isGenerated(next, row.head.Name) {
				continue
			}
			res := row.whole()
			for _, ref := range res.References {
				needs, ok := referenceTypes[ref.Kind]
				if ok && r.base.has(needs, ref.Name) && !next.has(needs, ref.Name) {
					out = append(out, &fsmpb.FieldError{
						Path: "delete",
						Detail: fmt.Sprintf("%s %q still needs %s %q (%s)",
							ShortType(url), res.Name, ShortType(needs), ref.Name, ref.Path),
					})
				}
			}
		}
	}
	return out
}

// missingLive warns about references to endpoints and secrets that the tenant does not have.
func (r *revisionBuilder) missingLive(next *Revision, upsert []*fsmpb.Resource) []*fsmpb.FieldError {
	var out []*fsmpb.FieldError
	for i, res := range upsert {
		if r.t.isGenerated(next, res.Name) {
			continue
		}
		for _, ref := range res.References {
			lack := r.t.whyMissing(r.fleet.Tenant, r.fleet.Name, ref)
			if lack == "" || len(out) == maxWarnings {
				continue
			}
			out = append(out, &fsmpb.FieldError{Path: fmt.Sprintf("upsert[%d].%s", i, ref.Path), Detail: lack})
		}
	}
	return out
}

// whyMissing describes the endpoints or secret that a reference names and the fleet cannot have,
// "" when there is nothing missing. It does not tell whether other fleets have such a secret.
func (t *transition) whyMissing(tenant, fleet string, ref *fsmpb.Reference) string {
	switch ref.Kind {
	case fsmpb.Reference_ENDPOINTS:
		if _, ok := t.Endpoints(tenant, ref.Name); !ok {
			return fmt.Sprintf("service %q has no endpoints in tenant %q", ref.Name, tenant)
		}
	case fsmpb.Reference_SECRET:
		x, ok := t.Secret(tenant, ref.Name)
		switch {
		case ok && Serves(x, fleet):
		case t.level < LevelBounds:
			return fmt.Sprintf("tenant %q has no secret %q", tenant, ref.Name)
		case ref.Ours:
			return fmt.Sprintf("fleet %q has no secret %q; store it with: ecpctl secrets put %s --cert FILE --key FILE, or -f FILE", fleet, ref.Name, shellWord(ref.Name))
		}
	}
	return ""
}

// shellWord returns a name as a word for a shell.
func shellWord(name string) string { return "'" + strings.ReplaceAll(name, "'", `'\''`) + "'" }

// inUse refuses to delete endpoints or a secret that a revision in service names. It looks at every
// resource: such deletions are rare, and an index would cost every change.
func (t *transition) inUse(tenant string, kind fsmpb.Reference_Kind, name string) *Error {
	if t.level < LevelRollout {
		return nil
	}
	for f := range t.Fleets(tenant, "") {
		for n, res := range t.referrers(tenant, f.Name, kind) {
			if Refers(res, kind, name) {
				return Refusal(CodeInUse, "%s %q of fleet %q needs it, in revision %d", ShortType(res.TypeUrl), res.Name, f.Name, n)
			}
		}
	}
	return nil
}

// conflicts rejects upserted listeners that bind the same address as another listener.
func (r *revisionBuilder) conflicts(next *Revision, upsert []*fsmpb.Resource) *Error {
	var owners map[string][]string
	var errs []*fsmpb.FieldError
	for i, res := range upsert {
		if len(res.Binds) == 0 {
			continue
		}
		if owners == nil {
			owners = next.binds()
		}
		for _, bind := range res.Binds {
			for _, owner := range owners[bind] {
				if owner == res.Name {
					continue
				}
				e := &fsmpb.FieldError{Path: fmt.Sprintf("upsert[%d].address", i)}
				switch {
				case r.t.isGenerated(next, res.Name): // it is not in the request, so it has no path
					e.Path, e.Detail = "", gatewayConflict(res.Name, owner, bind)
				case r.t.isGenerated(next, owner):
					e.Detail = gatewayConflict(owner, res.Name, bind)
				default:
					e.Detail = fmt.Sprintf("listener %q binds %s too", owner, bind)
				}
				// If both listeners are upserted, the raw one comes first and has reported the conflict.
				if e.Path != "" || !slices.ContainsFunc(errs, func(x *fsmpb.FieldError) bool { return x.Detail == e.Detail }) {
					errs = append(errs, e)
				}
			}
		}
	}
	if errs == nil {
		return nil
	}
	return &Error{Code: CodeAddressConflict, Detail: "two listeners bind one address", Errors: errs}
}

// gatewayConflict describes an address conflict between a generated listener and a raw one.
func gatewayConflict(generated, raw, bind string) string {
	return fmt.Sprintf("listener %q and listener %q, which is generated from a Gateway, both bind %s: "+
		"give one of them another port, or delete listener %[1]q", raw, generated, bind)
}

// binds returns the listeners that bind each address.
func (r *Revision) binds() map[string][]string {
	owners := map[string][]string{}
	for l := range r.rows(TypeListener) {
		for _, bind := range l.head.Binds {
			owners[bind] = append(owners[bind], l.head.Name)
		}
	}
	return owners
}
