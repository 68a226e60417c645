package revision

import (
	"maps"
	"strings"

	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"

	"github.com/org/envoy-control-plane/internal/envoy/encoded"
	"github.com/org/envoy-control-plane/internal/envoy/names"
)

// Entrance is a way into a listener: one filter chain, or all the chains that share their routes.
// Without that merging, 1,000 certificates in front of 1,000 hosts would make a million hosts.
type Entrance struct {
	Listener *Listener
	// Key identifies the entrance within its listener, also across revisions.
	Key string
	// Chains has at least one chain, in the listener's order.
	Chains []*Chain

	// byName has the chains with server names, and unnamed is one without, or nil.
	byName  names.ServerNames[*Chain]
	unnamed *Chain
	// otherNames has the server names of the listener's other entrances. It is set only if this one is
	// generated and has a chain without server names.
	otherNames names.ServerNames[*Chain]
}

// Entrances groups a listener's filter chains, in the order of each group's first chain.
func (r *Reader) Entrances(l *Listener) []*Entrance {
	var entrances []*Entrance
	byKey := make(map[string]*Entrance, len(l.Chains))
	for _, c := range l.Chains {
		key := r.entranceKey(c)
		if byKey[key] == nil {
			byKey[key] = &Entrance{Listener: l, Key: key}
			entrances = append(entrances, byKey[key])
		}
		byKey[key].add(c)
	}
	if r.err != nil {
		return nil
	}
	if l.Generated {
		setOtherNames(entrances, l.skippedNames)
	}
	return entrances
}

// EntranceKey returns the Key of the entrance that a decoded filter chain belongs to.
func (r *Reader) EntranceKey(chain *listenerv3.FilterChain, isDefault bool) string {
	c := r.chain(encoded.Marshal(chain))
	c.Default = isDefault
	return r.entranceKey(c)
}

// entranceKey identifies the routes of a chain. The IDs of the route map derive from it, so it must not change.
func (r *Reader) entranceKey(c *Chain) string {
	socket := encoded.Last(c.Body, encoded.ChainSocket, encoded.SocketConfig, encoded.AnyType)
	rds := encoded.Last(c.Manager, encoded.ManagerRDS)
	scopes := encoded.Last(c.Manager, encoded.ManagerScopes)
	switch {
	case r.fromUs(encoded.Last(rds, encoded.RDSSource)):
		return "rds\x00" + string(socket) + "\x00" + string(encoded.Last(rds, encoded.RDSName))
	case r.fromUs(encoded.Last(scopes, encoded.ScopesSRDS, encoded.SRDSSource)):
		return "scoped\x00" + string(socket) + "\x00" + encoded.Text(scopes, encoded.ScopesName)
	case c.Default:
		return "default"
	}
	// Envoy requires that the chains of a listener differ in their matches or names.
	return "chain\x00" + encoded.Text(c.Body, encoded.ChainName) + "\x00" + encoded.Text(c.Body, encoded.ChainMatch)
}

func (e *Entrance) add(c *Chain) {
	e.Chains = append(e.Chains, c)
	if len(c.ServerNames) == 0 {
		e.unnamed = c
		return
	}
	if e.byName == nil {
		e.byName = names.ServerNames[*Chain]{}
	}
	for _, name := range c.ServerNames {
		e.byName[strings.ToLower(name)] = c
	}
}

func setOtherNames(entrances []*Entrance, skippedNames []string) {
	var named names.ServerNames[*Chain]
	for _, e := range entrances {
		if e.unnamed == nil {
			continue
		}
		if named == nil {
			named = serverNamesOf(entrances)
			for _, name := range skippedNames {
				named[name] = nil
			}
		}
		e.otherNames = named
	}
}

// serverNamesOf returns the names of the entrances that only clients with a server name can reach.
func serverNamesOf(entrances []*Entrance) names.ServerNames[*Chain] {
	all := names.ServerNames[*Chain]{}
	for _, e := range entrances {
		if e.unnamed == nil {
			maps.Copy(all, e.byName)
		}
	}
	return all
}

// ChainFor returns the filter chain that clients reach with a site's name, or nil if there is none. For
// a wildcard site, that depends on the client's name, so it falls back on the first chain.
func (e *Entrance) ChainFor(site string) *Chain {
	if c, found := e.byName.Find(site); found {
		return c
	}
	if e.unnamed == nil && strings.Contains(site, "*") {
		return e.Chains[0]
	}
	return e.unnamed
}
