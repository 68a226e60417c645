package xds

import (
	"crypto/tls"
	"slices"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/fsm"
)

func TestExpiredProxies(t *testing.T) {
	simulated(t, func(t *testing.T) {
		a := newAuthority(t)
		f := newFixture(t, a.serve)
		f.raiseLevel()
		f.replace(cluster(t, "a", 1))
		refuse := func(c tls.Certificate) {
			t.Helper()
			time.Sleep(2 * time.Second)
			conn := f.dialAs(c)
			defer conn.Close()
			if f.open(conn, "client status", "", "", "") == nil {
				t.Fatal("the certificate was accepted")
			}
		}
		want := func(proxies ...string) {
			t.Helper()
			time.Sleep(time.Second)
			var got []string
			for _, finding := range f.server.ExpiredProxies() {
				got = append(got, finding.Proxy.Fleet+"/"+finding.Proxy.Name)
			}
			if !slices.Equal(got, proxies) {
				t.Errorf("got %q, want %q", got, proxies)
			}
		}
		refuse(newAuthority(t).issue(fleetName+"/proxy/stranger", time.Second))
		refuse(a.issue("tenant/default/fleet/deleted/proxy/p0", time.Second))
		want()

		refuse(a.issue(fleetName+"/proxy/p1", time.Second))
		refuse(a.issue(fleetName+"/proxy/p2", time.Second))
		time.Sleep(time.Minute)
		want("web/p1")
		renewed := f.dialAs(a.issue(fleetName+"/proxy/p1", time.Hour))
		f.connectOn(renewed, adsDelta, node("", "", "")).subscribe(fsm.TypeCluster)
		want("web/p2")
		time.Sleep(expiredListedFor)
		want()

		refuse(a.issue(fleetName, time.Second))
		want("web/")
	})
}
