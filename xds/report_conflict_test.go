package xds

import (
	"testing"
	"time"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

func TestProxyIDOfAnotherFleet(t *testing.T) {
	// Without a pause, the second proxy connects before the first one is recorded.
	for name, pause := range map[string]time.Duration{"later": time.Second, "simultaneously": 0} {
		t.Run(name, func(t *testing.T) {
			simulated(t, func(t *testing.T) {
				f := newRollouts(t, func(c *Config) { c.ProxyGrace, c.ReportInterval = 5*time.Second, time.Second })
				f.fleet("default", "other")
				f.replace(cluster(t, "web", 1))
				f.replaceIn("default", "other", cluster(t, "other", 1))
				connect := func(fleet string) (*client, *response) {
					c := f.connectAs(adsDelta, node("p1", fleet, ""))
					c.subscribe(fsm.TypeCluster)
					return c, c.want("cluster " + fleet)
				}
				owner, _ := connect("web")
				time.Sleep(pause)
				other, offer := connect("other")
				other.nack(offer, "forged")
				time.Sleep(5 * time.Second)
				if p := f.proxy("p1"); p.Fleet != "web" || len(p.Streams) != 1 || len(p.Rejections) > 0 {
					t.Fatalf("the record is %v", p)
				}
				live := f.server.answerStreams(&fsmpb.StreamsQuery{Tenant: "default", Proxies: []string{"p1"}}).Streams
				if n := f.server.reporter.streamsOf(Identity{"default", "web", "p1"}); len(live) != 1 || n != 1 {
					t.Errorf("the proxy's streams are %v, and %d count towards its limit", live, n)
				}

				owner.close()
				time.Sleep(3 * time.Second)
				if p := f.proxy("p1"); p.Fleet != "web" {
					t.Fatalf("during the grace period, the record is %v", p)
				}
				testkit.Until(t, "the proxy has moved", func() bool { return f.proxy("p1").Fleet == "other" && f.streamsOf("p1") == 1 })
			})
		})
	}
}

func TestAgentsKeepTheirRecordWhileDisconnected(t *testing.T) {
	simulated(t, func(t *testing.T) {
		m, envoy := newMachine(t)
		envoy.close()
		time.Sleep(2 * time.Minute)
		conn := m.dialAs(m.ca.issue(fleetName+"2", time.Hour))
		m.connectOn(conn, adsDelta, node("p0", "web2", "")).subscribe(fsm.TypeCluster)
		time.Sleep(5 * time.Second)
		if p := m.proxy("p0"); p.Fleet != "web" || len(p.Streams) > 0 {
			t.Fatalf("the record is %v", p)
		}
		m.do(&fsmpb.Command{Op: &fsmpb.Command_RemoveAgent{RemoveAgent: &fsmpb.RemoveAgent{Tenant: "default", Id: "p0"}}})
		testkit.Until(t, "the ID is free", func() bool { return m.proxy("p0").GetFleet() == "web2" })
	})
}
