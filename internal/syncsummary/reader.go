package syncsummary

import (
	"iter"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// Reader combines the nodes' reports of one fleet with the fleet's records. Add all reports, call
// Take once for each record, and then check Consistent. The zero value has no reports.
type Reader struct {
	// listed has the proxies that any node has listed, until their records take them.
	listed    map[string]Sync
	summaries []*summary
	newest    uint64
}

// summary is a report that omits proxies.
type summary struct {
	node string
	// listed has the proxies that the report names, including those that have left.
	listed  map[string]bool
	omitted *fsmpb.OmittedProxies
	// count and checksum cover the records that Take has assumed to be the omitted proxies.
	count    uint32
	checksum uint64
}

// Add adds a node's report, which may be full or summarized.
func (r *Reader) Add(node string, report *fsmpb.FleetAnswer) {
	if r.listed == nil {
		r.listed = make(map[string]Sync, len(report.GetProxies()))
	}
	for _, p := range report.GetProxies() {
		r.newest = max(r.newest, p.GetRevision())
		sync := SyncOf(p)
		if other, ok := r.listed[sync.Proxy]; ok {
			sync = merge(other, sync)
		}
		r.listed[sync.Proxy] = sync
	}
	if report.GetOmitted() == nil {
		return
	}
	s := &summary{node: node, omitted: report.GetOmitted(), listed: make(map[string]bool, len(report.GetProxies()))}
	for _, p := range report.GetProxies() {
		s.listed[p.GetProxy()] = true
	}
	for _, id := range s.omitted.GetDeparted() {
		s.listed[id] = true
	}
	r.summaries = append(r.summaries, s)
	r.newest = max(r.newest, s.omitted.GetRevision())
}

// Newest returns the newest revision that any node has reported for a proxy.
func (r *Reader) Newest() uint64 { return r.newest }

// Take returns the worst stream of a recorded proxy, and whether any node has reported the proxy.
func (r *Reader) Take(row *fsmpb.Proxy) (sync Sync, reported bool) {
	id := row.GetId()
	sync, reported = r.listed[id]
	if reported {
		delete(r.listed, id)
	}
	for _, s := range r.summaries {
		isOnNode := func(stream *fsmpb.Stream) bool { return stream.GetNode() == s.node }
		if !slices.ContainsFunc(row.GetStreams(), isOnNode) || s.listed[id] {
			continue
		}
		s.count++
		s.checksum += xxhash.Sum64String(id)
		usual := Sync{Proxy: id, State: fsmpb.ProxySync_SYNCED, Revision: s.omitted.GetRevision()}
		if reported {
			sync = merge(sync, usual)
		} else {
			sync = usual
		}
		reported = true
	}
	return sync, reported
}

// Unrecorded yields the listed proxies that no record has taken.
func (r *Reader) Unrecorded() iter.Seq[Sync] {
	return func(yield func(Sync) bool) {
		for _, sync := range r.listed {
			if !yield(sync) {
				return
			}
		}
	}
}

// Consistent reports whether the records have named exactly the proxies that the nodes omitted. If
// not, the results of Take are wrong, and the caller must ask for full reports.
func (r *Reader) Consistent() bool {
	for _, s := range r.summaries {
		if s.count != s.omitted.GetCount() || s.checksum != s.omitted.GetChecksum() {
			return false
		}
	}
	return true
}
