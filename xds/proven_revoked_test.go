package xds

import (
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// A node that catches up applies the revocation and the new secret at the same moment.
func TestNewSecretDoesNotOvertakeARevocation(t *testing.T) {
	bothProtocols(t, func(t *testing.T, method string) {
		a := newAuthority(t)
		f := newFixture(t, a.serve)
		f.raiseLevel()
		f.replace(cluster(t, "a", 1), listenerWithSecrets(t, "tls"))
		f.secret("tls", "leaked")
		stolen := a.issue(fleetName, time.Hour)
		thief := f.connectOn(f.dialAs(stolen), method, node("p2", "web", ""))
		honest := f.connectOn(f.dialAs(a.issue(fleetName, time.Hour)), method, node("p3", "web", ""))
		for _, c := range []*client{thief, honest} {
			c.subscribe(fsm.TypeSecret, "tls")
			c.accept("secret tls")
		}

		f.lag(method)
		f.revoke(stolen)
		f.secret("tls", "new")
		f.endLag()

		if got := material(t, honest.accept("secret tls"), "tls"); got != "new" {
			t.Errorf("the other proxy got %q", got)
		}
		wantCode(t, thief.end(), codes.Unauthenticated, "has been revoked")
		if len(thief.responses) > 0 {
			t.Errorf("the revoked proxy got %s", <-thief.responses)
		}
	})
}

func TestRevokedProxyReportsNothingThroughALaggingNode(t *testing.T) {
	bothProtocols(t, func(t *testing.T, method string) {
		a := newAuthority(t)
		f := newFixture(t, a.serve)
		f.raiseLevel()
		f.replace(cluster(t, "a", 1))
		stolen := a.issue(fleetName, time.Hour)

		f.lag(method)
		f.revoke(stolen)
		revokedAt := f.current().Seq()
		thief := f.connectOn(f.dialAs(stolen), method, node("thief", "web", ""))
		thief.subscribe(fsm.TypeCluster)
		thief.nack(thief.want("cluster a"), "roll it back")
		honest := f.connectOn(f.dialAs(a.issue(fleetName, time.Hour)), method, node("honest", "web", ""))
		honest.subscribe(fsm.TypeCluster)
		honest.accept("cluster a")
		time.Sleep(5 * time.Second)
		f.endLag()

		testkit.Until(t, "the other proxy is recorded", func() bool { return f.streamsOf("honest") == 1 })
		wantCode(t, thief.end(), codes.Unauthenticated, "has been revoked")
		time.Sleep(time.Minute)
		for e := range f.current().Events(revokedAt) {
			if strings.Contains(e.String(), "thief") {
				t.Errorf("the revoked proxy caused the event %v", e)
			}
		}
		if !f.server.reporter.idle() {
			t.Error("reports are still waiting")
		}
	})
}
