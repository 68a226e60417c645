package revision

import (
	"bytes"
	"iter"
	"strings"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/envoy/encoded"
	"github.com/org/envoy-control-plane/internal/gateway/generated"
)

// Host is a virtual host.
type Host struct {
	// Body is the encoded VirtualHost.
	Body []byte
	// Generated is set if documents generated the host.
	Generated bool
	// Resource is the name of the resource that proxies receive through VHDS, or "".
	Resource string

	// entrance is nil for a host from [StoredHosts].
	entrance *Entrance
}

// Hosts yields the virtual hosts of a table, and then those that it receives through VHDS.
func (r *Reader) Hosts(t *Table) iter.Seq[Host] {
	return func(yield func(Host) bool) {
		for body := range encoded.Values(t.Body, encoded.TableHosts) {
			if t.Generated && r.focus.omitsHost(body) {
				continue
			}
			if r.err != nil || !yield(Host{Body: body, Generated: t.Generated, entrance: t.Entrance}) {
				return
			}
		}
		if !t.onDemand {
			return
		}
		prefix := encoded.Text(t.Body, encoded.TableName) + "/"
		for res := range r.revision.ResourcesAfter(fsm.TypeVirtualHost, prefix) {
			name, ok := strings.CutPrefix(res.GetName(), prefix)
			if !ok || !r.mayScan(res.GetBody()) {
				return
			}
			// The names of tables may contain slashes, so the prefix also finds other tables' hosts.
			h := Host{Body: res.GetBody(), Resource: res.GetName(), entrance: t.Entrance}
			if h.Name() == name && !yield(h) {
				return
			}
		}
	}
}

// Name returns the host's name, which need not be unique.
func (h Host) Name() string { return encoded.Text(h.Body, encoded.HostName) }

// Domains yields the host's domains.
func (h Host) Domains() iter.Seq[[]byte] { return encoded.Values(h.Body, encoded.HostDomains) }

// Clusters returns the names of the clusters that the host's routes forward to, with repetitions. They
// include the members of a generated aggregate cluster.
func (h Host) Clusters() (names [][]byte) {
	for action := range encoded.Values(h.Body, encoded.HostRoutes, encoded.RouteAction) {
		if name := encoded.Last(action, encoded.ActionCluster); name != nil {
			names = append(names, name)
		}
		for name := range encoded.Values(action, encoded.ActionWeighted, encoded.WeightedItems, encoded.ItemName) {
			names = append(names, name)
		}
	}
	for _, name := range names {
		if !bytes.Contains(name, []byte(generated.StandbySeparator)) {
			continue
		}
		if primary, standby := generated.SplitStandby(string(name)); standby != "" {
			names = append(names, []byte(primary), []byte(standby))
		}
	}
	return names
}

// HasMatcher reports whether a matcher tree selects the host's routes.
func (h Host) HasMatcher() bool { return encoded.Last(h.Body, encoded.HostMatcher) != nil }

// IsRepetition reports whether the host only repeats hostnames that another entrance serves. An HTTPS
// listener of a Gateway either rejects the names of the others, or serves them for clients without SNI.
// A site :PORT repeats its routes for the names that need the ACME challenge.
func (h Host) IsRepetition() bool {
	if string(encoded.Last(h.Body, encoded.HostName)) == generated.MisdirectedHost {
		return true
	}
	if h.PortSite() != "" {
		return string(encoded.Last(h.Body, encoded.HostDomains)) != "*"
	}
	if h.entrance == nil || len(h.entrance.otherNames) == 0 {
		return false
	}
	for domain := range h.Domains() {
		if _, found := h.entrance.otherNames.Find(string(domain)); found {
			return true
		}
	}
	return false
}

// IsSite reports whether the host's domains are sites. A Gateway has virtual hosts also for listeners
// without routes, and for the names of certificates.
func (h Host) IsSite() bool {
	if !h.Generated {
		return true
	}
	for name := range encoded.Values(h.Body, encoded.HostRoutes, encoded.RouteName) {
		if string(name) != generated.ChallengeRoute && string(name) != generated.HealthRoute {
			return true
		}
	}
	return false
}

// PathChecks returns the encoded routes with which a generated host refuses ambiguous paths. They belong
// to no rule.
func (h Host) PathChecks() (routes []byte) {
	if !h.Generated {
		return nil
	}
	for route := range encoded.Values(h.Body, encoded.HostRoutes) {
		if string(encoded.Last(route, encoded.RouteName)) == generated.AmbiguousPathRoute {
			routes = encoded.Append(routes, encoded.HostRoutes, route)
		}
	}
	return routes
}
