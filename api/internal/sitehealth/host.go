package sitehealth

import (
	"strings"

	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/envoy/names"
	"github.com/org/envoy-control-plane/internal/revision/explain"
	"github.com/org/envoy-control-plane/internal/site"
)

// siteName returns the name under which a list has a host. A read must accept every spelling that a write
// does, but raw resources can have a site with the literal name, such as one with a trailing dot.
func siteName(list *explain.SiteList, host string) string {
	literal := names.Site(host)
	if len(list.Find(literal)) > 0 {
		return literal
	}
	return site.NormalizeHost(literal)
}

// resolveHost is like siteName, for the fleet in a request's path.
func (s *Service) resolveHost(c *rest.Call, st *fsm.State, host string) (string, error) {
	if literal := names.Site(host); literal == site.NormalizeHost(literal) {
		return literal, nil // this needs no list
	}
	fleet, err := rest.FleetOf(c, st)
	if err != nil {
		return "", err
	}
	f, err := s.findSites(c, st, fleet, "", "")
	if err != nil {
		return "", err
	}
	return siteName(f.all.SiteList, host), nil
}

// searchText returns the text that the hosts of a search must contain. Hosts are in Punycode, so only
// whole labels of an internationalized name can match.
func searchText(search string) string {
	if rest.IsPrintableASCII(search) {
		return strings.ToLower(search)
	}
	return site.NormalizeHost(search)
}
