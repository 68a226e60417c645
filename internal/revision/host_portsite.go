package revision

import (
	"cmp"

	"github.com/org/envoy-control-plane/internal/envoy/names"
	"github.com/org/envoy-control-plane/internal/gateway/generated"
)

// Site returns the name of the site that one of the host's domains belongs to.
func (h Host) Site(domain string) string { return cmp.Or(h.PortSite(), names.Site(domain)) }

// PortSite returns the site :PORT that the host belongs to, or "".
func (h Host) PortSite() string {
	if !h.Generated {
		return ""
	}
	return generated.PortSite(h.Name())
}

// OnlySite returns the name in a generated host's domains. It returns "" for a host that has several
// names, is part of a site :PORT, or is not generated.
func (h Host) OnlySite() (site string) {
	if !h.Generated || isOfPortSite(h.Body) {
		return ""
	}
	for domain := range h.Domains() {
		name := names.Site(string(domain))
		isAnother := site != "" && name != site
		if isAnother || name == "" {
			return ""
		}
		site = name
	}
	return site
}
