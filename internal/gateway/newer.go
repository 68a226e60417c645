package gateway

import "github.com/org/envoy-control-plane/internal/envoy/lint"

// NewerUse is a field of a document that works fully only on newer Envoys.
type NewerUse struct {
	Location
	Setting lint.Newer
}

// usesNewer lets the caller, which knows the fleet's proxies, report those that lack a setting.
func (b *builder) usesNewer(at Location, setting lint.Newer) {
	if b.written[at.Document] {
		b.newer = append(b.newer, NewerUse{at, setting})
	}
}
