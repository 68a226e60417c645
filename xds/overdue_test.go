package xds

import (
	"slices"
	"testing"
	"time"

	discoveryv3 "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// wantOverdue checks which proxies the node names, and that the reports of their streams agree.
func wantOverdue(t *testing.T, f *fixture, want ...string) {
	t.Helper()
	time.Sleep(100 * time.Millisecond) // in simulated time, so that all requests have arrived
	a, err := f.server.Answer(t.Context(), &fsmpb.Query{Query: &fsmpb.Query_Overdue{Overdue: &fsmpb.OverdueQuery{}}})
	check(t, err)
	var named, reported []string
	for _, key := range a.GetOverdue().GetProxies() {
		named = append(named, key.GetId())
	}
	for _, r := range f.server.answerStreams(&fsmpb.StreamsQuery{}).GetStreams() {
		if r.GetOverdue() != nil {
			reported = append(reported, r.GetProxy())
		}
	}
	if !slices.Equal(named, want) || !slices.Equal(reported, want) {
		t.Fatalf("the answer names %q and the reports %q, want %q", named, reported, want)
	}
}

func TestSilentStreamIsOverdueDespiteNewerContent(t *testing.T) {
	bothProtocols(t, func(t *testing.T, method string) {
		f := newFixture(t)
		f.replace(cluster(t, "a", 1))
		silent := f.connect(method)
		prompt := f.connectAs(method, node("p2", "web", ""))
		silent.subscribe(fsm.TypeCluster)
		prompt.subscribe(fsm.TypeCluster)
		first := silent.accept("cluster a")
		prompt.accept("cluster a")
		time.Sleep(time.Hour)
		var newest *response
		for i := range 6 {
			wantOverdue(t, f)
			f.replace(cluster(t, "a", 2+i))
			newest = silent.want("cluster a")
			prompt.accept("cluster a")
			if silent.delta {
				silent.ack(first) // a repeated nonce is no progress
			}
			time.Sleep(11 * time.Second)
		}
		wantOverdue(t, f, "p1")
		got := f.server.answerStreams(&fsmpb.StreamsQuery{}).GetStreams()[0].GetOverdue()
		if got.GetTypeUrl() != fsm.TypeCluster || got.GetOwedMs() < 66_000 || got.GetOwedMs() > 70_000 {
			t.Errorf("the report has %v", got)
		}
		if other := f.server.answerOverdue(&fsmpb.OverdueQuery{Tenant: "other"}); len(other.GetProxies()) > 0 {
			t.Errorf("another tenant gets %v", other)
		}
		silent.nack(newest, "invalid")
		wantOverdue(t, f)
	})
}

func TestStreamBehindConstantChangesIsNotOverdue(t *testing.T) {
	bothProtocols(t, func(t *testing.T, method string) {
		f := newFixture(t)
		f.replace(cluster(t, "a", 1))
		slow := f.connect(method)
		slow.subscribe(fsm.TypeCluster)
		unread := []*response{slow.want("cluster a")}
		// Each ACK is for a response that newer ones have overtaken.
		for i := range 30 {
			time.Sleep(10 * time.Second)
			f.replace(cluster(t, "a", 2+i))
			unread = append(unread, slow.want("cluster a"))
			wantOverdue(t, f)
			if i%3 == 2 {
				slow.ack(unread[0])
				unread = unread[1:]
			}
		}
		time.Sleep(2 * time.Minute)
		wantOverdue(t, f, "p1")
		for _, r := range unread {
			slow.ack(r)
		}
		time.Sleep(time.Hour)
		wantOverdue(t, f)
	})
}

func TestUnsubscribedTypeIsNotOverdue(t *testing.T) {
	bothProtocols(t, func(t *testing.T, method string) {
		f := newFixture(t)
		f.replace(cluster(t, "a", 1))
		f.endpoints("a", 1)
		c := f.connect(method)
		c.subscribe(fsm.TypeEndpoints, "a")
		c.want("endpoints a")
		if c.delta {
			c.send(&discoveryv3.DeltaDiscoveryRequest{TypeUrl: fsm.TypeEndpoints, ResourceNamesUnsubscribe: []string{"a"}})
		} else {
			c.subscribe(fsm.TypeEndpoints)
		}
		time.Sleep(time.Hour)
		wantOverdue(t, f)

		// The time without a subscription does not count later either.
		c.subscribe(fsm.TypeEndpoints, "a")
		time.Sleep(30 * time.Second)
		wantOverdue(t, f)
		time.Sleep(time.Minute)
		wantOverdue(t, f, "p1")
	})
}
