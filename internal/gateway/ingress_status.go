package gateway

import (
	"regexp"
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/internal/gateway/ingress"
	"github.com/org/envoy-control-plane/internal/gateway/kinds"
)

// reasonBlocked is the reason of the problem for a finding with the effect [ingress.Blocked].
const reasonBlocked = "Blocked"

// ingressField matches the part of a path that exists in the Ingress too; see [builder.newRule].
var ingressField = regexp.MustCompile(`^(spec\.rules\[\d+\]\.http\.paths\[\d+\]|metadata\.annotations\.(?i:ecp\.internal/).*)`)

// relocate makes a location in an expanded document refer to its Ingress.
func (b *builder) relocate(l *Location) {
	stored := b.expanded[l.Document] == nil
	if l.Document = b.identify(l.Document).id; kindOf(l.Document) != kinds.Ingress {
		return
	}
	if l.Path = ingressField.FindString(l.Path); l.Path == "" || !stored || strings.HasSuffix(l.Path, "/settings") {
		l.Path = "spec"
	}
}

// reportIngresses turns the findings about Ingresses into problems, and the problems in their
// documents into findings.
func (b *builder) reportIngresses() {
	if b.ingresses == nil {
		return
	}
	for service, at := range b.endpoints {
		b.relocate(&at)
		b.endpoints[service] = at
	}
	for i := range b.newer {
		b.relocate(&b.newer[i].Location)
	}
	// An Ingress has several documents, which can have the same problem.
	seen, later := map[Problem]bool{}, map[string]ingress.Findings{}
	kept, closed := b.problems[:0], b.closedIngresses()
	for _, p := range b.problems {
		if b.relocate(&p.Location); p.Converse != nil {
			b.relocate(&p.Converse.Location)
		}
		if kindOf(p.Document) == kinds.Ingress {
			key := Problem{Location: p.Location, Detail: p.Detail}
			if seen[key] {
				continue
			}
			seen[key], p.Invalidates = true, false // an unusable Ingress is not held: it closes its paths
			if effect := effectOf(p, closed[p.Document]); effect != "" {
				later[p.Document] = append(later[p.Document], ingress.Finding{Field: p.Path, Effect: effect, Detail: p.Detail})
			}
		}
		kept = append(kept, p)
	}
	b.problems = kept
	for id, status := range b.ingresses {
		b.reportFindings(id, status.Findings)
		status.Findings = append(slices.Clip(status.Findings), later[id]...)
		status.Verdict = status.Findings.Verdict()
	}
}

// ParityChanges returns a warning for each part of an Ingress that serves requests differently once the
// fleet has [wire.FeatureIngressParity]. The result may be nil.
func (r *Result) ParityChanges() (changes []Problem) {
	if r == nil {
		return nil
	}
	for _, id := range sortedKeys(r.details[inRoot].status) { // a fleet with Ingresses is never split
		if kindOf(id) != kinds.Ingress {
			continue
		}
		status, _ := r.Status(id).(ingress.Status)
		for _, f := range status.Findings {
			if f.UntilParity {
				changes = append(changes, Problem{Location: Location{id, f.Field}, Severity: Warning, Detail: f.Detail})
			}
		}
	}
	return changes
}

// closedIngresses returns the IDs of those that have an unusable route, listener or access policy. Other
// errors leave their paths in service.
func (b *builder) closedIngresses() map[string]bool {
	closed := map[string]bool{}
	for _, r := range b.routeOrder {
		refused := slices.ContainsFunc(r.parents, func(p routeParent) bool { return p.conditions.failed(accepted) })
		if refused || r.conditions.failed(accepted) || slices.ContainsFunc(r.conditions, isPartiallyInvalid) {
			closed[r.id] = true
		}
	}
	for _, p := range b.parents {
		if p.conditions.failed(accepted) {
			closed[p.id] = true
		}
	}
	for _, p := range b.policies {
		if p.access && p.invalid != "" {
			closed[p.id] = true
		}
	}
	return closed
}

// effectOf returns "" for a problem that is no part of the status, which must not depend on [Input.Written].
func effectOf(p Problem, closed bool) ingress.Effect {
	switch {
	case p.Severity == Notice || p.Severity == Warning && p.Converse != nil:
		return ""
	case p.Severity == Warning || !closed:
		return ingress.Partial
	}
	return ingress.Blocked
}

func (b *builder) reportFindings(id string, findings ingress.Findings) {
	for _, f := range findings {
		switch at := (Location{id, f.Field}); {
		case f.Effect == ingress.Blocked:
			b.reportError(at, &failure{reasonBlocked, f.Detail})
		case !b.written[id], f.Quiet:
		case f.Effect == ingress.Partial:
			b.advise(Warning, at, "%s", f.Detail)
		default:
			b.advise(Notice, at, "%s", f.Detail)
		}
	}
}
