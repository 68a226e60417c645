package xds

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	typev3 "github.com/envoyproxy/go-control-plane/envoy/type/v3"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/structpb"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/test/testkit"
	"github.com/org/envoy-control-plane/xds/content"
	"github.com/org/envoy-control-plane/xds/session"
)

func (f *fixture) streamsOf(id string) int { return len(f.proxy(id).GetStreams()) }

func (f *fixture) set(change func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	change()
}

func TestProxiesRegisterByConnecting(t *testing.T) {
	simulated(t, func(t *testing.T) {
		f := newFixture(t)
		n := node("p1", "web", "")
		n.UserAgentName = "envoy"
		n.UserAgentVersionType = &corev3.Node_UserAgentBuildVersion{UserAgentBuildVersion: &corev3.BuildVersion{
			Version: &typev3.SemanticVersion{MajorNumber: 1, MinorNumber: 40, Patch: 2},
		}}
		n.Locality = &corev3.Locality{Region: "eu", Zone: "eu-1", SubZone: "a"}
		n.Metadata = &structpb.Struct{Fields: map[string]*structpb.Value{
			"labels": structpb.NewStructValue(&structpb.Struct{Fields: map[string]*structpb.Value{"canary": structpb.NewStringValue("yes")}}),
		}}
		c := f.connectAs(adsDelta, n)
		c.subscribe(fsm.TypeCluster)
		testkit.Until(t, "registered", func() bool { return f.streamsOf("p1") == 1 })
		p := f.proxy("p1")
		if p.Fleet != "web" || p.Build != "envoy/1.40.2" || p.Locality.GetZone() != "eu-1" || p.Labels["canary"] != "yes" {
			t.Fatalf("proxy %v", p)
		}
		if s := p.Streams[0]; s.Node != "node-1" || s.NodeStart != nodeStart || s.Number == 0 || s.Protocol != "delta" || s.Peer == "" {
			t.Fatalf("stream %v", s)
		}
		d := f.connect(adsState)
		d.subscribe(fsm.TypeCluster)
		testkit.Until(t, "second stream", func() bool { return f.streamsOf("p1") == 2 })
		c.close()
		testkit.Until(t, "first stream gone", func() bool { return f.streamsOf("p1") == 1 })
		check(t, d.stream.CloseSend())
		wantCleanEnd(t, d.end())
		testkit.Until(t, "disconnected", func() bool { return f.streamsOf("p1") == 0 })
	})
}

// wantCleanEnd checks that a stream ended without an error.
func wantCleanEnd(t *testing.T, err error) {
	t.Helper()
	if err.Error() != "EOF" {
		t.Fatalf("stream ended with %v", err)
	}
}

// The state keeps the first names of a rejected response.
func TestStoredRejectionsAreBounded(t *testing.T) {
	simulated(t, func(t *testing.T) {
		f := newFixture(t)
		var all []*fsmpb.Resource
		for i := range maxRejectedNames + 10 {
			all = append(all, cluster(t, fmt.Sprintf("c%03d", i), 1))
		}
		f.replace(all...)
		c := f.connect(adsDelta)
		c.subscribe(fsm.TypeCluster)
		c.nack(c.next(), "no")
		testkit.Until(t, "the rejection", func() bool { return len(f.proxy("p1").GetRejections()) == 1 })
		if n := len(f.proxy("p1").Rejections[0].Resources); n != maxRejectedNames {
			t.Errorf("%d names are stored", n)
		}
	})
}

// Reports wait while the cluster accepts no commands. A batch that may have been applied is not
// applied twice.
func TestReportsSurviveAnOutage(t *testing.T) {
	simulated(t, func(t *testing.T) {
		f := newFixture(t)
		f.set(func() { f.down = true })
		c := f.connect(adsDelta)
		c.subscribe(fsm.TypeCluster)
		f.replace(cluster(t, "a", 1))
		r := c.want("cluster a") // xDS still works
		c.nack(r, "no")
		time.Sleep(50 * time.Millisecond)
		if p := f.proxy("p1"); p != nil {
			t.Fatalf("registered without a leader: %v", p)
		}
		f.set(func() { f.down, f.unknown = false, 3 })
		testkit.Until(t, "registered and rejected", func() bool {
			return f.streamsOf("p1") == 1 && len(f.proxy("p1").Rejections) == 1
		})
		testkit.Until(t, "settled", func() bool { return f.server.reporter.idle() })
		connects := 0
		for e := range f.current().Events(0) {
			if e.GetProxyConnected() != nil {
				connects++
			}
		}
		if connects != 1 {
			t.Fatalf("%d connects, want 1", connects)
		}
	})
}

func TestRestartDropsOldStreams(t *testing.T) {
	simulated(t, func(t *testing.T) {
		f := newFixture(t)
		check := func(node string, start int64, batch uint64) {
			f.do(&fsmpb.Command{Op: &fsmpb.Command_ReportProxies{ReportProxies: &fsmpb.ReportProxies{
				Node: node, NodeStart: start, Batch: batch, Reports: []*fsmpb.ProxyReport{{
					Tenant: "default", Id: "old", Stream: 7,
					Report: &fsmpb.ProxyReport_Connected_{Connected: &fsmpb.ProxyReport_Connected{Fleet: "web"}},
				}},
			}}})
		}
		testkit.Until(t, "the first drop", func() bool { f.mu.Lock(); defer f.mu.Unlock(); return f.proposals > 0 })
		check("node-1", nodeStart-1, 1)
		check("node-2", nodeStart-1, 1)
		if f.streamsOf("old") != 2 {
			t.Fatal("no streams to drop")
		}
		next := New(Config{NodeID: "node-1", NodeStart: nodeStart}, Deps{Cluster: f})
		ctx, cancel := context.WithCancel(context.Background())
		done := make(chan error, 1)
		go func() { done <- next.Run(ctx) }()
		testkit.Until(t, "dropped", func() bool { return f.streamsOf("old") == 1 })
		cancel()
		if err := <-done; err != nil {
			t.Fatal(err)
		}
	})
}

// A node that last ran with its clock ahead must still be able to report its proxies.
func TestRestartWithAnEarlierClock(t *testing.T) {
	simulated(t, func(t *testing.T) {
		f := newFixture(t)
		future := nodeStart + int64(2*time.Hour)
		f.do(&fsmpb.Command{Op: &fsmpb.Command_ReportProxies{ReportProxies: &fsmpb.ReportProxies{
			Node: "node-2", NodeStart: future, Batch: 1, Reports: []*fsmpb.ProxyReport{{
				Tenant: "default", Id: "old", Stream: 7,
				Report: &fsmpb.ProxyReport_Connected_{Connected: &fsmpb.ProxyReport_Connected{Fleet: "web"}},
			}},
		}}})
		f.conn = f.dial(f.startSecondNode())
		f.connect(adsDelta).subscribe(fsm.TypeCluster)
		testkit.Until(t, "the new stream replaces the old one", func() bool {
			return f.streamsOf("p1") == 1 && f.streamsOf("old") == 0
		})
	})
}

// If the cluster has declared a running node dead, the node registers its streams again.
func TestLostStreamsAreRegisteredAgain(t *testing.T) {
	simulated(t, func(t *testing.T) {
		f := newFixture(t)
		c := f.connect(adsDelta)
		c.subscribe(fsm.TypeCluster)
		testkit.Until(t, "registered", func() bool { return f.streamsOf("p1") == 1 })
		f.do(&fsmpb.Command{Op: &fsmpb.Command_DropNode{DropNode: &fsmpb.DropNode{Node: "node-1", ThroughStart: nodeStart}}})
		testkit.Until(t, "registered again", func() bool { return f.streamsOf("p1") == 1 })

		// This also works if the node learns about it from a snapshot.
		f.set(func() { f.apply = false })
		f.do(&fsmpb.Command{Op: &fsmpb.Command_DropNode{DropNode: &fsmpb.DropNode{Node: "node-1", ThroughStart: nodeStart}}})
		if f.streamsOf("p1") != 0 {
			t.Fatal("not dropped")
		}
		f.set(func() { f.apply = true })
		f.server.Applied(f.current(), nil)
		testkit.Until(t, "registered again", func() bool { return f.streamsOf("p1") == 1 })
	})
}

// idleReporter returns a reporter that does not run.
func idleReporter() *reporter {
	return newReporter(Config{NodeID: "n"}.withDefaults(), Deps{Cluster: refuser{}}, newMetrics(nil))
}

func rejectionOf(url, detail string) *fsmpb.ProxyReport_Rejected {
	return &fsmpb.ProxyReport_Rejected{TypeUrl: url, Detail: detail}
}

type refuser struct{}

func (refuser) Propose(context.Context, *fsmpb.Command) (*fsmpb.Result, error) {
	return nil, fsm.Refusal(fsm.CodeNoLeader, "never")
}

var streamNumbers atomic.Uint64

func bareStream(r *reporter, id string) *stream {
	s := &Server{reporter: r}
	st := &stream{server: s, id: Identity{"default", "web", id}, about: &fsmpb.ProxyReport_Connected{}}
	st.session.Number = streamNumbers.Add(1)
	return st
}

// Without a quorum, proxies reconnect repeatedly, and most of their reports are collapsed.
func TestCollapsedConnectionsPassOnTheirTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := idleReporter()
		known := &fsmpb.ProxyReport{
			Tenant: "default", Id: "moved", Report: &fsmpb.ProxyReport_Connected_{Connected: &fsmpb.ProxyReport_Connected{}},
		}
		state, _, _ := fsm.New().Apply(1, &fsmpb.Entry{Commands: []*fsmpb.Command{{Op: &fsmpb.Command_ReportProxies{
			ReportProxies: &fsmpb.ReportProxies{Node: "lost", Reports: []*fsmpb.ProxyReport{known}},
		}}}})
		r.state.Store(state)
		for i := range collapseAbove + 1 {
			r.connected(bareStream(r, fmt.Sprint("other-", i)))
		}
		first := time.Now().UnixNano()
		for range 3 {
			for _, id := range []string{"moved", "unknown"} {
				st := bareStream(r, id)
				r.connected(st)
				r.disconnected(st, "gone", false)
			}
			time.Sleep(time.Minute)
		}
		if len(r.collapsedSince) != 1 {
			t.Errorf("times are kept for %v, want only the recorded proxy", r.collapsedSince)
		}
		r.connected(bareStream(r, "moved"))
		var times []int64
		for batch := r.takeBatch(); batch != nil; batch = r.takeBatch() {
			for _, p := range batch {
				if p.Id == "moved" {
					times = append(times, p.QueuedAt)
				}
			}
		}
		if !slices.Equal(times, []int64{first}) || len(r.collapsedSince) > 0 {
			t.Errorf("the reports have the times %v, want %d; %v remain", times, first, r.collapsedSince)
		}
	})
}

func TestBacklogOfReportsIsBounded(t *testing.T) {
	r := idleReporter()
	k := &content.Kind{URL: fsm.TypeCluster}
	keep := bareStream(r, "keeper")
	r.connected(keep)
	for range 20_000 {
		st := bareStream(r, "flapper")
		r.connected(st)
		r.recovered(st, k, 1)
		r.recovered(keep, k, 2)
		r.disconnected(st, "gone", false)
	}
	live := 0
	for _, e := range r.queue {
		if !e.dropped {
			live++
		}
	}
	if live > 2*collapseAbove || len(r.queue) > 4*collapseAbove {
		t.Fatalf("%d reports (%d entries) wait for 1 live stream", live, len(r.queue))
	}
	// Each stream has its reports in order, and none is lost.
	var all []*fsmpb.ProxyReport
	for batch := r.takeBatch(); batch != nil; batch = r.takeBatch() {
		if len(batch) > maxBatchReports {
			t.Fatalf("batch of %d", len(batch))
		}
		all = append(all, batch...)
	}
	open := map[uint64]bool{}
	for _, p := range all {
		switch {
		case p.GetConnected() != nil:
			open[p.Stream] = true
		case !open[p.Stream]:
			t.Fatalf("report of a stream that is not open: %v", p)
		case p.GetDisconnected() != nil:
			delete(open, p.Stream)
		}
	}
	if len(open) != 1 || !open[keep.session.Number] {
		t.Fatalf("open after all: %v", open)
	}
	if last := all[len(all)-1]; !slices.ContainsFunc(all, func(p *fsmpb.ProxyReport) bool {
		return p.Stream == keep.session.Number && p.GetRecovered().GetRevision() == 2
	}) {
		t.Fatalf("the keeper's recovery is lost; last %v", last)
	}
}

func TestBatchesAreBoundedInBytes(t *testing.T) {
	r := idleReporter()
	text := string(make([]byte, session.MaxRejectText))
	for i := range 200 {
		st := bareStream(r, fmt.Sprintf("p%d", i))
		r.rejected(st, rejectionOf(fsm.TypeCluster, text))
	}
	total := 0
	for batch := r.takeBatch(); batch != nil; batch = r.takeBatch() {
		size := proto.Size(r.newCommand(batch, nil))
		if size > maxBatchBytes+maxBatchBytes/10 {
			t.Fatalf("batch of %d bytes", size)
		}
		total += len(batch)
	}
	if total != 200 {
		t.Fatalf("%d reports, want 200", total)
	}
}

func longGrace(c *Config) { c.ProxyGrace = time.Hour }

// history lists the events of proxies in the default tenant.
func (f *fixture) history() []string {
	var out []string
	for ev := range f.current().Events(0) {
		switch d := ev.Data.(type) {
		case *fsmpb.Event_ProxyConnected:
			out = append(out, fmt.Sprintf("%s on %s", d.ProxyConnected.Proxy, d.ProxyConnected.Stream.Node))
		case *fsmpb.Event_ProxyDisconnected:
			out = append(out, fmt.Sprintf("%s off, %d left", d.ProxyDisconnected.Proxy, d.ProxyDisconnected.StreamsLeft))
		}
	}
	return out
}

func (f *fixture) wantHistory(want ...string) {
	f.t.Helper()
	testkit.Until(f.t, fmt.Sprint(want), func() bool { return slices.Equal(f.history(), want) })
}

func (f *fixture) hasDeferred() bool { return f.server.reporter.hasDeferred() }

func TestReconnectingProxyIsNeverDisconnected(t *testing.T) {
	simulated(t, func(t *testing.T) {
		f := newFixture(t, longGrace)
		c := f.connect(adsDelta)
		c.subscribe(fsm.TypeCluster)
		f.wantHistory("p1 on node-1")
		c.close()
		testkit.Until(t, "the end waits", f.hasDeferred)
		again := f.connect(adsDelta)
		again.subscribe(fsm.TypeCluster)
		f.wantHistory("p1 on node-1", "p1 on node-1", "p1 off, 1 left")
		// The end of one of several streams is reported at once.
		third := f.connect(adsDelta)
		third.subscribe(fsm.TypeCluster)
		f.wantHistory("p1 on node-1", "p1 on node-1", "p1 off, 1 left", "p1 on node-1")
		third.close()
		f.wantHistory("p1 on node-1", "p1 on node-1", "p1 off, 1 left", "p1 on node-1", "p1 off, 1 left")
	})
}

func TestMovingProxyIsNeverDisconnected(t *testing.T) {
	simulated(t, func(t *testing.T) {
		f := newFixture(t, longGrace)
		c := f.connect(adsDelta)
		c.subscribe(fsm.TypeCluster)
		f.wantHistory("p1 on node-1")
		c.close()
		testkit.Until(t, "the end waits", f.hasDeferred)
		f.do(&fsmpb.Command{Op: &fsmpb.Command_ReportProxies{ReportProxies: &fsmpb.ReportProxies{
			Node: "node-2", NodeStart: 1, Batch: 1, Reports: []*fsmpb.ProxyReport{{
				Tenant: "default", Id: "p1", Stream: 1,
				Report: &fsmpb.ProxyReport_Connected_{Connected: &fsmpb.ProxyReport_Connected{Fleet: "web"}},
			}},
		}}})
		f.wantHistory("p1 on node-1", "p1 on node-2", "p1 off, 1 left")
		// The proxy already has a new stream when the old one ends.
		back := f.connect(adsDelta)
		back.subscribe(fsm.TypeCluster)
		f.wantHistory("p1 on node-1", "p1 on node-2", "p1 off, 1 left", "p1 on node-1")
		back.close()
		f.wantHistory("p1 on node-1", "p1 on node-2", "p1 off, 1 left", "p1 on node-1", "p1 off, 1 left")
	})
}

func TestAProxyThatStaysAwayIsDisconnected(t *testing.T) {
	simulated(t, func(t *testing.T) {
		f := newFixture(t, func(c *Config) { c.ProxyGrace = 50 * time.Millisecond })
		c := f.connect(adsDelta)
		c.subscribe(fsm.TypeCluster)
		f.wantHistory("p1 on node-1")
		began := time.Now()
		c.close()
		f.wantHistory("p1 on node-1", "p1 off, 0 left")
		if after := time.Since(began); after < 50*time.Millisecond {
			t.Errorf("disconnected after %s", after)
		}
		if f.hasDeferred() {
			t.Error("an end is still deferred")
		}
	})
}

// A node that stops leaves no stream registered.
func TestDrainReportsDeferredEnds(t *testing.T) {
	simulated(t, func(t *testing.T) {
		f := newFixture(t, longGrace)
		c := f.connect(adsDelta)
		c.subscribe(fsm.TypeCluster)
		f.wantHistory("p1 on node-1")
		f.server.Drain(t.Context())
		if f.hasDeferred() {
			t.Error("an end is still deferred")
		}
		f.wantHistory("p1 on node-1", "p1 off, 0 left")
	})
}

func (r *reporter) waitingVerdicts() (rejected, recovered int) {
	for _, p := range r.takeBatch() {
		if p.GetRejected() != nil {
			rejected++
		}
		if p.GetRecovered() != nil {
			recovered++
		}
	}
	return rejected, recovered
}

// Verdicts of a proxy that rejects all the time are reported at a limited rate. The newest verdict
// of each type comes last, and other proxies are not affected.
func TestVerdictsAreLimited(t *testing.T) {
	r := idleReporter()
	st, other := bareStream(r, "p"), bareStream(r, "other")
	k, l := &content.Kind{URL: fsm.TypeCluster}, &content.Kind{URL: fsm.TypeListener}
	reported := 0
	for range 1000 {
		if r.rejected(st, rejectionOf(k.URL, "no")) {
			reported++
		}
	}
	if reported > paceBurst+2 { // some time passes
		t.Fatalf("%d rejections reported at once", reported)
	}
	r.recovered(st, l, 2)
	r.recovered(st, k, 3)
	if !r.rejected(other, rejectionOf(k.URL, "no")) {
		t.Fatal("another proxy is slowed down")
	}
	if rejected, recovered := r.waitingVerdicts(); rejected != reported+1 || recovered != 0 {
		t.Fatalf("%d rejections and %d recoveries queued", rejected, recovered)
	}
	// Delayed verdicts follow later, only the newest of each type.
	r.releaseDelayed(time.Now().Add(2*paceInterval + paceInterval/2))
	if rejected, recovered := r.waitingVerdicts(); rejected != 0 || recovered != 2 {
		t.Fatalf("%d rejections and %d recoveries queued", rejected, recovered)
	}
	r.releaseDelayed(time.Now().Add(100 * paceInterval))
	if len(r.paces) != 0 {
		t.Fatalf("%d proxies remembered", len(r.paces))
	}
}

// Clients can invent types, so the number of rejections that the state keeps for a proxy is
// bounded.
func TestRejectedTypesAreBounded(t *testing.T) {
	r := idleReporter()
	s := fsm.New()
	report := func(p *fsmpb.ProxyReport) {
		s, _, _ = s.Apply(s.Index()+1, &fsmpb.Entry{Commands: []*fsmpb.Command{r.newCommand([]*fsmpb.ProxyReport{p}, nil)}})
	}
	st := bareStream(r, "p")
	p := reportOf(st)
	p.Report = &fsmpb.ProxyReport_Connected_{Connected: &fsmpb.ProxyReport_Connected{Fleet: "web"}}
	report(p)
	for i := range session.MaxTypes {
		p := reportOf(st)
		p.Report = &fsmpb.ProxyReport_Rejected_{Rejected: &fsmpb.ProxyReport_Rejected{TypeUrl: fmt.Sprintf("t%d", i)}}
		report(p)
	}
	r.state.Store(s)
	if r.rejected(st, rejectionOf("one more", "no")) {
		t.Error("one more type is reported")
	}
	if !r.rejected(st, rejectionOf("t1", "no")) {
		t.Error("a known type is not")
	}
}

// What a client can choose is bounded before it goes into a command.
func TestRejectedNamesAreBounded(t *testing.T) {
	for names, want := range map[*[]string]int{
		{"a", "b"}: 2, {string(make([]byte, maxRejectedBytes+1))}: 0, ptr(manyNames(1000)): maxRejectedBytes / 100,
		ptr(make([]string, 1000)): maxRejectedNames,
	} {
		if got := len(firstNames(*names)); got != want {
			t.Errorf("%d of %d names kept, want %d", got, len(*names), want)
		}
	}
}

func ptr[T any](v T) *T { return &v }

// A proxy whose tenant does not exist is recorded once the tenant is created.
func TestProxiesOfALaterTenant(t *testing.T) {
	simulated(t, func(t *testing.T) {
		f := newFixture(t)
		f.do(&fsmpb.Command{Op: &fsmpb.Command_RaiseLevel{RaiseLevel: &fsmpb.RaiseLevel{Level: fsm.SupportedLevel}}})
		c := f.connectAs(adsDelta, node("p1", "web", "acme"))
		c.subscribe(fsm.TypeCluster)
		testkit.Until(t, "it was reported", func() bool { return f.server.reporter.idle() })
		if _, ok := f.current().Proxy("acme", "p1"); ok {
			t.Fatal("a tenant that does not exist has a proxy")
		}
		f.tenant("acme")
		testkit.Until(t, "it is recorded", func() bool {
			p, ok := f.current().Proxy("acme", "p1")
			return ok && len(p.Streams) == 1
		})
	})
}
