package revision

import (
	"bytes"
	"errors"
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/envoy/encoded"
	"github.com/org/envoy-control-plane/internal/envoy/names"
	"github.com/org/envoy-control-plane/internal/envoy/xdscluster"
	"github.com/org/envoy-control-plane/internal/gateway/generated"
)

// maxFocusClusters is the number of changed clusters up to which a change gets a focus. Each costs a
// search of the whole revision.
const maxFocusClusters = 16

// maxFocusBytes limits the scan for a focus, since many chains can lead to one large table. A change that
// needs more gets none.
const maxFocusBytes = 32 << 20

var errTooLargeToFocus = errors.New("the revision is too large to scan")

// FocusOn returns the focus for the change from one revision to another. It returns nil if it cannot tell
// which sites the change affects, or if those are most sites.
//
// It relies on no habit of the translator: it scans the earlier revision, without decoding or copying,
// to verify what a [Focus] promises.
func FocusOn(before, after *fsm.Revision) *Focus {
	return newFocus(before, after, fsm.IsServed)
}

// FocusOnRouting is like [FocusOn], for callers that never read a cluster. It ignores changes of clusters,
// which saves the search for their names.
func FocusOnRouting(before, after *fsm.Revision) *Focus {
	return newFocus(before, after, func(url string) bool { return fsm.IsServed(url) && url != fsm.TypeCluster })
}

func newFocus(before, after *fsm.Revision, matters func(typeURL string) bool) *Focus {
	if !before.HasDocuments() || !after.HasDocuments() {
		return nil
	}
	b := &focusBuilder{before: before, after: after, changed: map[string]bool{}}
	b.kept = map[string]bool{}
	b.hosts = make([]siteHost, 0, 2*before.Len(fsm.TypeRoute)) // an HTTPS site has a table, and a redirect
	for _, change := range fsm.DiffOfTypes(before, after, matters) {
		if !b.addChange(change) {
			return nil
		}
	}
	if b.extensionsMentionCluster() || !b.scanListeners() {
		return nil
	}
	omitted := 0
	for range b.Omitted() {
		omitted++
	}
	if omitted <= len(b.hosts)/2 {
		return nil
	}
	return &b.Focus
}

// focusBuilder collects the sites to keep. Its methods report false if there can be no focus.
type focusBuilder struct {
	Focus

	before, after *fsm.Revision
	// changed has the names of the changed tables, and clusters those of the changed clusters.
	changed  map[string]bool
	clusters [][]byte
	scanned  int
}

func (b *focusBuilder) addChange(change *fsmpb.Change) bool {
	url, name := change.GetTypeUrl(), change.GetName()
	switch {
	case url == fsm.TypeCluster:
		b.clusters = append(b.clusters, []byte(name))
		return len(b.clusters) <= maxFocusClusters
	case !b.after.IsGenerated(name):
		return false
	case url == fsm.TypeRoute:
		b.addTableChange(name)
		return true
	case url == fsm.TypeListener:
		return change.GetOp() == fsmpb.Change_UPDATED && b.addListenerChange(name)
	}
	// A discovered manager and a credentials filter come and go with their chain.
	isCredentials := url == fsm.TypeExtension && strings.HasSuffix(name, generated.CredentialsSuffix)
	return (isCredentials || IsDiscoveredManager(b.after, url, name)) && change.GetOp() != fsmpb.Change_UPDATED
}

// addTableChange keeps the sites whose virtual hosts differ, or all if the table's settings do.
func (b *focusBuilder) addTableChange(name string) {
	b.changed[name] = true
	old, now := storedBody(b.before, fsm.TypeRoute, name), storedBody(b.after, fsm.TypeRoute, name)
	removed, added := encoded.All(old, encoded.TableHosts), encoded.All(now, encoded.TableHosts)
	if bytes.Equal(TableSettings(old), TableSettings(now)) {
		removed, added = ChangedItems(removed, added)
	}
	for _, host := range slices.Concat(removed, added) {
		b.keepHost(Host{Body: host, Generated: true})
	}
}

// addListenerChange keeps the sites behind the chains that differ. A chain without an exact name decides
// where the connections of other sites go.
func (b *focusBuilder) addListenerChange(name string) bool {
	old, now := storedBody(b.before, fsm.TypeListener, name), storedBody(b.after, fsm.TypeListener, name)
	sameSettings := bytes.Equal(encoded.Without(old, encoded.ListenerChains), encoded.Without(now, encoded.ListenerChains))
	if !sameSettings || startsWithWitness(old) != startsWithWitness(now) {
		return false
	}
	removed, added := ChangedItems(servingChains(old), servingChains(now))
	return b.keepChangedChains(b.before, removed) && b.keepChangedChains(b.after, added)
}

func (b *focusBuilder) keepChangedChains(rev *fsm.Revision, chains [][]byte) bool {
	for _, chain := range chains {
		table, known := tableOf(managerOf(rev, chain))
		body := storedBody(rev, fsm.TypeRoute, table)
		if !known || !isExactName(onlyServerName(chain)) || !b.mayScan(body) {
			return false
		}
		b.keepServerNames(chain)
		for host := range encoded.Values(body, encoded.TableHosts) {
			b.keepHost(Host{Body: host, Generated: true})
		}
	}
	return true
}

// servingChains returns the ordinary chains of a generated listener, as they are stored.
func servingChains(listener []byte) [][]byte {
	chains := encoded.All(listener, encoded.ListenerChains)
	if startsWithWitness(listener) {
		return chains[1:]
	}
	return chains
}

// extensionsMentionCluster reports whether a filter that any chain may use contains a changed cluster.
func (b *focusBuilder) extensionsMentionCluster() bool {
	if len(b.clusters) == 0 {
		return false
	}
	for res := range b.before.Resources(fsm.TypeExtension) {
		if !xdscluster.IsManager(res.GetName()) && b.mentionsCluster(res.GetBody()) {
			return true
		}
	}
	return false
}

// mentionsCluster also finds an aggregate cluster, whose name contains those of its members.
func (b *focusBuilder) mentionsCluster(body []byte) bool {
	return slices.ContainsFunc(b.clusters, func(name []byte) bool { return bytes.Contains(body, name) })
}

func (b *focusBuilder) mayScan(body []byte) bool {
	b.scanned += len(body)
	return b.scanned <= maxFocusBytes
}

// scanListeners keeps the unchanged sites that are tied to others, or to a changed cluster.
func (b *focusBuilder) scanListeners() bool {
	for res := range b.before.Resources(fsm.TypeListener) {
		if !b.before.IsGenerated(res.GetName()) {
			if !b.keepRawListener(res) {
				return false
			}
			continue
		}
		chains := servingChains(res.GetBody())
		if chain := encoded.Last(res.GetBody(), encoded.ListenerDefaultChain); chain != nil {
			chains = append(chains, chain)
		}
		for _, chain := range chains {
			if !b.scanChain(chain) {
				return false
			}
		}
	}
	return true
}

// keepRawListener keeps all sites that a raw listener leads to.
func (b *focusBuilder) keepRawListener(res *fsmpb.Resource) bool {
	reader := NewReader(b.before, func(bytes int) error {
		b.scanned += bytes
		if b.scanned > maxFocusBytes {
			return errTooLargeToFocus
		}
		return nil
	})
	for _, entrance := range reader.Entrances(reader.Listener(res)) {
		for table := range reader.Tables(entrance) {
			for host := range reader.Hosts(table) {
				b.keepDomains(host)
			}
		}
	}
	return reader.Err() == nil
}

func (b *focusBuilder) scanChain(chain []byte) bool {
	manager := managerOf(b.before, chain)
	name, known := tableOf(manager)
	table := storedBody(b.before, fsm.TypeRoute, name)
	if !known || !b.mayScan(table) || encoded.First(table, encoded.TableVHDS) != nil {
		return false
	}
	usesCluster := b.mentionsCluster(table)
	affectsAll := b.mentionsCluster(chain) || b.mentionsCluster(manager) || usesCluster && b.mentionsCluster(TableSettings(table))

	serverName := onlyServerName(chain)
	isOmissible := table != nil && serverName != "" && !affectsAll && !b.changed[name]
	for body := range encoded.Values(table, encoded.TableHosts) {
		if isMisdirected(body) {
			continue
		}
		host := Host{Body: body, Generated: true}
		site := host.OnlySite()
		isOmissible = isOmissible && site == serverName
		b.hosts = append(b.hosts, siteHost{site, body})
		if site == "" || affectsAll || usesCluster && b.mentionsCluster(body) {
			b.keepDomains(host)
		}
	}
	if !isOmissible {
		b.keepServerNames(chain)
	}
	return true
}

// keepHost keeps the sites of a generated virtual host.
func (b *focusBuilder) keepHost(h Host) {
	if !isMisdirected(h.Body) {
		b.keepDomains(h)
	}
}

func (b *focusBuilder) keepDomains(h Host) {
	for domain := range h.Domains() {
		b.kept[names.Site(string(domain))] = true
	}
}

func (b *focusBuilder) keepServerNames(chain []byte) {
	for name := range encoded.Values(chain, encoded.ChainMatch, encoded.MatchServerNames) {
		b.kept[strings.ToLower(string(name))] = true
	}
}

// onlyServerName returns "" unless a chain has exactly one server name.
func onlyServerName(chain []byte) (name string) {
	for value := range encoded.Values(chain, encoded.ChainMatch, encoded.MatchServerNames) {
		if name != "" || len(value) == 0 {
			return ""
		}
		name = strings.ToLower(string(value))
	}
	return name
}

// managerOf returns the connection manager of a stored chain, or nil if it does not route HTTP.
func managerOf(rev *fsm.Revision, chain []byte) []byte {
	filter := encoded.Last(chain, encoded.ChainFilters)
	if encoded.First(filter, encoded.FilterDiscovery) == nil {
		return managerIn(encoded.Last(filter, encoded.FilterConfig))
	}
	extension := storedBody(rev, fsm.TypeExtension, encoded.Text(filter, encoded.FilterName))
	return managerIn(encoded.Last(extension, encoded.ExtensionConfig))
}

// tableOf returns the name of the generated table that has all routes of a connection manager, or "" for
// a nil manager. It reports false if the routes are anywhere else.
func tableOf(manager []byte) (name string, ok bool) {
	name = string(encoded.First(manager, encoded.ManagerRDS, encoded.RDSName))
	return name, manager == nil || strings.HasPrefix(name, fsm.GeneratedPrefix)
}
