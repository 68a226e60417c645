package translation

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/org/envoy-control-plane/api/internal/decode"
	"github.com/org/envoy-control-plane/api/internal/problem"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/envoy/lint"
	"github.com/org/envoy-control-plane/internal/gateway"
)

// maxFindings is the number of warnings, and of notices, about documents in a response. Further ones
// are only counted.
const maxFindings = 100

// maxListed is the number of names in one message. Further ones are only counted.
const maxListed = 10

// report refuses a change that introduces errors, and adds the other findings to the plan.
func (p *planner) report(ctx context.Context) error {
	if p.after == nil {
		return nil
	}
	failures, refusals := p.sortProblems()
	if !p.req.kubernetesSemantics(p.recorded) {
		introduced, err := p.introduced(ctx, failures)
		if err != nil {
			return err
		}
		refusals = append(introduced, refusals...)
	}
	if len(refusals) > 0 {
		return p.refuse(refusals)
	}
	if err := p.keepValid(failures); err != nil {
		return err
	}
	var drift []*fsmpb.ResourceKey
	if !p.before.generates(p.base) {
		drift = p.before.drift(p.base)
	}
	if len(drift) > 0 {
		p.Drift, p.Obsolete = p.before.diff(p.base)
	}
	p.addFindings(failures, drift)
	return nil
}

// sortProblems adds the translator's warnings and notices to the plan, and returns the problems that may
// refuse the change.
func (p *planner) sortProblems() (failures, refusals []gateway.Problem) {
	for _, x := range p.after.result.Problems {
		listed := p.isListed(x.Document)
		switch {
		case x.Severity == gateway.Error:
			failures = append(failures, x)
		case x.Severity == gateway.Refusal && p.changed[x.Document]:
			refusals = append(refusals, x)
		case x.Severity == gateway.Refusal && listed:
			p.Notices = append(p.Notices, p.finding(x))
		case x.Severity == gateway.Warning && !listed && x.Converse != nil && p.changed[x.Converse.Document]:
			p.Warnings = append(p.Warnings, p.finding(*x.Converse))
		case x.Severity == gateway.Warning && listed:
			p.Warnings = append(p.Warnings, p.finding(x))
		case x.Severity == gateway.Notice && p.changed[x.Document]:
			p.Notices = append(p.Notices, p.finding(x))
		}
	}
	// Those in the request come first, in its order.
	slices.SortStableFunc(failures, func(a, b gateway.Problem) int { return cmp.Compare(p.rank(a.Document), p.rank(b.Document)) })
	return failures, refusals
}

// isListed reports whether the change has a document, even an unchanged one.
func (p *planner) isListed(id string) bool {
	_, isInRequest := p.position[id]
	return isInRequest || p.changed[id]
}

// addFindings completes the plan's warnings and notices. failures are the errors that remain in the fleet.
func (p *planner) addFindings(failures []gateway.Problem, drift []*fsmpb.ResourceKey) {
	var unresolved []wire.FieldError
	for _, x := range failures {
		unresolved = append(unresolved, p.finding(x))
	}
	var lost []wire.FieldError
	if p.before != nil {
		for _, x := range p.after.result.LostProtection(p.before.result) {
			lost = append(lost, p.finding(x))
		}
	}
	p.Notices = append(p.olderEnvoyNotices(), p.Notices...)
	p.Warnings = truncate(slices.Concat(lost, p.connectWarning(drift), p.parityWarnings(), p.Warnings, p.missingEndpoints()))
	p.Notices = append(p.driftNotice(drift), truncate(append(unresolved, p.Notices...))...)
	if p.after.oversized() {
		p.Notices = append(p.Notices, wire.FieldError{Detail: "since an upgrade, the fleet's documents generate configuration above " +
			"the limit, and a later version may refuse changes to them; use fewer hostnames, listeners or matches, or split the fleet"})
	}
}

// olderEnvoyNotices returns one notice for each setting of the changed documents that a connected proxy lacks.
func (p *planner) olderEnvoyNotices() (out []wire.FieldError) {
	seen := map[lint.Newer]bool{}
	for _, use := range p.after.result.Newer {
		if !p.changed[use.Document] || seen[use.Setting] {
			continue
		}
		seen[use.Setting] = true
		if detail := use.Setting.Notice(p.st, p.req.Tenant, p.req.Fleet); detail != "" {
			out = append(out, p.at(use.Location, detail))
		}
	}
	return out
}

// keepValid refuses a change that breaks an accepted document which the request wants to keep valid.
func (p *planner) keepValid(failures []gateway.Problem) error {
	if len(p.req.KeepValid) == 0 || p.before == nil || p.before.result == nil {
		return nil
	}
	kept, known := map[string]bool{}, map[gateway.Location]bool{}
	for _, id := range p.req.KeepValid {
		kept[id] = p.changed[id]
	}
	for _, x := range p.before.result.Problems {
		known[x.Location] = known[x.Location] || x.Invalidates
	}
	refusal := problem.New(wire.CodeInvalidDocument, "the change would make accepted documents invalid; nothing was stored")
	for _, x := range failures {
		if x.Invalidates && kept[x.Document] && !known[x.Location] && len(refusal.Errors) < decode.MaxErrors {
			kept[x.Document] = false // one error for each document
			if p.before.result.Accepted(x.Document) {
				e := p.at(x.Location, x.Detail)
				e.Reason = x.Reason
				refusal.Errors = append(refusal.Errors, e)
			}
		}
	}
	if refusal.Errors == nil {
		return nil
	}
	return refusal
}

// rank orders documents by their position in the request. The others come last.
func (p *Plan) rank(id string) int {
	if i, ok := p.position[id]; ok {
		return i
	}
	return len(p.position)
}

// introduced returns the errors that the change is responsible for: those in the documents that it
// changes, and those that the fleet does not have without it.
func (p *planner) introduced(ctx context.Context, failures []gateway.Problem) ([]gateway.Problem, error) {
	failures = slices.Clone(failures)
	if p.before == nil {
		return failures, nil
	}
	failures = p.withoutKnown(failures, p.before.result)
	if !slices.ContainsFunc(failures, func(x gateway.Problem) bool { return !p.changed[x.Document] }) {
		return failures, nil
	}
	// The tenant may have changed since the last translation, for example by the forced deletion of
	// a secret. That must not block an unrelated fix.
	unchanged, err := p.fleet.translate(ctx, &p.fleet.translator, gateway.Input{
		Documents: documentsOf(p.before.entries), KubernetesSemantics: p.recorded.GetKubernetesSemantics(),
		Environment: &environment{st: p.st, tenant: p.req.Tenant, fleet: p.req.Fleet, base: p.base}, Grace: true,
		OIDCProviders: gateway.OIDCProviders(p.recorded, nil), IngressHistory: p.before.ingressHistory(),
	})
	if err != nil && !errors.Is(err, gateway.ErrTooLarge) {
		return nil, err
	}
	return p.withoutKnown(failures, unchanged), nil
}

// withoutKnown removes the errors in unchanged documents that an earlier result has too.
func (p *planner) withoutKnown(failures []gateway.Problem, earlier *gateway.Result) []gateway.Problem {
	if earlier == nil {
		return failures
	}
	type identity struct {
		gateway.Location
		reason string
	}
	known := map[identity]bool{}
	for _, x := range earlier.Problems {
		if x.Severity == gateway.Error && !p.changed[x.Document] {
			known[identity{x.Location, x.Reason}] = true
		}
	}
	return slices.DeleteFunc(failures, func(x gateway.Problem) bool { return known[identity{x.Location, x.Reason}] })
}

// refuse returns the problem for the errors that a change introduces.
func (p *planner) refuse(failures []gateway.Problem) error {
	code, what := wire.CodeInvalidDocument, "an error"
	if slices.ContainsFunc(failures, func(x gateway.Problem) bool { return x.Reason == gateway.ReasonAddressConflict }) {
		code = wire.CodeAddressConflict
	}
	if len(failures) > 1 {
		what = fmt.Sprintf("%d errors", len(failures))
	}
	refusal := problem.New(code, "the change would cause %s in the fleet's documents; nothing was stored", what)
	for _, x := range failures[:min(len(failures), decode.MaxErrors)] {
		if x.Converse != nil && !p.changed[x.Document] && p.changed[x.Converse.Document] {
			x = *x.Converse // blame the newcomer, whatever the precedence
		}
		refusal.Errors = append(refusal.Errors, p.finding(x))
	}
	return refusal
}

func (p *Plan) finding(x gateway.Problem) wire.FieldError {
	if x.Reason == gateway.ReasonHostnameTaken {
		e := p.at(x.Location, x.Detail)
		e.Code = wire.CodeHostnameTaken
		return e
	}
	if x.Reason == gateway.ReasonRedirectLoop {
		e := p.at(x.Location, x.Detail)
		e.Code = wire.CodeRedirectLoop
		return e
	}
	if x.Reason != "" {
		x.Detail = x.Reason + ": " + x.Detail
	}
	return p.at(x.Location, x.Detail)
}

// at returns a message about a field of a document. If the document is not in the request, the
// message has no path, and its detail names the field.
func (p *Plan) at(l gateway.Location, detail string) wire.FieldError {
	i, listed := p.position[l.Document]
	if !listed {
		return wire.FieldError{Detail: strings.TrimSpace(l.Document+" "+l.Path) + ": " + detail}
	}
	path := strings.TrimSuffix(decode.ItemPath("documents", i)+"."+l.Path, ".")
	return wire.FieldError{Path: path, Detail: l.Document + ": " + detail}
}

func truncate(findings []wire.FieldError) []wire.FieldError {
	if len(findings) <= maxFindings {
		return findings
	}
	more := wire.FieldError{Detail: fmt.Sprintf("%d more findings about documents are not shown", len(findings)-maxFindings)}
	return append(findings[:maxFindings], more)
}

// driftNotice names the resources that change because the translator has been upgraded. It is never
// a warning: pipelines that use --strict must keep working after an upgrade.
func (p *planner) driftNotice(drift []*fsmpb.ResourceKey) []wire.FieldError {
	if len(drift) == 0 || p.req.Retranslate {
		return nil
	}
	names := make([]string, len(drift))
	for i, k := range drift {
		names[i] = fmt.Sprintf("%s %q", fsm.ShortType(k.GetTypeUrl()), k.GetName())
	}
	return []wire.FieldError{{Code: wire.CodeRetranslated, Detail: fmt.Sprintf(
		"this version of the control plane translates the stored documents differently, so the change also updates %s; "+
			"to roll out such differences separately, run `ecpctl retranslate` after an upgrade", list(names))}}
}

// list joins up to maxListed names.
func list(names []string) string {
	if len(names) <= maxListed {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(names[:maxListed], ", "), len(names)-maxListed)
}

// missingEndpoints returns a warning for each service without endpoints that a document in the
// request uses.
func (p *planner) missingEndpoints() (out []wire.FieldError) {
	used := p.after.result.Endpoints
	var missing []string
	for service, l := range used {
		if !p.isListed(l.Document) {
			continue
		}
		if _, ok := p.st.Endpoints(p.req.Tenant, service); !ok && !slices.Contains(p.req.With.Endpoints, service) {
			missing = append(missing, service)
		}
	}
	slices.SortFunc(missing, func(a, b string) int {
		return cmp.Or(cmp.Compare(p.rank(used[a].Document), p.rank(used[b].Document)), cmp.Compare(a, b))
	})
	for i, service := range missing {
		detail := fmt.Sprintf("service %q has no endpoints in tenant %q", service, p.req.Tenant)
		if i < maxListed { // each suggestion scans all services
			detail += lint.Suggestion(lint.ClosestService(p.st, p.req.Tenant, service, p.req.With.Endpoints))
		}
		out = append(out, p.at(used[service], detail))
	}
	return out
}

// Relocate converts messages from package fsm, whose paths refer to the plan's Upsert, into messages
// about the request. An address conflict of a generated listener is attributed to its document.
func (p *Plan) Relocate(messages []*fsmpb.FieldError) []*fsmpb.FieldError {
	out := slices.Clone(messages)
	for n, m := range messages {
		number, field, _ := strings.Cut(strings.TrimPrefix(m.GetPath(), "upsert["), "]")
		// The index can be out of range in a replayed result, which belongs to another plan.
		if i, err := strconv.Atoi(number); err == nil && i < len(p.rawIndex) {
			out[n] = &fsmpb.FieldError{Path: decode.ItemPath("upsert", p.rawIndex[i]) + field, Detail: m.GetDetail()}
		} else if owner := p.owner(m); owner != "" {
			e := p.at(gateway.Location{Document: owner, Path: "spec.listeners"}, m.GetDetail())
			out[n] = &fsmpb.FieldError{Path: e.Path, Detail: e.Detail}
		}
	}
	return out
}

// owner returns a Gateway or ListenerSet of the generated listener that a message without a path is
// about, preferably one in the request. It returns "" for other messages.
func (p *Plan) owner(m *fsmpb.FieldError) (owner string) {
	res := p.after.mentioned(m.GetDetail())
	if m.GetPath() != "" || res.GetTypeUrl() != fsm.TypeListener {
		return ""
	}
	for _, id := range p.after.result.Sources(fsm.TypeListener, res.GetName()) {
		kind, _, _ := strings.Cut(id, "/")
		if (kind == "Gateway" || kind == "ListenerSet") && (owner == "" || p.rank(id) < p.rank(owner)) {
			owner = id
		}
	}
	return owner
}
