package translation

import (
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/gateway/kinds"
)

// servesIngresses reports whether a document is a Gateway for stored or converted Ingresses.
func servesIngresses(e entry) bool {
	if !strings.HasPrefix(e.doc.ID, "Gateway/") {
		return false
	}
	return e.doc.Object.GetAnnotations()[kinds.AnnotationIngressClasses] != "" || e.doc.Object.GetLabels()[kinds.LabelConverted] == "true"
}

// startsServingIngresses reports whether the change adds the fleet's first Gateway for Ingresses.
// No visitor then relies on how earlier releases served them.
func (p *planner) startsServingIngresses(entries []entry) bool {
	servedBefore := p.before != nil && slices.ContainsFunc(p.before.entries, servesIngresses)
	return !servedBefore && slices.ContainsFunc(entries, servesIngresses)
}

// parityWarnings names the paths whose requests are served differently because the request turns
// [wire.FeatureIngressParity] on.
func (p *planner) parityWarnings() (warnings []wire.FieldError) {
	if p.before == nil || !slices.Contains(p.req.Enable, wire.FeatureIngressParity) {
		return nil
	}
	for _, change := range p.before.result.ParityChanges() {
		warnings = append(warnings, p.finding(change))
	}
	return warnings
}
