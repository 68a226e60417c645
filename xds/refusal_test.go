package xds

import (
	"strings"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

func (f *fixture) refusalsOf(proxy string) []*fsmpb.ProxyRefusal {
	f.t.Helper()
	a, err := f.server.Answer(f.t.Context(), &fsmpb.Query{Query: &fsmpb.Query_Streams{Streams: &fsmpb.StreamsQuery{
		Tenant: "default", Proxies: []string{proxy},
	}}})
	check(f.t, err)
	return a.GetStreams().GetRefusals()
}

// A node remembers whom it refuses, and why, until the proxy is served.
func TestRefusedProxiesAreRemembered(t *testing.T) {
	simulated(t, func(t *testing.T) {
		a, other := newAuthority(t), newAuthority(t)
		f := newFixture(t, a.serve)
		f.raiseLevel()
		expired, revoked := a.issue(fleetName+"/proxy/expired", time.Second), a.issue(fleetName+"/proxy/revoked", time.Hour)
		past := other.issue(fleetName+"/proxy/past", time.Second)
		f.revoke(revoked)
		time.Sleep(2 * time.Second)
		for id, c := range map[string]struct {
			open  func() error
			kind  string
			words string
		}{
			"expired": {func() error { return f.open(f.dialAs(expired), "client status", "", "", "") }, "expired", "its certificate expired at "},
			"revoked": {func() error { return f.open(f.dialAs(revoked), "client status", "", "", "") }, "revoked", "has been revoked"},
			// An authority that is not trusted says nothing about when its certificates end.
			"past": {func() error { return f.open(f.dialAs(past), "client status", "", "", "") }, "unknown_authority", "do not trust"},
			"stranger": {func() error {
				return f.open(f.dialAs(other.issue(fleetName+"/proxy/stranger", time.Hour)), "client status", "", "", "")
			}, "unknown_authority", "do not trust"},
			"p1": {func() error {
				return f.open(f.dialAs(a.issue(fleetName+"/proxy/p1", time.Hour)), "client status", "", "", "acme")
			}, "identity", `in tenant "acme"`},
			"p3": {func() error {
				return f.open(f.dialAs(a.issue(fleetName+"/proxy/p2", time.Hour)), "client status", "p3", "", "")
			}, "identity", "/proxy/p2"},
		} {
			if c.open() == nil {
				t.Fatalf("%s is not refused", id)
			}
			testkit.Until(t, "the refusal of "+id+" is remembered", func() bool { return len(f.refusalsOf(id)) == 1 })
			if r := f.refusalsOf(id)[0]; r.Kind != c.kind || r.Proxy != id || r.Peer == "" || r.Since == 0 || r.At < r.Since || !strings.Contains(r.Reason, c.words) {
				t.Errorf("%s: %v", id, r)
			}
		}
		began := f.refusalsOf("p1")[0].Since
		time.Sleep(time.Second)
		p1 := a.issue(fleetName+"/proxy/p1", time.Hour)
		_ = f.open(f.dialAs(p1), "client status", "", "", "acme")
		if r := f.refusalsOf("p1")[0]; r.Since != began || r.At == began {
			t.Errorf("a second refusal: %v", r)
		}
		c := f.connectOn(f.dialAs(p1), adsDelta, node("", "", ""))
		c.subscribe("type.googleapis.com/envoy.config.cluster.v3.Cluster")
		testkit.Until(t, "the refusal is forgotten", func() bool { return len(f.refusalsOf("p1")) == 0 })
	})
}
