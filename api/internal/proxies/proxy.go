package api

import (
	"bytes"
	"context"
	"net"
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/agent/agentstatus"
)

func listProxies(s *Server, c *call, st *fsm.State) (any, error) {
	t, err := tenantOf(c, st)
	if err != nil {
		return nil, err
	}
	status, fleet := c.query.Get("status"), c.query.Get("fleet")
	found := proxySearch(c.query.Get("search"))
	switch status {
	case "", wire.StatusConnected, wire.StatusDisconnected, wire.SyncRejected:
	default:
		return nil, refuseParameter("status", "must be %s, %s or %s", wire.StatusConnected, wire.StatusDisconnected, wire.SyncRejected)
	}
	p, err := c.page("proxies")
	if err != nil {
		return nil, err
	}
	keep := func(row *fsmpb.Proxy) bool {
		return c.has(row.GetFleet()) && (fleet == "" || row.GetFleet() == fleet) && hasStatus(row, status) && found(row)
	}
	candidates := st.Proxies(t.GetName(), p.after)
	if fleet != "" {
		candidates = st.ProxiesOfAfter(t.GetName(), fleet, p.after)
	}
	rows, next := take(p, candidates, (*fsmpb.Proxy).GetId, keep)
	reports, failed := s.reports(c.ctx, t.GetName(), rows...)
	agents := s.agentReports(c.ctx, agentsQuery(st, t.GetName(), rows...))
	p.missing = missing(failed, agents.Missing...)
	meant := c.meantFleet(st)
	return encode(p, rows, next, (*fsmpb.Proxy).GetId, func(row *fsmpb.Proxy) (wire.Proxy, error) {
		return s.proxyJSON(c, st, row, reports[row.GetId()], agents, meant), nil
	})
}

func hasStatus(row *fsmpb.Proxy, status string) bool {
	if status == wire.SyncRejected {
		return len(row.GetStreams()) > 0 && len(row.GetRejections()) > 0
	}
	return status == "" || statusJSON(row) == status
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

func getProxy(s *Server, c *call, st *fsm.State) (any, error) {
	row, err := proxyOf(c, st)
	if err != nil {
		if agent, missing := agentOf(c, st); missing == nil {
			return nil, refuse(wire.CodeProxyNotFound, "proxy %q has an agent, but its Envoy has not connected; see `ecpctl agents get %s`",
				agent.GetId(), wire.ShellWord(agent.GetId()))
		}
		return nil, s.orRefused(c, err)
	}
	reports, _ := s.reports(c.ctx, row.GetTenant(), row)
	q := agentsQuery(st, row.GetTenant(), row)
	q.Brief = false
	return s.proxyJSON(c, st, row, reports[row.GetId()], s.agentReports(c.ctx, q), c.meantFleet(st)), nil
}

// orRefused adds to the refusal that there is no such proxy why the nodes refuse one of that name. Only who may know
// all proxies of the tenant learns of it.
func (s *Server) orRefused(c *call, err error) error {
	if problemOf(err).Code != wire.CodeProxyNotFound || !c.has("") {
		return err
	}
	id := c.param("proxy")
	reports, _ := s.reports(c.ctx, c.param("tenant"), &fsmpb.Proxy{Id: id})
	if r := reports[id].refusal; r.ProxyRefusal != nil {
		return refuse(wire.CodeProxyNotFound, "proxy %q has never connected: %s", id, r)
	}
	return err
}

// proxyOf returns the row of the proxy that a path names.
func proxyOf(c *call, st *fsm.State) (*fsmpb.Proxy, error) {
	t, err := tenantOf(c, st)
	if err != nil {
		return nil, err
	}
	row, ok := st.Proxy(t.GetName(), c.param("proxy"))
	if !ok || !c.has(row.GetFleet()) {
		return nil, refuse(wire.CodeProxyNotFound, "tenant %q has no proxy %q", t.GetName(), c.param("proxy"))
	}
	return row, nil
}

func (s *Server) deleteProxy(c *call) (*answer, error) {
	if !c.has("") { // then the proxy's fleet decides
		st, err := s.confirmed(c.ctx)
		if err != nil {
			return nil, err
		}
		if _, err := proxyOf(c, st); err != nil {
			return nil, err
		}
	}
	return s.delete(c, &fsmpb.Command{Op: &fsmpb.Command_DeleteProxy{
		DeleteProxy: &fsmpb.DeleteProxy{Tenant: c.param("tenant"), Id: c.param("proxy")},
	}})
}

// proxyReport is what the nodes say about a proxy.
type proxyReport struct {
	streams []*fsmpb.StreamReport
	refusal proxyRefusal // the last one
}

// reports asks all nodes about proxies. The streams of a node that does not answer have no details.
func (s *Server) reports(ctx context.Context, tenant string, rows ...*fsmpb.Proxy) (map[string]proxyReport, map[string]error) {
	q := &fsmpb.StreamsQuery{Tenant: tenant}
	for _, row := range rows {
		q.Proxies = append(q.Proxies, row.GetId())
	}
	out := map[string]proxyReport{}
	if q.Proxies == nil {
		return out, nil
	}
	answers, failed := s.gather(ctx, &fsmpb.Query{Query: &fsmpb.Query_Streams{Streams: q}})
	for node, err := range failed {
		s.log.Debug("control plane node did not report its xDS streams", "node", node, "error", err)
	}
	for _, a := range answers {
		for _, r := range a.GetStreams().GetStreams() {
			of := out[r.GetProxy()]
			of.streams = append(of.streams, r)
			out[r.GetProxy()] = of
		}
		for _, r := range a.GetStreams().GetRefusals() {
			if of := out[r.GetProxy()]; r.GetAt() > of.refusal.GetAt() {
				of.refusal = proxyRefusal{r, a.GetNode()}
				out[r.GetProxy()] = of
			}
		}
	}
	return out, failed
}

func statusJSON(row *fsmpb.Proxy) string {
	if len(row.GetStreams()) > 0 {
		return wire.StatusConnected
	}
	return wire.StatusDisconnected
}

// proxyJSON combines a proxy's row with the nodes' reports of its streams.
func (s *Server) proxyJSON(
	c *call, st *fsm.State, row *fsmpb.Proxy, told proxyReport, agents agentstatus.Reports, meantFleet func(string) string,
) wire.Proxy {
	certificate, live := agents.Certificate(row), liveStreams(row.GetStreams(), told.streams)
	out := wire.Proxy{
		ID: row.GetId(), Tenant: row.GetTenant(), Fleet: row.GetFleet(),
		Streams: []wire.Stream{}, DuplicateID: severalEnvoys(live), Status: statusJSON(row),
		Build: row.GetBuild(), Labels: labelsJSON(row.GetLabels()), Types: map[string]wire.TypeStatus{},
		FirstSeen: instantJSON(row.GetFirstSeen()), ChangedAt: instantJSON(row.GetChangedAt()),
		CertificateExpiry: instantJSON(certificate.GetNotAfter()), Agent: c.agentJSON(st, agentFor(st, row), agents),
	}
	if l := row.GetLocality(); l.GetRegion()+l.GetZone()+l.GetSubZone() != "" {
		out.Locality = &wire.Locality{Region: l.GetRegion(), Zone: l.GetZone(), SubZone: l.GetSubZone()}
	}
	known := 0
	for _, stream := range row.GetStreams() {
		report := reportOf(told.streams, stream)
		if report != nil {
			known++
		}
		out.Streams = append(out.Streams, streamJSON(stream, report))
	}
	for _, r := range row.GetRejections() {
		out.Types[fsm.ShortType(r.GetTypeUrl())] = wire.TypeStatus{Rejected: &wire.Rejected{
			Version: r.GetVersion(), Detail: r.GetDetail(), At: instantJSON(r.GetAt()),
		}}
	}
	out.Due = dueOf(st, row)
	sync := syncing{revision: out.Due, types: map[string]*fsmpb.TypeReport{}}
	for _, r := range told.streams {
		sync.add(r)
	}
	sync.fill(&out, known == len(live) && known > 0)
	s.blameRejections(c.ctx, st, row, &out)
	out.Problem = troubleOf(st, row, &out, told, certificate, meantFleet)
	return out
}

// dueOf returns the revision that a proxy should have now. Delivery decides it for the nodes and the leader
// too, so that they never differ.
func dueOf(st *fsm.State, row *fsmpb.Proxy) uint64 {
	place := fsm.Place(row.GetTenant(), row.GetFleet(), row.GetId())
	return st.Delivery(row.GetTenant(), row.GetFleet()).RevisionFor(row.GetId(), place, row)
}

// liveStreams omits the unreported streams of a proxy that has since opened an aggregated one: a
// node that is cut off cannot record that its streams have ended.
func liveStreams(all []*fsmpb.Stream, reports []*fsmpb.StreamReport) []*fsmpb.Stream {
	var reconnected int64
	for _, s := range all {
		if s.GetAggregated() && reportOf(reports, s) != nil {
			reconnected = max(reconnected, s.GetSince())
		}
	}
	return slices.DeleteFunc(slices.Clone(all), func(s *fsmpb.Stream) bool {
		return s.GetSince() < reconnected && reportOf(reports, s) == nil
	})
}

// reportOf finds a stream's report.
func reportOf(reports []*fsmpb.StreamReport, s *fsmpb.Stream) *fsmpb.StreamReport {
	for _, r := range reports {
		if r.GetNodeStart() == s.GetNodeStart() && r.GetNumber() == s.GetNumber() && r.GetPeer() == s.GetPeer() {
			return r
		}
	}
	return nil
}

func streamJSON(s *fsmpb.Stream, r *fsmpb.StreamReport) wire.Stream {
	out := wire.Stream{
		Node: s.GetNode(), Peer: s.GetPeer(), Protocol: s.GetProtocol(),
		Types: []string{}, Since: instantJSON(s.GetSince()), Certificate: s.GetCertificate(),
	}
	for _, t := range r.GetTypes() {
		out.Types = append(out.Types, fsm.ShortType(t.GetTypeUrl()))
	}
	return out
}

// severalEnvoys reports whether several Envoys use the same id: their streams come from several hosts, or
// more than one has all types. One Envoy may have several other streams.
func severalEnvoys(streams []*fsmpb.Stream) bool {
	first, aggregated := "", 0
	for _, s := range streams {
		host, _, err := net.SplitHostPort(s.GetPeer())
		if err != nil {
			host = s.GetPeer()
		}
		if s.GetAggregated() {
			aggregated++
		}
		if first != "" && host != first || aggregated > 1 {
			return true
		}
		first = host
	}
	return false
}

// syncing sums up a proxy's streams.
type syncing struct {
	revision uint64 // that the proxy should have
	reached  uint64 // by all streams
	streams  int
	sync     fsmpb.ProxySync_State // of the worst stream
	waiting  string
	types    map[string]*fsmpb.TypeReport
}

func (s *syncing) add(r *fsmpb.StreamReport) {
	if s.streams == 0 || r.GetRevision() < s.reached {
		s.reached = r.GetRevision()
	}
	s.sync = max(s.sync, r.GetSync())
	if s.waiting == "" {
		s.waiting = r.GetWaitingFor()
	}
	s.streams++
	for _, t := range r.GetTypes() {
		if old := s.types[t.GetTypeUrl()]; old == nil || matters(t, old) {
			s.types[t.GetTypeUrl()] = t
		}
	}
}

// matters reports whether t, not old, is shown for a type: a rejection first, or else
// what was sent last.
func matters(t, old *fsmpb.TypeReport) bool {
	if rejected := t.GetRejectedVersion() != ""; rejected != (old.GetRejectedVersion() != "") {
		return rejected
	}
	return t.GetSentAt() > old.GetSentAt()
}

// fill adds the sum to a proxy. complete: the nodes have reported every stream.
func (s *syncing) fill(out *wire.Proxy, complete bool) {
	out.Sync = wire.SyncPending
	switch {
	case s.sync == fsmpb.ProxySync_REJECTED || s.streams == 0 && len(out.Types) > 0:
		out.Sync = wire.SyncRejected
	case complete && s.sync == fsmpb.ProxySync_SYNCED && s.reached >= s.revision:
		out.Sync = wire.SyncSynced
	}
	if complete {
		out.Revision = s.reached
	}
	if out.Sync == wire.SyncPending {
		out.WaitingFor = s.waiting
	}
	for url, t := range s.types {
		status := wire.TypeStatus{Sent: t.GetSent(), Acked: t.GetAcked()}
		if t.GetRejectedVersion() != "" {
			status.Rejected = &wire.Rejected{
				Version: t.GetRejectedVersion(), Detail: t.GetRejectedDetail(), At: instantJSON(t.GetRejectedAt()),
			}
		}
		out.Types[fsm.ShortType(url)] = status
	}
}

func hasConnectedProxy(st *fsm.State, f *fsmpb.Fleet) bool {
	for p := range st.ProxiesOf(f.GetTenant(), f.GetName()) {
		if len(p.GetStreams()) > 0 {
			return true
		}
	}
	return false
}
