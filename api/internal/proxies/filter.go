package proxies

import (
	"bytes"
	"slices"
	"strconv"
	"strings"

	"github.com/org/envoy-control-plane/api/internal/problem"
	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// attribute returns a value by which proxies are filtered and grouped, or "" if a proxy has none.
// Both use the same function, so a group's count equals the length of its list.
type attribute func(member) string

// attributeNamed returns the attribute with a name, or nil.
func attributeNamed(name string) attribute {
	switch name {
	case "fleet":
		return func(m member) string { return m.row.GetFleet() }
	case "region":
		return func(m member) string { return m.row.GetLocality().GetRegion() }
	case "zone":
		return func(m member) string { return m.row.GetLocality().GetZone() }
	case "build":
		return func(m member) string { return m.row.GetBuild() }
	case "node":
		return newestNode
	case "revision":
		return revisionOf
	}
	if label, ok := strings.CutPrefix(name, "label:"); ok && label != "" {
		return func(m member) string { return m.row.GetLabels()[label] }
	}
	return nil
}

// newestNode returns the node of a proxy's newest stream. An older one may belong to a lost node.
func newestNode(m member) string {
	var newest *fsmpb.Stream
	for _, s := range m.row.GetStreams() {
		if newest == nil || s.GetSince() > newest.GetSince() {
			newest = s
		}
	}
	return newest.GetNode()
}

func revisionOf(m member) string {
	if m.revision == 0 {
		return ""
	}
	return strconv.FormatUint(m.revision, 10)
}

// filter selects the proxies of a list or of its groups.
type filter struct {
	// fleet is "" for all fleets.
	fleet      string
	conditions []func(member) bool
	// needsCensus means that a condition depends on what the nodes report.
	needsCensus bool
}

// filterParameters are the query parameters that parseFilter reads.
func filterParameters() []string {
	return []string{"fleet", "status", "search", "region", "zone", "build", "node", "revision", "label"}
}

// parseFilter reads a request's filter, which selects only proxies that the caller may see.
func parseFilter(c *rest.Call) (*filter, error) {
	f := &filter{fleet: c.Query.Get("fleet")}
	if f.fleet != "" {
		f.requireValue("fleet", f.fleet)
	}
	if err := f.requireStatus(c.Query.Get("status")); err != nil {
		return nil, err
	}
	for _, name := range []string{"region", "zone", "build", "node"} {
		if c.Query.Has(name) {
			f.requireValue(name, c.Query.Get(name))
		}
	}
	if c.Query.Has("revision") {
		if err := f.requireRevision(c); err != nil {
			return nil, err
		}
	}
	if len(c.Query["label"]) > wire.MaxLabelFilters {
		return nil, problem.InvalidParameter("label", "must be given at most %d times", wire.MaxLabelFilters)
	}
	for _, pair := range c.Query["label"] {
		name, value, found := strings.Cut(pair, "=")
		if !found || name == "" {
			return nil, problem.InvalidParameter("label", "must be NAME=VALUE, or NAME= for the proxies without that label")
		}
		f.requireValue("label:"+name, value)
	}
	found := proxySearch(c.Query.Get("search"))
	f.require(func(m member) bool { return c.HasRole(m.row.GetFleet()) && found(m.row) })
	return f, nil
}

func (f *filter) require(condition func(member) bool) {
	f.conditions = append(f.conditions, condition)
}

func (f *filter) requireValue(name, value string) {
	valueOf := attributeNamed(name)
	f.require(func(m member) bool { return valueOf(m) == value })
}

func (f *filter) requireRevision(c *rest.Call) error {
	var revision uint64
	if c.Query.Get("revision") != "" {
		var err error
		if revision, err = c.QueryUint("revision"); err != nil {
			return err
		}
	}
	f.needsCensus = true
	f.require(func(m member) bool { return m.revision == revision })
	return nil
}

func (f *filter) requireStatus(status string) error {
	switch status {
	case "":
	case wire.StatusConnected:
		f.require(func(m member) bool { return m.state() != wire.StatusDisconnected })
	case wire.StatusDisconnected, wire.SyncRejected, wire.SyncSynced, wire.SyncPending:
		f.needsCensus = status == wire.SyncSynced || status == wire.SyncPending
		f.require(func(m member) bool { return m.state() == status })
	default:
		return problem.InvalidParameter("status", "must be %s, %s, %s, %s or %s",
			wire.StatusConnected, wire.StatusDisconnected, wire.SyncSynced, wire.SyncPending, wire.SyncRejected)
	}
	return nil
}

// selects reports whether a proxy meets all conditions.
func (f *filter) selects(m member) bool {
	for _, condition := range f.conditions {
		if !condition(m) {
			return false
		}
	}
	return true
}

// proxySearch returns a filter for the proxies whose description contains every word of a query, in any
// case. It reuses one buffer, because it may visit every proxy of a tenant.
func proxySearch(query string) func(*fsmpb.Proxy) bool {
	words := bytes.Fields(bytes.ToLower([]byte(query)))
	var text []byte
	addLine := func(parts ...string) {
		for _, part := range parts {
			text = append(text, strings.ToLower(part)...)
		}
		text = append(text, '\n')
	}
	return func(row *fsmpb.Proxy) bool {
		if len(words) == 0 {
			return true
		}
		text = text[:0]
		addLine(row.GetId())
		addLine(row.GetBuild())
		addLine(row.GetLocality().GetRegion())
		addLine(row.GetLocality().GetZone())
		for _, s := range row.GetStreams() {
			addLine(s.GetPeer())
		}
		for name, value := range row.GetLabels() {
			addLine(name, "=", value)
		}
		return !slices.ContainsFunc(words, func(word []byte) bool { return !bytes.Contains(text, word) })
	}
}
