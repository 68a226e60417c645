package content

import (
	"strings"

	"github.com/org/envoy-control-plane/internal/envoy/names"
)

// hosts finds the virtual host for a request's host, as Envoy does. The key is the route
// configuration, which is the part of a name or alias before its last slash.
//
// A host with a port matches only a domain with that port, even if the route configuration ignores
// ports. Envoy has all virtual hosts from its first request and does not notice; other clients might.
type hosts map[string]*names.Domains[*Item]

// newHosts indexes virtual hosts. If two have the same domain, which Envoy would reject, the first
// one wins.
func newHosts(items []*Item) hosts {
	h := hosts{}
	for _, i := range items {
		for _, alias := range i.aliases {
			config, domain := splitHost(alias)
			if h[config] == nil {
				h[config] = &names.Domains[*Item]{}
			}
			h[config].Add(domain, i)
		}
	}
	return h
}

// splitHost splits "<route config>/<host>". Hosts are not case-sensitive.
func splitHost(name string) (config, host string) {
	slash := strings.LastIndexByte(name, '/')
	return name[:max(slash, 0)], strings.ToLower(name[slash+1:])
}

// find returns the virtual host that matches a name, nil for none.
func (h hosts) find(name string) *Item {
	config, host := splitHost(name)
	if h[config] == nil {
		return nil
	}
	item, _ := h[config].Find(host)
	return item
}
