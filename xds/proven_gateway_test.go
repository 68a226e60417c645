package xds

import (
	"crypto/x509"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/pki"
)

func TestCertificateOfADeletedGateway(t *testing.T) {
	simulated(t, func(t *testing.T) {
		a := newAuthority(t)
		f := newFixture(t, a.serve)
		manual := a.issue(fleetName, time.Hour)
		createGateway := func(uid string) *grpc.ClientConn {
			f.do(&fsmpb.Command{Op: &fsmpb.Command_PutFleet{PutFleet: &fsmpb.PutFleet{
				Tenant: "default", Name: "web", Labels: map[string]string{pki.LabelGatewayUID: uid},
			}}})
			f.replace(cluster(t, uid, 1))
			cert := &x509.Certificate{URIs: manual.Leaf.URIs}
			cert.Subject.CommonName = pki.GatewayPrefix + uid
			return f.dialAs(a.sign(cert, time.Hour))
		}
		first := createGateway("first")
		c := f.connectOn(first, adsDelta, node("p1", "web", ""))
		c.subscribe(fsm.TypeCluster)
		c.accept("cluster first")

		second := createGateway("second")
		wantCode(t, c.end(), codes.Unauthenticated, "the UID first")
		if len(c.responses) > 0 {
			t.Errorf("the predecessor's proxy received %v", <-c.responses)
		}
		wantCode(t, f.open(first, "client status", "p1", "web", ""), codes.Unauthenticated, "the UID first")
		check(t, f.open(second, "client status", "p2", "web", ""))
		check(t, f.open(f.dialAs(manual), "client status", "p3", "web", ""))
	})
}
