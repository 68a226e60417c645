package site

import (
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/gateway/kinds"
	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

// publicMaintenanceRule serves the page under the public prefixes, without a login. The sender of a
// webhook retries after a 503, but may give up after a 401.
const publicMaintenanceRule = policyapi.MaintenanceRule + "-public"

// maxPatternBytes keeps a pattern below the translator's limit for regular expressions. Under a longer
// prefix, the page needs the login.
const maxPatternBytes = 900

// publicPatterns returns a match for each public prefix. Longer regular expressions take precedence, so
// they outrank the one for every path.
func (s site) publicPatterns() (matches []object) {
	var spec wire.SiteSpec
	s.readPaths(&spec)
	for _, prefix := range spec.Public {
		pattern := policyapi.MaintenancePrefix(prefix)
		if len(pattern) <= maxPatternBytes {
			matches = append(matches, pathPattern(pattern))
		}
	}
	return matches
}

// writeMaintenancePolicy exempts publicMaintenanceRule from the login, or removes that policy.
func (p *Plan) writeMaintenancePolicy(needed bool) error {
	id := p.after.maintenanceID(security)
	if !needed {
		p.remove(id)
		return nil
	}
	if p.after.own(id) != nil {
		return nil
	}
	target := object{
		"group": kinds.GatewayGroup, "kind": "HTTPRoute", "name": p.after.name(policyapi.MaintenanceSuffix),
		"sectionName": publicMaintenanceRule,
	}
	closed := object{"defaultAction": "Deny"} // it applies only if the setting is ignored
	err := p.createWith(policyapi.LabelExposePolicy, id, object{"targetRefs": []object{target}, "authorization": closed})
	p.annotate(id, policyapi.AnnotationSettings, `{"skipLogin":true}`)
	return err
}
