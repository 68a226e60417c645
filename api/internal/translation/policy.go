package translation

import (
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/gateway/document"
	"github.com/org/envoy-control-plane/internal/gateway/kinds"
	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

func kindOf(doc *document.Document) kinds.Kind {
	name, _, _ := strings.Cut(doc.ID, "/")
	kind, _ := kinds.Lookup(name)
	return kind
}

// isPolicy reports whether a document is one of Envoy Gateway's policies, or may expand to one.
func isPolicy(e entry) bool {
	kind := kindOf(e.doc)
	return kind.Group == kinds.EnvoyGatewayGroup && kind.Role == kinds.Policy || kind.Role == kinds.Expanded
}

// prunes reports whether the request removes a stored document by not listing it. A client may leave
// Ingresses and Envoy Gateway's kinds out of its request, and must not remove a login that way.
func (r *Request) prunes(doc *document.Document) bool {
	if !r.Replace || len(r.Documents) == 0 {
		return false
	}
	labels := doc.Object.GetLabels()
	_, site := labels[wire.LabelExpose]
	_, sitePolicy := labels[policyapi.LabelExposePolicy]
	kind := kindOf(doc)
	return !site && !sitePolicy && (r.PrunePolicies || kind.Group != kinds.EnvoyGatewayGroup) && (r.PruneIngresses || kind.Name != kinds.Ingress)
}

// noteFirstPolicy explains why the first policy of an older fleet drains other sites.
func (p *planner) noteFirstPolicy(generated []*fsmpb.Resource) {
	has := func(inputs *fsmpb.TranslationInputs) bool {
		return slices.Contains(inputs.GetFeatures(), wire.FeaturePolicies)
	}
	if p.before == nil || p.after == nil || has(p.recorded) || !has(p.after.result.Inputs) ||
		!slices.ContainsFunc(generated, func(res *fsmpb.Resource) bool { return res.GetTypeUrl() == fsm.TypeListener }) {
		return
	}
	p.Notices = append(p.Notices, wire.FieldError{Detail: "the fleet's first policy installs the policy filters on its plain HTTP " +
		"and wildcard listeners, which drains their connections once; later policies do not drain other sites"})
}
