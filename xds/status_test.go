package xds

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	dto "github.com/prometheus/client_model/go"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/test/testkit"
	"github.com/org/envoy-control-plane/xds/session"
)

// metric returns the sum of a counter or gauge over its labels.
func (f *fixture) metric(name string, labels ...string) float64 {
	f.t.Helper()
	families, err := f.registry.Gather()
	check(f.t, err)
	sum := 0.0
	for _, family := range families {
		if family.GetName() != name {
			continue
		}
		for _, m := range family.Metric {
			if hasLabels(m, labels) {
				sum += m.GetCounter().GetValue() + m.GetGauge().GetValue() + float64(m.GetHistogram().GetSampleCount())
			}
		}
	}
	return sum
}

func hasLabels(m *dto.Metric, want []string) bool {
	for _, w := range want {
		found := false
		for _, l := range m.Label {
			found = found || l.GetValue() == w
		}
		if !found {
			return false
		}
	}
	return true
}

func (f *fixture) streams(tenant, fleet string, proxies ...string) []*fsmpb.StreamReport {
	f.t.Helper()
	a, err := f.server.Answer(context.Background(), &fsmpb.Query{Query: &fsmpb.Query_Streams{
		Streams: &fsmpb.StreamsQuery{Tenant: tenant, Fleet: fleet, Proxies: proxies},
	}})
	check(f.t, err)
	return a.GetStreams().GetStreams()
}

// typeOf returns the report about a type on the only stream.
func (f *fixture) typeOf(url string) *fsmpb.TypeReport {
	f.t.Helper()
	for _, s := range f.streams("default", "") {
		for _, t := range s.Types {
			if t.TypeUrl == url {
				return t
			}
		}
	}
	f.t.Fatalf("no stream asks for %s", url)
	return nil
}

func (f *fixture) sync(proxy string, revision uint64) *fsmpb.ProxySync {
	f.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), testkit.Patience)
	defer cancel()
	a, err := f.server.Answer(ctx, &fsmpb.Query{Query: &fsmpb.Query_Fleet{Fleet: &fsmpb.FleetQuery{
		Tenant: "default", Fleet: "web", Revision: revision, MinIndex: f.current().Index(),
	}}})
	check(f.t, err)
	for _, p := range a.GetFleet().GetProxies() {
		if p.Proxy == proxy {
			return p
		}
	}
	f.t.Fatalf("no proxy %q", proxy)
	return nil
}

func (f *fixture) syncOf(proxy string, revision uint64) string {
	f.t.Helper()
	return f.sync(proxy, revision).State.String()
}

func (f *fixture) wantSync(proxy string, revision uint64, state string, reached uint64) {
	f.t.Helper()
	var got *fsmpb.ProxySync
	for deadline := time.Now().Add(5 * time.Second); time.Now().Before(deadline); time.Sleep(2 * time.Millisecond) {
		got = f.sync(proxy, revision)
		if got.State.String() == state && got.Revision == reached {
			return
		}
	}
	f.t.Fatalf("asked for revision %d: %v, want %s at %d", revision, got, state, reached)
}

// A stream is visible shortly before its first request is handled and shortly after its types are
// freed. In both cases it says nothing about what the proxy has.
func TestAStreamWithoutTypesIsNotSynced(t *testing.T) {
	simulated(t, func(t *testing.T) {
		f := newFixture(t)
		one := f.replace(cluster(t, "a", 1))
		st := joined(f.server, nil, "p1", session.StreamInfo{Number: 99})
		f.wantSync("p1", one, "PENDING", 0)
		f.wantSync("p1", 0, "PENDING", 0)
		c := f.connect(adsDelta)
		c.subscribe(fsm.TypeCluster)
		c.accept("cluster a")
		f.wantSync("p1", one, "PENDING", 0)
		f.server.hub.leave(st.fleet, st)
		f.wantSync("p1", one, "SYNCED", one)
	})
}

// A new stream may still subscribe to more types. It counts as synced when it has all types of its
// fleet, or after WarmingGrace.
func TestNewStreamIsNotSyncedYet(t *testing.T) {
	simulated(t, func(t *testing.T) {
		for _, grace := range []time.Duration{time.Hour, 200 * time.Millisecond} {
			f := newFixture(t, func(c *Config) { c.WarmingGrace = grace })
			one := f.replace(cluster(t, "a", 1), listener(t, "l", 1))
			c := f.connect(adsDelta)
			c.subscribe(fsm.TypeCluster)
			c.accept("cluster a")
			if grace == time.Hour {
				f.wantSync("p1", one, "PENDING", 0)
				c.subscribe(fsm.TypeListener)
				c.accept("listener l")
				f.wantSync("p1", one, "PENDING", one)
				c.subscribe(fsm.TypeEndpoints, "a")
				c.accept("endpoints -a")
			}
			f.wantSync("p1", one, "SYNCED", one)
		}
	})
}

func TestSynced(t *testing.T) {
	bothProtocols(t, func(t *testing.T, method string) {
		f := newFixture(t)
		one := f.replace(cluster(t, "a", 1), listener(t, "l", 80))
		c := f.connect(method)
		c.subscribe(fsm.TypeCluster)
		r := c.want("cluster a")
		f.wantSync("p1", 0, "PENDING", 0)
		c.ack(r)
		f.wantSync("p1", one, "SYNCED", one)

		// Types that it does not subscribe to do not matter.
		two := f.replace(cluster(t, "a", 1), listener(t, "l", 81))
		f.wantSync("p1", two, "SYNCED", two)
		c.subscribe(fsm.TypeListener)
		r = c.want("listener l")
		f.wantSync("p1", two, "PENDING", 0)
		c.ack(r)
		f.wantSync("p1", two, "SYNCED", two)

		// It is pending until the service has endpoints or is known to have none.
		f.endpoints("a", 1)
		c.subscribe(fsm.TypeEndpoints, "a")
		r = c.want("endpoints a")
		f.wantSync("p1", two, "PENDING", two)
		c.ack(r)
		f.wantSync("p1", two, "SYNCED", two)
		f.endpoints("a", 2)
		r = c.want("endpoints a")
		f.wantSync("p1", two, "PENDING", two)
		c.nack(r, "no", "a")
		f.wantSync("p1", two, "REJECTED", two)
		f.endpoints("a", 3)
		c.accept("endpoints a")
		f.wantSync("p1", two, "SYNCED", two)

		three := f.replace(cluster(t, "a", 2), listener(t, "l", 81))
		r = c.next()
		f.wantSync("p1", three, "PENDING", two)
		f.wantSync("p1", two, "SYNCED", two)
		c.ack(r)
		c.accept("endpoints a")
		f.wantSync("p1", three, "SYNCED", three)

		// Another stream of the proxy counts too.
		other := f.connect(method)
		other.subscribe(fsm.TypeRoute, "r")
		other.subscribe(fsm.TypeCluster)
		r = other.next()
		if r.url == fsm.TypeRoute {
			other.ack(r)
			r = other.next()
		}
		f.wantSync("p1", three, "PENDING", 0)
		other.ack(r)
		f.wantSync("p1", three, "SYNCED", three)
	})
}

// asksForEndpoints connects a proxy that has accepted the first revision and waits for the endpoints of its cluster.
func (f *fixture) asksForEndpoints(method string) (c *client, revision uint64) {
	f.t.Helper()
	revision = f.replace(cluster(f.t, "a", 1))
	f.endpoints("a", 1)
	c = f.connect(method)
	c.subscribe(fsm.TypeCluster)
	c.accept("cluster a")
	c.subscribe(fsm.TypeEndpoints, "a")
	return c, revision
}

// Endpoints that a proxy rejects are sent again with their cluster. So the next
// revision, which changes it, is pending until the proxy has answered.
func TestANewRevisionMayMendARejection(t *testing.T) {
	bothProtocols(t, func(t *testing.T, method string) {
		f := newFixture(t)
		c, one := f.asksForEndpoints(method)
		c.nack(c.want("endpoints a"), "no", "a")
		f.wantSync("p1", one, "REJECTED", one)

		f.mu.Lock()
		f.apply = false // as if the stream's turn were yet to come
		f.mu.Unlock()
		two := f.replace(cluster(t, "a", 2))
		if p := f.server.answerFleet(t.Context(), &fsmpb.FleetQuery{Tenant: "default", Fleet: "web", Revision: two}).Proxies[0]; p.State != fsmpb.ProxySync_PENDING {
			t.Errorf("before the revision was sent: %v", p)
		}
		f.mu.Lock()
		f.apply = true
		f.mu.Unlock()
		f.server.Applied(f.current(), nil)
		r := c.want("cluster a")
		f.wantSync("p1", two, "PENDING", one)
		c.ack(r)
		c.accept("endpoints a")
		f.wantSync("p1", two, "SYNCED", two)
	})
}

// New endpoints count from the moment that the server knows them, before they are sent.
func TestEndpointsThatAreAboutToBeSent(t *testing.T) {
	bothProtocols(t, func(t *testing.T, method string) {
		f := newFixture(t)
		c, one := f.asksForEndpoints(method)
		for n := range 3 {
			if r := c.want("endpoints a"); n == 1 {
				c.nack(r, "no", "a")
			} else {
				c.ack(r)
			}
			f.wantSync("p1", one, map[bool]string{false: "SYNCED", true: "REJECTED"}[n == 1], one)
			f.set(func() { f.apply = false })
			f.endpoints("a", uint32(n+2))
			live := map[liveKey]struct{}{{fsm.TypeEndpoints, "default", "a"}: {}}
			affected, _ := f.server.hub.update(changes{state: f.current(), live: live})
			if p := f.server.answerFleet(t.Context(), &fsmpb.FleetQuery{Tenant: "default", Fleet: "web", Revision: one}).Proxies[0]; p.State != fsmpb.ProxySync_PENDING {
				t.Errorf("before they are sent: %v", p)
			}
			f.set(func() { f.apply = true })
			for _, st := range affected {
				st.pump(false)
			}
		}
	})
}

func TestFleetQueryWaitsForItsIndex(t *testing.T) {
	simulated(t, func(t *testing.T) {
		f := newFixture(t)
		f.replace(cluster(t, "a", 1))
		testkit.Until(t, "the node's past is dropped", func() bool { f.mu.Lock(); defer f.mu.Unlock(); return f.proposals == 1 })
		ctx, cancel := context.WithTimeout(context.Background(), 50*time.Millisecond)
		defer cancel()
		q := &fsmpb.Query{Query: &fsmpb.Query_Fleet{Fleet: &fsmpb.FleetQuery{
			Tenant: "default", Fleet: "web", MinIndex: f.current().Index() + 1,
		}}}
		if _, err := f.server.Answer(ctx, q); fsm.CodeOf(err) != fsm.CodeTimeout {
			t.Fatalf("error %v, want a timeout", err)
		}
		done := make(chan error, 1)
		go func() {
			_, err := f.server.Answer(context.Background(), q)
			done <- err
		}()
		f.replace(cluster(t, "a", 2))
		check(t, <-done)
		if _, err := f.server.Answer(ctx, &fsmpb.Query{}); fsm.CodeOf(err) != fsm.CodeInvalid {
			t.Fatalf("error %v for no question", err)
		}
	})
}

func TestStreamsQuery(t *testing.T) {
	simulated(t, func(t *testing.T) {
		f := newFixture(t)
		rev := f.replace(cluster(t, "a", 1))
		f.tenant("acme")
		f.replaceIn("acme", "edge", cluster(t, "x", 1))
		c := f.connectAs(adsState, node("p1", "web", ""))
		c.subscribe(fsm.TypeCluster)
		r := c.accept("cluster a")
		d := f.connectAs(adsDelta, node("p2", "edge", "acme"))
		d.subscribe(fsm.TypeCluster)
		x := d.accept("cluster x")
		testkit.Until(t, "both answered", func() bool {
			return len(f.streams("", "")) == 2 && f.typeOf(fsm.TypeCluster).Acked != "" && f.streams("acme", "")[0].Types[0].Acked != "" &&
				f.streams("default", "web")[0].WaitingFor == ""
		})
		s := f.streams("default", "web")[0]
		if s.Proxy != "p1" || s.Protocol != "sotw" || s.Revision != rev || s.Peer == "" || s.NodeStart != nodeStart || s.WaitingFor != "" {
			t.Fatalf("stream %v", s)
		}
		if k := s.Types[0]; !k.Wildcard || k.Sent != r.version || k.Acked != r.version || k.AckedRevision != rev || k.SentAt == 0 || k.AckedAt < k.SentAt {
			t.Fatalf("type %v", k)
		}
		s = f.streams("acme", "", "p2", "p3")[0]
		if k := s.Types[0]; s.Protocol != "delta" || k.Acked != x.versions["x"] {
			t.Fatalf("stream %v", s)
		}
		if n := len(f.streams("acme", "web")) + len(f.streams("acme", "", "p1")); n != 0 {
			t.Fatalf("%d streams of others", n)
		}
		if n := f.server.Streams(); n != 2 {
			t.Fatalf("%d streams", n)
		}
		for name, want := range map[string]float64{
			"ecp_xds_streams": 2, "ecp_xds_pushes_total": 2, "ecp_xds_acks_total": 2,
			"ecp_xds_rejections_total": 0, "ecp_xds_push_to_ack_seconds": 2,
		} {
			if got := f.metric(name); got != want {
				t.Errorf("%s = %v, want %v", name, got, want)
			}
		}
	})
}

func (f *fixture) ask(q *fsmpb.Query) *fsmpb.Answer {
	f.t.Helper()
	a, err := f.server.Answer(context.Background(), q)
	check(f.t, err)
	return a
}

// configOf returns the resources of a type on p1's only stream, for example "a SYNCED 3>3>3": name,
// status, and the log indexes of what it should have, was sent and has.
func (f *fixture) configOf(url string) string {
	f.t.Helper()
	a := f.ask(&fsmpb.Query{Query: &fsmpb.Query_Config{Config: &fsmpb.ConfigQuery{Tenant: "default", Proxies: []string{"p1"}}}})
	if len(a.GetConfig().GetStreams()) != 1 {
		return "" // the stream has not started yet
	}
	index := func(version string) string { i, _, _ := strings.Cut(version, "-"); return i }
	var out []string
	for _, t := range a.GetConfig().Streams[0].Types {
		if t.TypeUrl != url {
			continue
		}
		for _, r := range t.Resources {
			text := r.Name + " " + r.Status.String() + " " + index(r.Should) + ">" + index(r.Sent) + ">" + index(r.Acked)
			if r.Status == fsmpb.ResourceConfig_REJECTED {
				text += " !" + index(r.Rejected) + " " + t.RejectedDetail
			}
			out = append(out, text)
		}
	}
	return strings.Join(out, ", ")
}

func (f *fixture) wantConfig(url, want string) {
	f.t.Helper()
	var got string
	defer func() {
		if f.t.Failed() {
			f.t.Errorf("config %q, want %q", got, want)
		}
	}()
	testkit.Until(f.t, "the config", func() bool { got = f.configOf(url); return got == want })
}

func TestConfigOfEachResource(t *testing.T) {
	bothProtocols(t, func(t *testing.T, method string) {
		f := newFixture(t)
		c := f.connect(method)
		c.subscribe(fsm.TypeRoute, "r")
		f.wantConfig(fsm.TypeRoute, "r NOT_SENT >>") // the fleet does not exist
		f.replace(cluster(t, "a", 1), cluster(t, "b", 1))
		at := fmt.Sprintf("%d", f.current().Index())
		if c.delta {
			c.ack(c.want("route -r"))
		}
		f.wantConfig(fsm.TypeRoute, "r ABSENT >>")
		c.subscribe(fsm.TypeCluster)
		r := c.want("cluster a b")
		f.wantConfig(fsm.TypeCluster, fmt.Sprintf("a PENDING %[1]s>%[1]s>, b PENDING %[1]s>%[1]s>", at))
		c.ack(r)
		f.wantConfig(fsm.TypeCluster, fmt.Sprintf("a SYNCED %[1]s>%[1]s>%[1]s, b SYNCED %[1]s>%[1]s>%[1]s", at))

		// b is rejected: what it has differs from what it should have.
		f.replace(cluster(t, "a", 1), cluster(t, "b", 2))
		next := fmt.Sprintf("%d", f.current().Index())
		c.nack(c.want(c.byProtocol("cluster a b", "cluster b")), "b is bad")
		f.wantConfig(fsm.TypeCluster,
			fmt.Sprintf("a SYNCED %[1]s>%[1]s>%[1]s, b REJECTED %[2]s>%[2]s>%[1]s !%[2]s b is bad", at, next))

		// The removal waits because of the rejection. The new cluster is in flight.
		f.replace(cluster(t, "b", 2), cluster(t, "c", 1))
		last := fmt.Sprintf("%d", f.current().Index())
		c.want(c.byProtocol("cluster a b c", "cluster c"))
		if c.delta {
			f.wantConfig(fsm.TypeCluster, fmt.Sprintf(
				"a NOT_SENT >%[1]s>%[1]s, b REJECTED %[2]s>%[2]s>%[1]s !%[2]s b is bad, c PENDING %[3]s>%[3]s>", at, next, last))
		} else {
			f.wantConfig(fsm.TypeCluster, fmt.Sprintf(
				"a NOT_SENT >%[1]s>%[1]s, b PENDING %[2]s>%[2]s>%[1]s, c PENDING %[3]s>%[3]s>", at, next, last))
		}
	})
}

// Before anything is sent to a proxy that reconnects, it counts as having what it claims.
func TestConfigOfAReconnectingProxy(t *testing.T) {
	simulated(t, func(t *testing.T) {
		f := newFixture(t)
		f.endpoints("a", 1)
		f.replace(cluster(t, "a", 1))
		c := f.connect(adsDelta)
		c.subscribe(fsm.TypeCluster)
		version := c.accept("cluster a").versions["a"]
		at, _, _ := strings.Cut(version, "-") // registrations use up indexes too
		c.close()
		testkit.Until(t, "the stream has ended", func() bool { return f.server.Streams() == 0 })
		c = f.connect(adsDelta)
		c.resume(fsm.TypeCluster, map[string]string{"a": version})
		f.wantConfig(fsm.TypeCluster, fmt.Sprintf("a SYNCED %[1]s>%[1]s>%[1]s", at))
		c.resume(fsm.TypeEndpoints, map[string]string{"a": "1-0011223344556677"}, "a")
		c.next()
		e, _ := f.current().Endpoints("default", "a")
		f.wantConfig(fsm.TypeEndpoints, fmt.Sprintf("a PENDING %[1]d>%[1]d>1", e.Index))
	})
}

func TestConfigIsBounded(t *testing.T) {
	simulated(t, func(t *testing.T) {
		f := newFixture(t)
		f.replace(cluster(t, "a", 1), cluster(t, "b", 1))
		c := f.connect(adsDelta)
		c.subscribe(fsm.TypeCluster)
		c.accept("cluster a b")
		q := &fsmpb.ConfigQuery{Tenant: "default", Proxies: []string{"p1"}, Limit: 2}
		ask := func() *fsmpb.ConfigAnswer {
			return f.ask(&fsmpb.Query{Query: &fsmpb.Query_Config{Config: q}}).GetConfig()
		}
		if a := ask(); a.Truncated || len(a.Streams) != 1 {
			t.Fatalf("two resources: %v", a)
		}
		q.Limit = 1
		if a := ask(); !a.Truncated {
			t.Fatalf("beyond the limit: %v", a)
		}
		q.Tenant = "acme"
		if a := ask(); len(a.Streams) != 0 {
			t.Fatalf("another tenant's: %v", a)
		}
	})
}

func TestStreamsAreFoundByProxy(t *testing.T) {
	server := New(Config{}, Deps{})
	h := server.hub
	var all []*stream
	for _, id := range []Identity{{"a", "web", "p"}, {"a", "edge", "p"}, {"b", "web", "p"}, {"a", "web", "q"}} {
		st := &stream{server: server, id: id}
		h.join(fleetKey{id.Tenant, id.Fleet}, st, session.StreamInfo{})
		all = append(all, st)
	}
	if got := h.streamsOf("a", []string{"p", "none", "p"}); !slices.Equal(got, all[:2]) {
		t.Errorf("proxy p of tenant a has %d streams, want the first two", len(got))
	}
	if got := h.streamsOf("", []string{"p"}); !slices.Equal(got, all[:3]) {
		t.Errorf("proxy p of any tenant has %d streams, want the first three", len(got))
	}
	h.leave(all[0].fleet, all[0])
	if got := h.streamsOf("a", []string{"p"}); !slices.Equal(got, all[1:2]) {
		t.Errorf("proxy p has %d streams after one has ended, want the second", len(got))
	}
	for _, st := range all[1:] {
		h.leave(st.fleet, st)
	}
	if len(h.byProxy) > 0 {
		t.Errorf("%d proxies without streams are still indexed", len(h.byProxy))
	}
}

// A tenant's report covers all its fleets, and lists only the proxies that are not synced.
func TestTenantQuery(t *testing.T) {
	simulated(t, func(t *testing.T) {
		f := newFixture(t)
		one := f.replace(cluster(t, "a", 1))
		silent := joined(f.server, nil, "silent", session.StreamInfo{Number: 99})
		defer f.server.hub.leave(silent.fleet, silent)
		c := f.connect(adsDelta)
		c.subscribe(fsm.TypeCluster)
		c.accept("cluster a")
		f.wantSync("p1", one, "SYNCED", one)
		ask := func(tenant string) map[string]*fsmpb.FleetAnswer {
			q := &fsmpb.TenantQuery{Tenant: tenant, MinIndex: f.current().Index(), Summarize: true}
			return f.ask(&fsmpb.Query{Query: &fsmpb.Query_Tenant{Tenant: q}}).GetTenant().GetFleets()
		}
		if got := ask("default")["web"]; len(got.GetProxies()) != 2 {
			t.Errorf("a proxy that has just connected is omitted: %v", got)
		}
		time.Sleep(reportDelay)
		got := ask("default")["web"]
		if len(got.GetProxies()) != 1 || got.GetProxies()[0].GetProxy() != "silent" {
			t.Errorf("the listed proxies are %v", got.GetProxies())
		}
		if got.GetOmitted().GetCount() != 1 || got.GetOmitted().GetRevision() != one {
			t.Errorf("the omitted proxies are %v", got.GetOmitted())
		}
		if other := ask("other"); len(other) > 0 {
			t.Errorf("another tenant has %v", other)
		}
	})
}
