package impact

import (
	"bytes"
	"maps"
	"slices"
	"strings"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/envoy/encoded"
	"github.com/org/envoy-control-plane/internal/revision"
)

// findCalledClusters searches the old revision for the names of the changed clusters, everywhere but in
// backends and in other names. Unlike references, this also covers scripts and unknown extensions. A use
// that only the new revision has is a difference of its own.
func (c *comparison) findCalledClusters() {
	if c.changed[fsm.TypeCluster] == nil || c.Truncated {
		return
	}
	clusters := slices.Sorted(maps.Keys(c.changed[fsm.TypeCluster]))
	text := c.before.searchableText(clusters)
	excerpt := excerptFor(text, clusters)
	for _, name := range clusters {
		if c.charge(len(text)/searchRatio) && strings.Contains(excerpt, name) && mentions(text, name) {
			c.called = append(c.called, name)
		}
	}
}

// excerptFor returns the parts of a text that can contain one of some sorted names. Generated clusters
// start alike and are rare in settings, so a change of thousands needs only one search of the whole text.
func excerptFor(text string, names []string) string {
	prefix, longest := names[0], 0
	for !strings.HasPrefix(names[len(names)-1], prefix) {
		prefix = prefix[:len(prefix)-1]
	}
	if prefix == "" {
		return text
	}
	for _, name := range names {
		longest = max(longest, len(name))
	}
	var excerpt strings.Builder
	for from, copied := 0, 0; ; {
		at := strings.Index(text[from:], prefix)
		if at < 0 {
			return excerpt.String()
		}
		at += from
		end := min(at+longest, len(text))
		excerpt.WriteString(text[max(at, copied):end])
		copied = end
		from = at + 1
	}
}

// searchableText returns the encoded settings of a revision, without its backends and its other names.
// It may leave out the resources that contain none of the clusters.
func (x *index) searchableText(clusters []string) string {
	isIrrelevant := func(body []byte) bool {
		isIn := func(name string) bool { return bytes.Contains(body, []byte(name)) }
		return x.focus != nil && !slices.ContainsFunc(clusters, isIn) // without a focus, they may be thousands
	}
	t := &settingsText{seen: map[string]bool{}}
	for _, l := range x.listeners.items {
		t.WriteString(l.settings)
		for _, ch := range l.Chains {
			t.addChain(ch)
		}
	}
	for _, url := range x.revision.Types() {
		if url == fsm.TypeListener || !fsm.IsServed(url) {
			continue
		}
		for res := range x.revision.Resources(url) {
			body := res.GetBody()
			switch {
			case revision.IsDiscoveredManager(x.revision, url, res.GetName()): // its chain has it
			case isIrrelevant(body):
			case url == fsm.TypeRoute:
				t.addTable(body)
			case url == fsm.TypeCluster:
				t.add(body, encoded.ClusterName, encoded.ClusterStats, encoded.ClusterEDS, encoded.ClusterAssignment)
				t.add(encoded.Last(body, encoded.ClusterEDS), encoded.EDSService)
			case !x.followed[resourceID{url, res.GetName()}]:
				t.add(body)
			case url == fsm.TypeExtension:
				t.addManager(encoded.Last(body, encoded.ExtensionConfig, encoded.AnyValue))
			case url == fsm.TypeScopedRoute:
				t.addScope(body)
			case url == fsm.TypeVirtualHost:
				t.addHost(body)
			}
		}
	}
	return t.String()
}

// settingsText collects encoded fields. It has each only once, because sites repeat most settings.
type settingsText struct {
	strings.Builder

	seen map[string]bool
}

// add adds the fields of a message, except for some.
func (t *settingsText) add(body []byte, skip ...protowire.Number) {
	for number, field := range encoded.Fields(body) {
		if !slices.Contains(skip, number) && !t.seen[string(field)] {
			t.seen[string(field)] = true
			t.Write(field)
		}
	}
}

func (t *settingsText) addChain(ch *revision.Chain) {
	t.add(ch.Body, encoded.ChainName, encoded.ChainMatch, encoded.ChainFilters)
	filters := encoded.All(ch.Body, encoded.ChainFilters)
	if ch.Manager != nil && ch.Extension == "" {
		filters = filters[:len(filters)-1]
		t.addManager(ch.Manager)
	}
	for _, filter := range filters {
		t.add(filter, encoded.FilterName)
	}
}

func (t *settingsText) addManager(manager []byte) {
	t.add(manager, encoded.ManagerStats, encoded.ManagerRDS, encoded.ManagerTable, encoded.ManagerScopes)
	t.add(encoded.Last(manager, encoded.ManagerRDS), encoded.RDSName)
	t.addTable(encoded.Last(manager, encoded.ManagerTable))

	scopes := encoded.Last(manager, encoded.ManagerScopes)
	t.add(scopes, encoded.ScopesName, encoded.ScopesList)
	for scope := range encoded.Values(scopes, encoded.ScopesList, encoded.ListScopes) {
		t.addScope(scope)
	}
}

func (t *settingsText) addScope(scope []byte) {
	t.add(scope, encoded.ScopeName, encoded.ScopeKey, encoded.ScopeTableName, encoded.ScopeTable)
	t.addTable(encoded.Last(scope, encoded.ScopeTable))
}

func (t *settingsText) addTable(table []byte) {
	t.add(table, encoded.TableName, encoded.TableHosts)
	for host := range encoded.Values(table, encoded.TableHosts) {
		t.addHost(host)
	}
}

func (t *settingsText) addHost(host []byte) {
	t.add(host, encoded.HostName, encoded.HostDomains, encoded.HostRoutes)
	for route := range encoded.Values(host, encoded.HostRoutes) {
		t.add(route, encoded.RouteName, encoded.RouteStats, encoded.RouteMatch, encoded.RouteAction)
		action := encoded.Last(route, encoded.RouteAction)
		t.add(action, encoded.ActionCluster, encoded.ActionWeighted, encoded.ActionHost)
		for item := range encoded.Values(action, encoded.ActionWeighted, encoded.WeightedItems) {
			t.add(item, encoded.ItemName)
		}
	}
}

// mentions reports whether encoded configuration has a name as a field's value, or quoted in a script.
func mentions(config, name string) bool {
	return strings.Contains(config, name) && slices.ContainsFunc(
		[]string{string(protowire.AppendString(nil, name)), `"` + name + `"`, "'" + name + "'", "[" + name + "]"},
		func(form string) bool { return strings.Contains(config, form) })
}
