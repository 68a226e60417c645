package proxies

import (
	"context"
	"net"
	"slices"

	"github.com/org/envoy-control-plane/api/internal/agents"
	"github.com/org/envoy-control-plane/api/internal/problem"
	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/agent/agentstatus"
	"github.com/org/envoy-control-plane/internal/envoy/proxyless"
)

func (s *Service) getProxy(c *rest.Call, st *fsm.State) (any, error) {
	row, err := proxyOf(c, st)
	if err != nil {
		if agent, missing := agents.Lookup(c, st); missing == nil {
			return nil, problem.New(wire.CodeProxyNotFound, "proxy %q has an agent, but its Envoy has not connected; see `ecpctl agents get %s`",
				agent.GetId(), wire.ShellWord(agent.GetId()))
		}
		return nil, s.orRefused(c, err)
	}
	reports, _ := s.StreamReports(c.Ctx, row.GetTenant(), row)
	q := agents.BriefQuery(st, row.GetTenant(), row)
	q.Brief = false
	return s.ProxyJSON(c, st, row, reports[row.GetId()], s.deps.Agents.Reports(c.Ctx, q), FleetSuggester(c, st)), nil
}

// orRefused adds to the refusal that there is no such proxy why the nodes refuse one of that name. Only who may know
// all proxies of the tenant learns of it.
func (s *Service) orRefused(c *rest.Call, err error) error {
	if problem.From(err).Code != wire.CodeProxyNotFound || !c.HasRole("") {
		return err
	}
	id := c.Param("proxy")
	reports, _ := s.StreamReports(c.Ctx, c.Param("tenant"), &fsmpb.Proxy{Id: id})
	if r := reports[id].refusal; r.ProxyRefusal != nil {
		return problem.New(wire.CodeProxyNotFound, "proxy %q has never connected: %s", id, r)
	}
	return err
}

// proxyOf returns the row of the proxy that a path names.
func proxyOf(c *rest.Call, st *fsm.State) (*fsmpb.Proxy, error) {
	t, err := rest.TenantOf(c, st)
	if err != nil {
		return nil, err
	}
	row, ok := st.Proxy(t.GetName(), c.Param("proxy"))
	if !ok || !c.HasRole(row.GetFleet()) {
		missing := problem.New(wire.CodeProxyNotFound, "tenant %q has no proxy %q", t.GetName(), c.Param("proxy"))
		return nil, c.NotFound(missing, ok, "proxy "+c.Param("proxy"))
	}
	return row, nil
}

func (s *Service) deleteProxy(c *rest.Call) (*rest.Response, error) {
	if !c.HasRole("") { // then the proxy's fleet decides
		st, err := s.node.ConfirmedState(c.Ctx)
		if err != nil {
			return nil, err
		}
		if _, err := proxyOf(c, st); err != nil {
			return s.node.ReplayOrRefuse(c, nil, err, rest.DeletedBody)
		}
	}
	return s.node.Delete(c, &fsmpb.Command{Op: &fsmpb.Command_DeleteProxy{
		DeleteProxy: &fsmpb.DeleteProxy{Tenant: c.Param("tenant"), Id: c.Param("proxy")},
	}})
}

// Report is what the nodes report about a proxy.
type Report struct {
	streams []*fsmpb.StreamReport
	refusal proxyRefusal // the last one
}

// StreamReports asks all nodes about the streams of some proxies. It returns the reports by proxy
// ID, and the errors of the nodes that did not respond.
func (s *Service) StreamReports(ctx context.Context, tenant string, rows ...*fsmpb.Proxy) (map[string]Report, map[string]error) {
	q := &fsmpb.StreamsQuery{Tenant: tenant}
	for _, row := range rows {
		q.Proxies = append(q.Proxies, row.GetId())
	}
	out := map[string]Report{}
	if q.Proxies == nil {
		return out, nil
	}
	answers, failed := s.node.Gather(ctx, &fsmpb.Query{Query: &fsmpb.Query_Streams{Streams: q}})
	for node, err := range failed {
		s.node.Log.Debug("control plane node did not report its xDS streams", "node", node, "error", err)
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

// ProxyJSON combines a proxy's row with the nodes' reports of its streams.
func (s *Service) ProxyJSON(
	c *rest.Call, st *fsm.State, row *fsmpb.Proxy, told Report, agentReports agentstatus.Reports, meantFleet func(string) string,
) wire.Proxy {
	certificate, live := agentReports.Certificate(row), liveStreams(row.GetStreams(), told.streams)
	out := wire.Proxy{
		ID: row.GetId(), Tenant: row.GetTenant(), Fleet: row.GetFleet(),
		Streams: []wire.Stream{}, DuplicateID: HasDuplicateID(row.GetBuild(), live), Status: statusJSON(row),
		Build: row.GetBuild(), Labels: rest.LabelsJSON(row.GetLabels()), Types: map[string]wire.TypeStatus{},
		FirstSeen: rest.Time(row.GetFirstSeen()), ChangedAt: rest.Time(row.GetChangedAt()),
		CertificateExpiry: rest.Time(certificate.GetNotAfter()), Agent: agents.AgentJSON(c, st, agentstatus.AgentOf(st, row), agentReports),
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
			Version: r.GetVersion(), Detail: r.GetDetail(), At: rest.Time(r.GetAt()),
		}}
	}
	out.Due = dueOf(st, row)
	out.Lost = isLost(st, row)
	out.Restarts = restartsJSON(row)
	out.Restarting = keepsRestarting(st, row)
	out.RestartRole = restartRoleJSON(st, row)
	sync := syncing{revision: out.Due, types: map[string]*fsmpb.TypeReport{}}
	for _, r := range told.streams {
		sync.add(r)
	}
	sync.fill(&out, known == len(live) && known > 0)
	s.blameRejections(c.Ctx, st, row, &out)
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
		Types: []string{}, Since: rest.Time(s.GetSince()), Certificate: s.GetCertificate(),
	}
	for _, t := range r.GetTypes() {
		out.Types = append(out.Types, fsm.ShortType(t.GetTypeUrl()))
	}
	return out
}

// HasDuplicateID reports whether several proxies use the same ID: their streams come from several hosts,
// or an Envoy has more than one aggregated stream. A gRPC application has one for each target.
func HasDuplicateID(build string, streams []*fsmpb.Stream) bool {
	first, aggregated := "", 0
	for _, s := range streams {
		host, _, err := net.SplitHostPort(s.GetPeer())
		if err != nil {
			host = s.GetPeer()
		}
		if s.GetAggregated() && !proxyless.IsGRPC(build) {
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
				Version: t.GetRejectedVersion(), Detail: t.GetRejectedDetail(), At: rest.Time(t.GetRejectedAt()),
			}
		}
		out.Types[fsm.ShortType(url)] = status
	}
}
