package preflight

import (
	"bytes"
	"errors"
	"net/netip"
	"slices"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/envoy/encoded"
	"github.com/org/envoy-control-plane/internal/gateway/generated"
	"github.com/org/envoy-control-plane/internal/probe"
	"github.com/org/envoy-control-plane/internal/revision"
)

// maxReadBytes is the amount of one revision that is decoded to plan a probe. The rules beyond it are
// not probed.
const maxReadBytes = 32 << 20

// hostCost is charged for each domain, however short.
const hostCost = 256

var errTooLarge = errors.New("the revision is too large")

// config reads the sites of one side of a change.
type config struct {
	Fleet

	reader *revision.Reader
	work   int

	hosts  []*host
	bySite map[string][]*host
	// sockets has the listeners' addresses by port.
	sockets map[uint32][]*corev3.SocketAddress
	// changedSecrets have a content that the proxies lack, so a probe would use the wrong one.
	changedSecrets map[string]bool

	// These are filled on demand.
	clusters       map[string]*cluster
	accessFilters  map[*revision.Chain]bool
	proxyAddresses map[netip.Addr]bool
}

// host is one domain of a virtual host on one listener.
type host struct {
	revision.Host

	site     string
	listener *revision.Listener
	table    *revision.Table
	// tableSettings is shared by the hosts of a table.
	tableSettings []byte

	// The remaining fields are nil until the rules are decoded. byID has the first rule with each ID.
	rules []*rule
	byID  map[probe.Rule]*rule
	// headers has the changes to requests that the host and its table make for all rules.
	headers *routev3.Route
	// inMaintenance is set if a maintenance page hides the host's rules.
	inMaintenance bool
}

// newConfig reads the sites in a focus, which may be nil.
func newConfig(f Fleet, focus *revision.Focus) *config {
	c := &config{Fleet: f, bySite: map[string][]*host{}, clusters: map[string]*cluster{}}
	c.accessFilters = map[*revision.Chain]bool{}
	c.sockets = map[uint32][]*corev3.SocketAddress{}
	c.reader = revision.NewReader(f.Revision, c.charge).WithFocus(focus)
	for l := range c.reader.Listeners() {
		// The gRPC clients that use an API listener connect to the backends themselves.
		if l.IsRepetition() || l.Settings.GetApiListener() != nil {
			continue
		}
		c.addSockets(l)
		for _, entrance := range c.reader.Entrances(l) {
			for table := range c.reader.Tables(entrance) {
				c.addHosts(l, table)
			}
		}
	}
	return c
}

func (c *config) charge(bytes int) error {
	c.work += bytes
	if c.work > maxReadBytes {
		return errTooLarge
	}
	return nil
}

func (c *config) addHosts(l *revision.Listener, table *revision.Table) {
	settings := revision.TableSettings(table.Body)
	for source := range c.reader.Hosts(table) {
		if source.Generated && source.IsRepetition() {
			continue
		}
		for domain := range source.Domains() {
			if c.charge(hostCost+(len(source.Body)+len(settings))/revision.ScanRatio) != nil {
				return
			}
			h := &host{Host: source, site: source.Site(string(domain)), listener: l, table: table, tableSettings: settings}
			c.hosts = append(c.hosts, h)
			c.bySite[h.site] = append(c.bySite[h.site], h)
		}
	}
}

func (h *host) port() uint32 {
	return h.listener.Settings.GetAddress().GetSocketAddress().GetPortValue()
}

func (h *host) hasTLS() bool {
	return encoded.Last(h.table.Entrance.Chains[0].Body, encoded.ChainSocket) != nil
}

// versionsOf returns this side's hosts for the site of a host from the other side, with those on the
// same port first.
func (c *config) versionsOf(h *host) []*host {
	var same, other []*host
	for _, candidate := range c.bySite[h.site] {
		if candidate.port() == h.port() {
			same = append(same, candidate)
		} else {
			other = append(other, candidate)
		}
	}
	return append(same, other...)
}

// changedClusters returns the clusters whose settings or endpoints differ, and whether any rule can
// have another backend at all.
func changedClusters(change Change) (clusters map[string]bool, mayMatter bool) {
	clusters = map[string]bool{}
	hostTypes := revision.HostTypes()
	for _, resource := range fsm.Diff(change.Before.Revision, change.After.Revision) {
		if resource.GetTypeUrl() == fsm.TypeCluster {
			clusters[resource.GetName()] = true
		} else if slices.Contains(hostTypes, resource.GetTypeUrl()) {
			mayMatter = true
		}
	}

	services := map[string]bool{}
	for _, service := range change.Services {
		if !bytes.Equal(change.Before.endpoints(service), change.After.endpoints(service)) {
			services[service] = true
		}
	}
	isChanged := func(ref *fsmpb.Reference) bool {
		return ref.GetKind() == fsmpb.Reference_ENDPOINTS && services[ref.GetName()]
	}
	if len(services) > 0 {
		for res := range change.After.Revision.Resources(fsm.TypeCluster) {
			if slices.ContainsFunc(res.GetReferences(), isChanged) {
				clusters[res.GetName()] = true
			}
		}
	}
	return clusters, mayMatter || len(clusters) > 0
}

// changedSecrets returns the written secrets whose content differs.
func changedSecrets(change Change) map[string]bool {
	changed := map[string]bool{}
	for _, name := range change.Secrets {
		old, _ := change.Before.State.Secret(change.Before.Tenant, name)
		now, _ := change.After.State.Secret(change.After.Tenant, name)
		changed[name] = old.GetVersion() != now.GetVersion()
	}
	return changed
}

// endpoints returns the encoded ClusterLoadAssignment of a service, or nil.
func (f Fleet) endpoints(service string) []byte {
	stored, _ := f.State.Endpoints(f.Tenant, service)
	body, _ := fsm.ServedEndpoints(stored)
	return body
}

// touchedHosts returns the hosts whose rules may have other backends. New sites come last, because
// they have nothing to lose if the limit leaves them out.
func touchedHosts(before, after *config, changedClusters map[string]bool) []*host {
	isChanged := func(cluster []byte) bool { return changedClusters[string(cluster)] }
	var existing, added []*host
	for _, h := range after.hosts {
		old := before.bySite[h.site]
		isSame := func(other *host) bool { return other.port() == h.port() && bytes.Equal(other.Body, h.Body) }
		// Only decoding shows which cluster a host's authorization server is.
		mayCallChanged := len(changedClusters) > 0 && h.Generated && bytes.Contains(h.Body, []byte(generated.ExtAuthFilter))
		switch {
		case len(old) == 0:
			added = append(added, h)
		case !slices.ContainsFunc(old, isSame), slices.ContainsFunc(h.Clusters(), isChanged), mayCallChanged:
			existing = append(existing, h)
		}
	}
	return append(existing, added...)
}
