package impact

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/envoy/names"
	"github.com/org/envoy-control-plane/internal/revision"
)

// resourceID identifies a resource of a revision.
type resourceID struct{ typeURL, name string }

// index has the parts of one revision, still encoded.
type index struct {
	*comparison

	revision  *fsm.Revision
	reader    *revision.Reader
	listeners keyed[listener]
	hosts     keyed[host]
	// sites has the sites with rules, and wildcards those of their hosts that others can shadow.
	sites     map[string]bool
	wildcards []*host
	// followed has the resources on the way from the listeners to the rules: connection managers from
	// ECDS, scopes, route configurations and virtual hosts.
	followed map[resourceID]bool
	// backends has the names of the clusters that sites use.
	backends map[string]bool

	// These are decoded on demand.
	decodedChains map[*revision.Chain]*decodedChain
	clusters      map[string]*cluster
	extensions    map[string]map[string]string
}

// listener is a listener with what pairs and compares it.
type listener struct {
	*revision.Listener

	// key pairs the listener across revisions, and place names it for users, as in "port 80".
	key, place string
	port       uint32
	// settings are all fields but the name and the filter chains.
	settings string
}

// table is a route configuration on one listener.
type table struct {
	*revision.Table

	listener *listener
	// id is the RDS name, or else the key of the entrance.
	id       string
	settings []byte
}

// host is one domain of a virtual host in one table.
type host struct {
	revision.Host

	table    *table
	listener *listener
	// domain is the name or wildcard that the host matches. site differs from it for a site :PORT.
	site, domain string
	clusters     [][]byte
}

func (c *comparison) newIndex(rev *fsm.Revision) *index {
	x := &index{
		comparison:    c,
		revision:      rev,
		reader:        revision.NewReader(rev, c.limit).WithFocus(c.focus),
		sites:         map[string]bool{},
		followed:      map[resourceID]bool{},
		backends:      map[string]bool{},
		decodedChains: map[*revision.Chain]*decodedChain{},
		clusters:      map[string]*cluster{},
		extensions:    map[string]map[string]string{},
	}
	for l := range x.reader.Listeners() {
		c.dropUnchangedChains(l)
		x.addListener(newListener(l))
	}
	return x
}

func newListener(source *revision.Listener) *listener {
	source.Settings.Name = ""
	socket := source.Settings.GetAddress().GetSocketAddress()
	l := &listener{Listener: source, port: socket.GetPortValue(), settings: encode(source.Settings)}
	if source.Settings.GetApiListener() != nil { // clients select it by its name
		l.place = "listener " + l.Name
		l.key = l.place
	} else {
		l.place = fmt.Sprint("port ", l.port)
		l.key = fmt.Sprint(socket.GetProtocol(), " ", l.place)
	}
	return l
}

// isSeparate reports whether the listener may serve another application than others with the same
// domain, which is usually "*". "ecpctl import" sets this mark.
func (l *listener) isSeparate() bool {
	return l.Settings.GetMetadata().GetFilterMetadata()["ecp.internal/site-check"].GetFields()["separate"].GetBoolValue()
}

func (x *index) addListener(l *listener) {
	x.listeners.add(l.key, l)
	for _, chain := range l.Chains {
		if chain.Extension != "" && chain.Manager != nil {
			x.followed[resourceID{fsm.TypeExtension, chain.Extension}] = true
		}
	}
	for _, entrance := range x.reader.Entrances(l.Listener) {
		for t := range x.reader.Tables(entrance) {
			if t.Resource != "" {
				x.followed[resourceID{fsm.TypeRoute, t.Resource}] = true
			}
			if t.Scope != nil && t.Scope.Discovered {
				x.followed[resourceID{fsm.TypeScopedRoute, t.Scope.Name}] = true
			}
			if !l.IsRepetition() {
				x.addHosts(&table{Table: t, listener: l, id: cmp.Or(t.Resource, entrance.Key), settings: revision.TableSettings(t.Body)})
			}
		}
	}
}

func (x *index) addHosts(t *table) {
	keyPrefix := t.listener.key + "\x00"
	if t.Scope != nil { // the same domain may have other rules in each scope
		keyPrefix += fmt.Sprintf("%q", t.Scope.Key)
	}
	// Each domain is compared together with these.
	surroundings := len(keyPrefix) + len(t.settings) + len(t.listener.settings) + len(t.id)

	isOmitted, position := x.isOmitted(t), -1
	for source := range x.reader.Hosts(t.Table) {
		position++
		// A raw host is compared whatever its name.
		if isOmitted(position) || source.Generated && source.IsRepetition() {
			continue
		}
		if source.Resource != "" {
			x.followed[resourceID{fsm.TypeVirtualHost, source.Resource}] = true
		}
		clusters := source.Clusters()
		for _, name := range clusters {
			x.backends[string(name)] = true
		}
		isSite := source.IsSite()
		for domain := range source.Domains() {
			if !x.charge(itemCost + (len(source.Body)+surroundings)/revision.ScanRatio) {
				return
			}
			h := &host{Host: source, table: t, listener: t.listener, clusters: clusters}
			h.domain = names.Site(string(domain))
			h.site = source.Site(string(domain))
			x.hosts.add(keyPrefix+string(domain), h)
			x.sites[h.site] = x.sites[h.site] || isSite
			if isSite && strings.Contains(h.domain, "*") {
				x.wildcards = append(x.wildcards, h)
			}
		}
	}
}

// chain returns the filter chain that clients reach with the site's name, or else the first.
func (h *host) chain() *revision.Chain {
	return cmp.Or(h.table.Entrance.ChainFor(h.domain), h.table.Entrance.Chains[0])
}

func (x *index) body(typeURL, name string) []byte {
	res, _ := x.revision.Resource(typeURL, name)
	return res.GetBody()
}
