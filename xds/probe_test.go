package xds

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	datav3 "github.com/envoyproxy/go-control-plane/envoy/data/accesslog/v3"
	accesslogv3 "github.com/envoyproxy/go-control-plane/envoy/service/accesslog/v3"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/probe"
	"github.com/org/envoy-control-plane/internal/probe/probename"
)

// moment is enough for a few round trips in the simulated network.
const moment = 100 * time.Millisecond

// probed is a fleet on two nodes, whose stable revision has cluster a and listener l.
type probed struct {
	*fixture

	sender probe.Sender
	second *grpc.ClientConn
}

func newProbed(t *testing.T, others ...answerer) *probed {
	p := &probed{fixture: newRollouts(t)}
	second, sender := p.startProbingNode(others...)
	p.second = p.dial(second)
	p.sender = sender
	p.replace(staticCluster(t, "a", 1), listener(t, "l", 80))
	return p
}

// fakeEnvoy keeps the resources that it is sent. Like Envoy, it applies the valid part of a response
// that it rejects.
type fakeEnvoy struct {
	*client

	id      string
	has     map[string]map[string]string // versions by type and name
	ttls    map[string]time.Duration
	rejects func(name string) bool
}

func asEnvoy(n *corev3.Node) *corev3.Node {
	n.UserAgentName = "envoy"
	n.ClientFeatures = []string{featureTTL, featureWrapped}
	return n
}

func newFakeEnvoy(id string, c *client) *fakeEnvoy {
	e := &fakeEnvoy{
		client: c, id: id, has: map[string]map[string]string{fsm.TypeCluster: {}, fsm.TypeListener: {}},
		ttls: map[string]time.Duration{}, rejects: func(string) bool { return false },
	}
	for _, url := range []string{fsm.TypeCluster, fsm.TypeListener} {
		e.subscribe(url)
		e.work(time.Second)
	}
	return e
}

func (p *probed) start(id, method string) *fakeEnvoy {
	e := newFakeEnvoy(id, p.connectAs(method, asEnvoy(node(id, "web", ""))))
	if fleet, _ := p.current().Fleet("default", "web"); fleet.GetProof() != nil && fleet.Proof.Stable == 0 {
		p.advance()
	}
	return e
}

// work handles responses for some time.
func (e *fakeEnvoy) work(d time.Duration) {
	for over := time.After(d); ; {
		select {
		case r := <-e.responses:
			e.apply(r)
		case <-over:
			return
		}
	}
}

func (e *fakeEnvoy) apply(r *response) {
	has := e.has[r.url]
	if !e.delta {
		clear(has)
	}
	for _, name := range r.removed {
		delete(has, name)
	}
	for _, name := range slices.DeleteFunc(slices.Clone(r.names), e.rejects) {
		has[name] = r.versions[name]
		e.ttls[name] = r.ttls[name]
	}
	if slices.ContainsFunc(r.names, e.rejects) {
		e.nack(r, "invalid")
	} else {
		e.ack(r)
	}
}

// probes returns the names of the probes' resources of a type.
func (e *fakeEnvoy) probes(url string) (names []string) {
	for name := range e.has[url] {
		if probename.Is(name) {
			names = append(names, name)
		}
	}
	return names
}

func (e *fakeEnvoy) wantProbes(n int) {
	e.t.Helper()
	if clusters, listeners := e.probes(fsm.TypeCluster), e.probes(fsm.TypeListener); len(clusters) != 2*n || len(listeners) != n {
		e.t.Fatalf("%s has %q and %q, want %d probes", e.id, clusters, listeners, n)
	}
}

// logResponse logs to a node that the first request of a probe has got a response.
func (p *probed) logResponse(to *grpc.ClientConn, proxy, listener string, status uint32) {
	s, err := accesslogv3.NewAccessLogServiceClient(to).StreamAccessLogs(p.t.Context())
	check(p.t, err)
	entry := &datav3.HTTPAccessLogEntry{
		CommonProperties: &datav3.AccessLogCommon{RouteName: listener + "_0"},
		Response: &datav3.HTTPResponseProperties{
			ResponseCode: wrapperspb.UInt32(status), ResponseHeaders: map[string]string{"x-envoy-upstream-service-time": "1"},
		},
	}
	check(p.t, s.Send(&accesslogv3.StreamAccessLogsMessage{
		Identifier: &accesslogv3.StreamAccessLogsMessage_Identifier{Node: node(proxy, "web", ""), LogName: probename.Prefix},
		LogEntries: &accesslogv3.StreamAccessLogsMessage_HttpLogs{
			HttpLogs: &accesslogv3.StreamAccessLogsMessage_HTTPAccessLogEntries{LogEntry: []*datav3.HTTPAccessLogEntry{entry}},
		},
	}))
	_, err = s.CloseAndRecv()
	check(p.t, err)
}

// sentProbe is a call of Send.
type sentProbe struct {
	done   chan struct{}
	report *probe.Report
	err    error
	took   time.Duration
}

func oneRequest() probe.Probe {
	return probeOf(probe.Request{Host: "shop.test", Path: "/", Cluster: &clusterv3.Cluster{LoadAssignment: assignment("b", 1)}})
}

func send(ctx context.Context, sender probe.Sender, p probe.Probe) *sentProbe {
	s := &sentProbe{done: make(chan struct{})}
	began := time.Now()
	go func() {
		defer close(s.done)
		s.report, s.err = sender.Send(ctx, p)
		s.took = time.Since(began)
	}()
	return s
}

// install starts a probe, and lets the proxy apply it.
func (p *probed) install(ctx context.Context, e *fakeEnvoy) *sentProbe {
	s := send(ctx, p.sender, oneRequest())
	e.work(2 * moment)
	return s
}

// complete runs a whole probe on a proxy.
func (p *probed) complete(e *fakeEnvoy) *sentProbe {
	p.t.Helper()
	s := p.install(p.t.Context(), e)
	e.wantProbes(1)
	p.logResponse(p.second, e.id, e.probes(fsm.TypeListener)[0], 500)
	<-s.done
	check(p.t, s.err)
	e.work(moment)
	e.wantProbes(0)
	return s
}

func (s *sentProbe) wantNoResult(t *testing.T, words string) {
	t.Helper()
	<-s.done
	if !errors.Is(s.err, probe.ErrNoResult) || !strings.Contains(s.err.Error(), words) {
		t.Fatalf("got %v and %v, want no result because of %q", s.report, s.err, words)
	}
}

func (p *probed) newest() uint64 {
	fleet, _ := p.current().Fleet("default", "web")
	return fleet.GetRevision()
}

func unresponsiveNode(ctx context.Context, _ *fsmpb.Query) (*fsmpb.Answer, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

func TestProbeResultsReachAnotherNode(t *testing.T) {
	bothProtocols(t, func(t *testing.T, method string) {
		p := newProbed(t, unresponsiveNode)
		e, other := p.start("p1", method), p.start("p2", method)
		s := p.complete(e)
		want := probe.Result{Outcome: probe.Responded, Status: 500, Reason: "responds with 500"}
		if s.report.Proxy != "p1" || s.report.Results[0] != want || s.took > 3*moment {
			t.Errorf("got %v after %v", s.report, s.took)
		}
		other.wantNothing()
		if logged, counted := p.loggedRequests(), p.metric("ecp_xds_probes_total", "completed"); logged != 0 || counted != 1 {
			t.Errorf("%d requests are logged, and %v probes counted", logged, counted)
		}
	})
}

func TestProbeAcceptsOnlyItsProxysResults(t *testing.T) {
	simulated(t, func(t *testing.T) {
		p := newProbed(t)
		e, other := p.start("p1", adsDelta), p.start("p2", adsDelta)
		s := p.install(t.Context(), e)
		for _, to := range []*grpc.ClientConn{p.conn, p.second} {
			p.logResponse(to, "p2", e.probes(fsm.TypeListener)[0], 200)
		}
		s.wantNoResult(t, "p1 reported no request")
		p.complete(other) // the silent proxy is no longer preferred
	})
}

func TestProbeLeavesStatusAlone(t *testing.T) {
	bothProtocols(t, func(t *testing.T, method string) {
		p := newProbed(t)
		e := p.start("p1", method)
		status := func() proto.Message {
			synctest.Wait()
			return p.ask(&fsmpb.Query{Query: &fsmpb.Query_Config{Config: &fsmpb.ConfigQuery{Tenant: "default", Proxies: []string{"p1"}}}})
		}
		before, index := status(), p.current().Index()
		ctx, cancel := context.WithCancel(t.Context())
		s := send(ctx, p.sender, oneRequest())
		for step := range 4 { // clusters and the listener are added, and then removed
			r := e.next()
			if during := status(); !proto.Equal(before, during) {
				t.Fatalf("before step %d:\n%v\nwant:\n%v", step, during, before)
			}
			e.apply(r)
			if step == 1 {
				cancel()
			}
		}
		cancel()
		<-s.done
		e.wantProbes(0)
		if after := status(); !proto.Equal(before, after) || p.current().Index() != index {
			t.Errorf("after %d Raft writes:\n%v\nwant:\n%v", p.current().Index()-index, after, before)
		}
	})
}

func TestProbesDoNotStallARollout(t *testing.T) {
	bothProtocols(t, func(t *testing.T, method string) {
		p := newProbed(t)
		e := p.start("p1", method)
		s := p.install(t.Context(), e)
		p.replace(staticCluster(t, "a", 2), listener(t, "l", 80))
		e.work(moment)
		e.wantProbes(1)
		applied := time.Now()
		if got := p.canary("p1"); got.GetState() != fsmpb.ProxySync_SYNCED {
			t.Fatalf("a change during a probe: %v", got)
		}
		s.wantNoResult(t, "no request")
		e.work(moment)
		for range 5 {
			p.complete(e)
		}
		if got := p.canary("p1"); got.GetState() != fsmpb.ProxySync_SYNCED || got.GetAppliedMs() < time.Since(applied).Milliseconds() {
			t.Errorf("%v after the change: %v", time.Since(applied), got)
		}
	})
}

func TestRejectedProbeRollsNothingBack(t *testing.T) {
	for name, rejects := range map[string]func(string) bool{
		"cluster":  func(name string) bool { return probename.Is(name) && strings.HasSuffix(name, "_0") },
		"listener": func(name string) bool { return probename.Is(name) && strings.Count(name, "_") == 3 },
	} {
		t.Run(name, func(t *testing.T) {
			bothProtocols(t, func(t *testing.T, method string) {
				p := newProbed(t)
				e := p.start("p1", method)
				e.rejects = rejects
				revision := p.replace(staticCluster(t, "a", 2), listener(t, "l", 81))
				p.install(t.Context(), e).wantNoResult(t, "p1 rejected it")
				e.work(time.Minute)
				e.wantProbes(0)
				p.wantSync("p1", revision, "SYNCED", revision)
				if p.newest() != revision || len(p.proxy("p1").GetRejections()) > 0 || p.metric("ecp_xds_rejections_total") > 0 {
					t.Errorf("revision %d, want %d; proxy: %v", p.newest(), revision, p.proxy("p1"))
				}
			})
		})
	}
}

// A response with a probe and a real error is rejected twice, and counts the second time.
func TestProbeHidesNoRejection(t *testing.T) {
	bothProtocols(t, func(t *testing.T, method string) {
		p := newProbed(t)
		e := p.start("p1", method)
		e.rejects = func(name string) bool { return name == "bad" }
		p.replace(staticCluster(t, "a", 2), listener(t, "l", 80))
		first := e.next()
		p.advance() // with several unfinished revisions, a rollback needs the leader
		bad := p.replace(staticCluster(t, "a", 2), staticCluster(t, "bad", 1), listener(t, "l", 80))
		s := send(t.Context(), p.sender, oneRequest())
		time.Sleep(time.Second)
		e.apply(first)
		e.work(time.Second)
		s.wantNoResult(t, "rejected it")
		e.wantProbes(0)
		if p.newest() == bad {
			t.Error("the bad revision was not rolled back")
		}
	})
}

func TestProbeIsRemovedBehindARejection(t *testing.T) {
	for name, bad := range map[string]*fsmpb.Resource{"cluster": staticCluster(t, "bad", 1), "listener": listener(t, "bad", 81)} {
		t.Run(name, func(t *testing.T) {
			bothProtocols(t, func(t *testing.T, method string) {
				p := &probed{fixture: newFixture(t)} // without rollouts, which would end the rejection
				_, p.sender = p.startProbingNode()
				p.replace(staticCluster(t, "a", 1), listener(t, "l", 80))
				e := p.start("p1", method)
				e.rejects = func(name string) bool { return name == "bad" }
				ctx, cancel := context.WithCancel(t.Context())
				s := p.install(ctx, e)
				revision := p.replace(staticCluster(t, "a", 1), listener(t, "l", 80), bad)
				e.work(moment)
				e.wantProbes(1)
				cancel()
				<-s.done
				e.work(moment)
				e.wantProbes(0)
				if got := p.syncOf("p1", revision); got != "REJECTED" {
					t.Errorf("the proxy is %s", got)
				}
				send(t.Context(), p.sender, oneRequest()).wantNoResult(t, "no proxy")
			})
		})
	}
}

func TestProbeLeavesNothingBehind(t *testing.T) {
	bothProtocols(t, func(t *testing.T, method string) {
		p := newProbed(t)
		e := p.start("p1", method)

		// The asking node dies, but its connection stays open.
		gather := gatherFrom(p.server.Answer)
		orphaned := probe.NewSender(func(ctx context.Context, q *fsmpb.Query) ([]*fsmpb.Answer, map[string]error) {
			return gather(context.WithoutCancel(ctx), q)
		})
		send(t.Context(), orphaned, oneRequest())
		e.work(time.Second)
		e.wantProbes(1)
		for _, name := range slices.Concat(e.probes(fsm.TypeCluster), e.probes(fsm.TypeListener)) {
			if e.ttls[name] != 15*time.Second {
				t.Errorf("%s has a TTL of %v", name, e.ttls[name])
			}
		}
		e.work(probe.MaxTime)
		e.wantProbes(0)

		// The stream ends, and the proxy moves to another node.
		s := p.install(t.Context(), e)
		other := p.start("p2", method)
		e.close()
		s.wantNoResult(t, "p1 disconnected")
		other.wantNothing()
		versions := e.version
		e.client = p.connectOn(p.second, method, asEnvoy(node("p1", "web", "")))
		e.version = versions
		for _, url := range []string{fsm.TypeCluster, fsm.TypeListener} {
			if e.delta {
				e.resume(url, e.has[url])
			} else {
				e.subscribe(url)
			}
		}
		e.work(moment)
		e.wantProbes(0)
	})
}

func TestProbeReturnsPartialResults(t *testing.T) {
	simulated(t, func(t *testing.T) {
		p := newProbed(t)
		e := p.start("p1", adsDelta)
		two := oneRequest()
		two.Requests = append(two.Requests, two.Requests[0])
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		s := send(ctx, p.sender, two)
		e.work(moment)
		p.logResponse(p.conn, "p1", e.probes(fsm.TypeListener)[0], 200)
		<-s.done
		check(t, s.err)
		if got := s.report.Results; got[0].Status != 200 || got[1].Outcome != probe.Unfinished || s.took >= time.Second {
			t.Errorf("got %v after %v", got, s.took)
		}
	})
}

func TestProbeChoosesAProxy(t *testing.T) {
	simulated(t, func(t *testing.T) {
		p := newProbed(t)
		newFakeEnvoy("grpc", p.connectAs(adsDelta, node("grpc", "web", "")))
		starting := p.connectAs(adsDelta, asEnvoy(node("starting", "web", "")))
		starting.subscribe(fsm.TypeCluster)
		starting.accept("cluster a")
		s := send(t.Context(), p.sender, oneRequest())
		s.wantNoResult(t, "no proxy")
		if s.took > 0 {
			t.Errorf("that took %v", s.took)
		}
		p.complete(p.start("sotw", adsState))
		p.complete(newFakeEnvoy("delta", p.connectOn(p.second, adsDelta, asEnvoy(node("delta", "web", "")))))
	})
}

func TestProbeSkipsStandby(t *testing.T) {
	simulated(t, func(t *testing.T) {
		m, old := newMachine(t)
		old.close()
		m.replace(staticCluster(t, "a", 1), listener(t, "l", 80))
		second, sender := m.startProbingNode()
		p := &probed{fixture: m.fixture, sender: sender, second: m.dial(second)}
		e := newFakeEnvoy("p0", m.connectOn(m.dialAs(m.cert), adsDelta, asEnvoy(instanceNode("new"))))
		p.complete(e)
		m.standby("new")
		send(t.Context(), sender, oneRequest()).wantNoResult(t, "no proxy")
	})
}

func TestProbeRate(t *testing.T) {
	simulated(t, func(t *testing.T) {
		p := newProbed(t)
		e := p.start("p1", adsDelta)
		optional := oneRequest()
		optional.Optional = true
		ctx, cancel := context.WithCancel(t.Context())
		for range probeBurst {
			send(ctx, p.sender, optional)
		}
		e.work(moment)
		e.wantProbes(probeBurst)
		cancel()
		e.work(moment)
		send(t.Context(), p.sender, optional).wantNoResult(t, "no proxy")

		queued := p.install(t.Context(), e)
		e.wantProbes(0)
		e.work(time.Second / probeRate)
		e.wantProbes(1)
		<-queued.done
	})
}

// Users' resources may have any name. Their rejections still count.
func TestProbeNamesAreNotRefused(t *testing.T) {
	bothProtocols(t, func(t *testing.T, method string) {
		p := newProbed(t)
		e := p.start("p1", method)
		p.replace(staticCluster(t, "ecp_probe", 1), listener(t, "l", 80))
		e.work(time.Second)
		p.complete(e)
		if got := p.configOf(fsm.TypeCluster); !strings.HasPrefix(got, "ecp_probe SYNCED") {
			t.Errorf("clusters: %s", got)
		}
		p.advance() // with several unfinished revisions, a rollback needs the leader
		e.rejects = probename.Is[string]
		bad := p.replace(staticCluster(t, probename.Prefix, 1), listener(t, "l", 80))
		e.work(time.Second)
		if p.newest() == bad {
			t.Error("the bad revision was not rolled back")
		}
	})
}
