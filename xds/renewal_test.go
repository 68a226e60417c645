package xds

import (
	"crypto/tls"
	"crypto/x509"
	"testing"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

func TestConnectionEndsOnceBeforeTheAlert(t *testing.T) {
	const day = 24 * time.Hour
	for _, lifetime := range []time.Duration{time.Minute, day, 30 * day, 3650 * day} {
		start := time.Now()
		cert := &x509.Certificate{NotBefore: start, NotAfter: start.Add(lifetime)}
		validity := &fsmpb.Certificate{NotBefore: start.UnixNano(), NotAfter: cert.NotAfter.UnixNano()}
		percents := map[time.Duration]bool{}
		for range 200 {
			first := endOf(cert, start)
			percent := first.Sub(start) / (lifetime / 100)
			if percent < 70 || percent > 75 || fsm.ExpiresSoon(validity, first) {
				t.Fatalf("the first connection ends after %s of %s", first.Sub(start), lifetime)
			}
			percents[percent] = true
			if left := cert.NotAfter.Sub(endOf(cert, first)); left < 0 || left > min(maxEarly, lifetime/10) {
				t.Fatalf("the second connection ends %s before the end of %s", left, lifetime)
			}
		}
		if len(percents) < 3 {
			t.Errorf("the connections end together: %v", percents)
		}
	}
}

// A canary is disconnected while it has a revision on trial, and returns with or without a new certificate.
func TestReconnectForRenewalDuringARollout(t *testing.T) {
	const lifetime = 20 * time.Minute
	for name, renewed := range map[string]bool{"renewed": true, "not renewed": false} {
		t.Run(name, func(t *testing.T) {
			bothProtocols(t, func(t *testing.T, method string) {
				a := newAuthority(t)
				f := newRollouts(t, a.serve)
				f.replace(cluster(t, "a", 1))
				connect := func(cert tls.Certificate) *client {
					return f.connectOn(f.dialAs(cert), method, node("p0", "web", ""))
				}
				cert := a.issue(fleetName, lifetime)
				expiry := cert.Leaf.NotAfter
				c := connect(cert)
				c.subscribe(fsm.TypeCluster)
				c.accept("cluster a")
				testkit.Until(t, "the proxy is in the state", func() bool { return f.proxy("p0") != nil })
				f.advance()
				time.Sleep(lifetime * 2 / 3)
				f.replace(cluster(t, "a", 2))
				have := c.accept("cluster a")

				time.Sleep(lifetime / 10)
				wantCode(t, c.end(), codes.Unavailable, "renewed certificate")
				testkit.Until(t, "the proxy is gone", func() bool { return f.provenConns() == 0 && len(f.proxy("p0").Streams) == 0 })
				if renewed {
					cert = a.issue(fleetName, lifetime)
				}
				again := connect(cert)
				if again.version = c.version; again.delta {
					again.resume(fsm.TypeCluster, have.versions)
				} else {
					again.subscribe(fsm.TypeCluster)
				}
				time.Sleep(time.Until(expiry.Add(-lifetime / 8)))
				again.wantNothing()

				p := f.proxy("p0")
				if len(p.Streams) != 1 || fsm.ExpiresSoon(p.Credential, time.Now()) == renewed {
					t.Errorf("want one stream, and an alert only without a renewal: %v", p)
				}
				r, _ := f.current().Rollout("default", "web", 0)
				if r.To != 2 || r.Trial == nil || len(r.Trial.Absent) > 0 || p.RestartedAt != 0 || len(p.StableRestarts) > 0 {
					t.Errorf("the reconnection counts as a loss or a restart: %v, %v", r, p)
				}
			})
		})
	}
}
