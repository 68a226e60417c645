package xds

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"math/big"
	"net/url"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	statusv3 "github.com/envoyproxy/go-control-plane/envoy/service/status/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/status"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// authority certifies nodes and proxies of the trust domain "here".
type authority struct {
	t    testing.TB
	cert *x509.Certificate
	key  *ecdsa.PrivateKey
}

func newAuthority(t testing.TB) *authority {
	t.Helper()
	a := &authority{t: t}
	a.cert = &x509.Certificate{IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign}
	signed := a.sign(a.cert, 1000*time.Hour)
	a.cert, a.key = signed.Leaf, signed.PrivateKey.(*ecdsa.PrivateKey)
	return a
}

func (a *authority) sign(c *x509.Certificate, life time.Duration) tls.Certificate {
	a.t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	check(a.t, err)
	by := a.key
	if by == nil {
		by = key
	}
	c.SerialNumber, c.NotBefore, c.NotAfter = big.NewInt(time.Now().UnixNano()), time.Now().Add(-time.Minute), time.Now().Add(life)
	der, err := x509.CreateCertificate(rand.Reader, c, a.cert, key.Public(), by)
	check(a.t, err)
	leaf, err := x509.ParseCertificate(der)
	check(a.t, err)
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key, Leaf: leaf}
}

// issue returns a certificate with a name such as "tenant/acme/fleet/web".
func (a *authority) issue(name string, life time.Duration) tls.Certificate {
	a.t.Helper()
	u, err := url.Parse("spiffe://here/" + name)
	check(a.t, err)
	return a.sign(&x509.Certificate{
		URIs: []*url.URL{u}, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth, x509.ExtKeyUsageServerAuth},
	}, life)
}

// serve makes a server take TLS.
func (a *authority) serve(c *Config) {
	a.t.Helper()
	pool := x509.NewCertPool()
	pool.AddCert(a.cert)
	c.PlainSecrets = false
	c.TLS = &TLS{TrustDomain: "here", Server: &tls.Config{
		MinVersion: tls.VersionTLS13, Certificates: []tls.Certificate{a.issue("node/node-1", 1000*time.Hour)},
		ClientAuth: tls.RequireAndVerifyClientCert, ClientCAs: pool, SessionTicketsDisabled: true,
	}}
}

// dialAs connects with certificates, or without one.
func (f *fixture) dialAs(certs ...tls.Certificate) *grpc.ClientConn {
	f.t.Helper()
	return f.dialWith(f.address, credentials.NewTLS(&tls.Config{Certificates: certs, InsecureSkipVerify: true}))
}

// refuse is Deps.Refused.
func (f *fixture) refuse(r Refusal) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.refusals = append(f.refusals, r)
}

func (f *fixture) lastRefusal() Refusal {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.refusals) == 0 {
		return Refusal{}
	}
	return f.refusals[len(f.refusals)-1]
}

// raiseLevel lets the state hold certificates and the fleets of secrets.
func (f *fixture) raiseLevel() {
	f.t.Helper()
	f.do(&fsmpb.Command{Op: &fsmpb.Command_RaiseLevel{RaiseLevel: &fsmpb.RaiseLevel{Level: fsm.LevelIdentity}}})
}

func (f *fixture) revoke(c tls.Certificate) {
	f.t.Helper()
	f.do(&fsmpb.Command{Op: &fsmpb.Command_RevokeCertificate{RevokeCertificate: &fsmpb.RevokeCertificate{
		Fingerprint: fingerprint(c.Leaf), NotAfter: c.Leaf.NotAfter.UnixNano(),
	}}})
}

const fleetName = "tenant/default/fleet/web"

// The certificate says what the node leaves out, and its fingerprint is reported.
func TestCertificateNamesTheProxy(t *testing.T) {
	bothProtocols(t, func(t *testing.T, method string) {
		a := newAuthority(t)
		f := newFixture(t, a.serve)
		f.raiseLevel()
		f.tenant("acme")
		f.replaceIn("acme", "edge", cluster(t, "a", 1))
		own, shared := a.issue("tenant/acme/fleet/edge/proxy/p1", time.Hour), a.issue("tenant/acme/fleet/edge", time.Hour)
		c := f.connectOn(f.dialAs(own), method, node("", "", ""))
		c.subscribe(fsm.TypeCluster)
		c.accept("cluster a")
		d := f.connectOn(f.dialAs(shared), method, node("p2", "edge", "acme"))
		d.subscribe(fsm.TypeCluster)
		d.accept("cluster a")
		for id, cert := range map[string]tls.Certificate{"p1": own, "p2": shared} {
			testkit.Until(t, id+" is registered with its certificate", func() bool {
				p, _ := f.current().Proxy("acme", id)
				return len(p.GetStreams()) == 1 && p.Streams[0].Certificate == fingerprint(cert.Leaf)
			})
		}
		if n := f.metric("ecp_xds_plain_streams"); n != 0 {
			t.Errorf("%v plain streams", n)
		}
	})
}

// A node cannot claim more than its certificate says, over any of the services.
func TestClaimsBeyondTheCertificate(t *testing.T) {
	t.Parallel()
	for _, method := range []string{adsDelta, adsState, sds + "DeltaSecrets", sds + "StreamSecrets", "metrics", "client status"} {
		t.Run(method, func(t *testing.T) {
			simulated(t, func(t *testing.T) {
				a := newAuthority(t)
				f := newFixture(t, a.serve)
				for name, c := range map[string]struct {
					certificate            string
					proxy, fleet, tenant   string
					code                   codes.Code
					words, reason, counted string
				}{
					"tenant": {fleetName, "p1", "web", "acme", codes.PermissionDenied, `in tenant "acme"`, fleetName, "identity"},
					"fleet":  {fleetName, "p1", "edge", "", codes.PermissionDenied, `of fleet "edge"`, fleetName, "identity"},
					"proxy":  {fleetName + "/proxy/p1", "p2", "web", "", codes.PermissionDenied, `proxy "p2"`, fleetName + "/proxy/p1", "identity"},
					"node":   {"node/node-1", "p1", "web", "", codes.Unauthenticated, "issued to a control plane node", "", "certificate"},
					"domain": {"../there/" + fleetName, "p1", "web", "", codes.Unauthenticated, `"there"`, "", "certificate"},
				} {
					before := f.metric("ecp_xds_refused_total", c.counted)
					cert := a.issue(c.certificate, time.Hour)
					if domain, ok := strings.CutPrefix(c.certificate, "../"); ok {
						u, err := url.Parse("spiffe://" + domain)
						check(t, err)
						cert = a.sign(&x509.Certificate{URIs: []*url.URL{u}}, time.Hour)
					}
					err := f.open(f.dialAs(cert), method, c.proxy, c.fleet, c.tenant)
					wantCode(t, err, c.code, c.words)
					wantCode(t, err, c.code, c.reason)
					if f.metric("ecp_xds_refused_total", c.counted) != before+1 {
						t.Errorf("%s: not counted", name)
					}
					if r := f.lastRefusal(); r.Peer == "" || r.Principal != cert.Leaf.URIs[0].String() || r.Wanted == "" || !strings.Contains(r.Reason, c.words) {
						t.Errorf("%s: told %+v", name, r)
					}
					testkit.Until(t, "the connection is closed", func() bool { return f.provenConns() == 0 })
				}
			})
		})
	}
}

// open sends the first request of a service and returns the error that comes back.
func (f *fixture) open(on *grpc.ClientConn, method, proxy, fleet, tenant string) error {
	f.t.Helper()
	n := node(proxy, fleet, tenant)
	switch method {
	case "metrics":
		s := f.measure(on)
		check(f.t, s.Send(gauges(n, "a")))
		_, err := s.CloseAndRecv()
		return err
	case "client status":
		_, err := statusv3.NewClientStatusDiscoveryServiceClient(on).FetchClientStatus(f.t.Context(), &statusv3.ClientStatusRequest{Node: n})
		return err
	}
	c := f.connectOn(on, method, n)
	c.subscribe(fsm.TypeSecret, "tls")
	return c.end()
}

// Who has no valid certificate does not get past the handshake.
func TestHandshakesThatAreRefused(t *testing.T) {
	simulated(t, func(t *testing.T) {
		a, other := newAuthority(t), newAuthority(t)
		f := newFixture(t, a.serve, func(c *Config) { c.TLS.Only = true })
		expired := a.issue(fleetName, time.Second)
		time.Sleep(2 * time.Second)
		for reason, on := range map[string]*grpc.ClientConn{
			"plain": f.conn, "no_certificate": f.dialAs(), "unknown_authority": f.dialAs(other.issue(fleetName, time.Hour)), "expired": f.dialAs(expired),
			"refused_by_proxy": f.dialWith(f.address, credentials.NewTLS(&tls.Config{ServerName: "x", MinVersion: tls.VersionTLS13})),
		} {
			err := f.open(on, "client status", "p1", "web", "")
			wantCode(t, err, codes.Unavailable, "")
			testkit.Until(t, reason+" is counted", func() bool { return f.metric("ecp_xds_refused_total", reason) > 0 })
		}
	})
}

// Plain connections go on while TLS is introduced, but they get no secrets.
func TestSecretsNeedACertificate(t *testing.T) {
	bothProtocols(t, func(t *testing.T, method string) {
		a := newAuthority(t)
		f := newFixture(t, a.serve)
		f.replace(cluster(t, "a", 1), listenerWithSecrets(t, "tls"))
		f.secret("tls", "one")
		stranger := f.connect(method)
		stranger.subscribe(fsm.TypeSecret, "tls")
		proxy := f.connectOn(f.dialAs(a.issue(fleetName, time.Hour)), method, node("p2", "web", ""))
		proxy.subscribe(fsm.TypeSecret, "tls")
		if r := proxy.accept("secret tls"); material(t, r, "tls") != "one" {
			t.Errorf("got %q", material(t, r, "tls"))
		}
		if stranger.delta {
			stranger.accept("secret -tls")
		}
		f.secret("tls", "two")
		proxy.accept("secret tls")
		stranger.wantNothing()
		stranger.subscribe(fsm.TypeCluster)
		stranger.accept("cluster a")
		stranger.subscribe(fsm.TypeListener)
		stranger.accept("listener l")
		time.Sleep(2 * time.Second)
		if s := f.sync("p1", 0); s.State != fsmpb.ProxySync_PENDING || !strings.Contains(s.WaitingFor, "certificate") {
			t.Errorf("the proxy without secrets is %v", s)
		}
	})
}

// A secret that names fleets reaches only these. A proxy that already has it keeps it.
func TestSecretsOfFleets(t *testing.T) {
	bothProtocols(t, func(t *testing.T, method string) {
		f := newFixture(t)
		f.raiseLevel()
		put := func(material string, fleets ...string) {
			t.Helper()
			plain := marshal(t, genericSecret("tls", material))
			f.do(&fsmpb.Command{Op: &fsmpb.Command_PutSecret{PutSecret: &fsmpb.PutSecret{
				Tenant: "default", Name: "tls", KeyId: "k1", Sealed: append([]byte("default/tls/"), plain...), Hash: fsm.ResourceHash(plain, nil, 0), Fleets: fleets,
			}}})
		}
		for _, fleet := range []string{"web", "edge"} {
			f.replaceIn("default", fleet, listenerWithSecrets(t, "tls"))
		}
		ask := func(proxy, fleet string) *client {
			t.Helper()
			c := f.connectAs(method, node(proxy, fleet, ""))
			c.subscribe(fsm.TypeSecret, "tls")
			return c
		}
		put("one", "web")
		web, edge := ask("p1", "web"), ask("p2", "edge")
		web.accept("secret tls")
		if edge.delta {
			edge.accept("secret -tls")
		}
		edge.wantNothing()
		put("one", "edge")
		edge.accept("secret tls")
		web.wantNothing()
		late := ask("p3", "web")
		late.wantNothing()
		put("two", "edge")
		edge.accept("secret tls")
		for _, c := range []*client{web, late} {
			c.wantNothing()
		}
		all := f.connectAs(method, node("p4", "web", ""))
		all.subscribe(fsm.TypeSecret)
		if all.delta {
			all.accept("secret")
		}
		all.wantNothing()
	})
}

// Within a second of its revocation, a certificate ends everything that was opened with it.
func TestRevokedCertificates(t *testing.T) {
	bothProtocols(t, func(t *testing.T, method string) {
		a := newAuthority(t)
		f := newFixture(t, a.serve)
		f.raiseLevel()
		f.replace(cluster(t, "a", 1))
		bad, good := a.issue(fleetName, time.Hour), a.issue(fleetName, time.Hour)
		on := f.dialAs(bad)
		c, other := f.connectOn(on, method, node("p1", "web", "")), f.connectOn(f.dialAs(good), method, node("p2", "web", ""))
		for _, c := range []*client{c, other} {
			c.subscribe(fsm.TypeCluster)
			c.accept("cluster a")
		}
		testkit.Until(t, "registered", func() bool { return f.streamsOf("p1") == 1 })
		metrics := f.measure(on)
		check(t, metrics.Send(gauges(node("p1", "web", ""), "a")))
		testkit.Until(t, "metrics come", func() bool { return f.meters.len() == 1 })

		began := time.Now()
		f.revoke(bad)
		wantCode(t, c.end(), codes.Unauthenticated, "has been revoked")
		wantEnd(t, metrics, codes.Unauthenticated, "has been revoked")
		testkit.Until(t, "the connection is closed", func() bool { return f.provenConns() == 1 })
		if took := time.Since(began); took > time.Second+f.server.conns.after {
			t.Errorf("it took %v", took)
		}
		synctest.Wait() // the client knows that the connection is closed
		if err := f.open(on, method, "p1", "web", ""); status.Code(err) != codes.Unauthenticated {
			t.Errorf("a new connection ends with %v", err)
		}
		f.replace(cluster(t, "a", 2))
		other.accept("cluster a")
		if r := f.lastRefusal(); !strings.Contains(r.Reason, fingerprint(bad.Leaf)) {
			t.Errorf("told %+v", r)
		}
		testkit.Until(t, "the reason is reported", func() bool {
			return slices.ContainsFunc(slices.Collect(f.current().Events(0)), func(e *fsmpb.Event) bool {
				return strings.Contains(e.GetProxyDisconnected().GetReason(), "has been revoked")
			})
		})
	})
}

func (f *fixture) provenConns() int {
	f.server.mu.Lock()
	defer f.server.mu.Unlock()
	return len(f.server.proven)
}

// Connections end in the last minutes before their certificates expire, not all at once.
func TestExpiringCertificates(t *testing.T) {
	bothProtocols(t, func(t *testing.T, method string) {
		a := newAuthority(t)
		f := newFixture(t, a.serve)
		f.replace(cluster(t, "a", 1))
		cert := a.issue(fleetName, 2*time.Hour)
		time.Sleep(90 * time.Minute) // past renewalFrom
		early := map[time.Duration]bool{}
		var clients []*client
		for _, id := range []string{"p1", "p2", "p3", "p4", "p5"} {
			c := f.connectOn(f.dialAs(cert), method, node(id, "web", ""))
			c.subscribe(fsm.TypeCluster)
			c.accept("cluster a")
			clients = append(clients, c)
		}
		time.Sleep(time.Until(cert.Leaf.NotAfter.Add(-maxEarly - time.Second)))
		for _, c := range clients {
			c.wantNothing()
		}
		for n := len(clients); n > 0; time.Sleep(certificateCheck) {
			if left := f.server.Streams(); left < n {
				n, early[time.Until(cert.Leaf.NotAfter).Truncate(time.Second)] = left, true
			}
		}
		if len(early) < 3 {
			t.Errorf("they all end at the same time: %v", early)
		}
		for _, c := range clients {
			wantCode(t, c.end(), codes.Unavailable, "the certificate expires at")
		}
		if time.Now().After(cert.Leaf.NotAfter.Add(time.Second)) {
			t.Error("a stream went on without a valid certificate")
		}
		testkit.Until(t, "the connections are closed", func() bool { return f.provenConns() == 0 })
	})
}

// A proxy that comes back with its next certificate stays connected. One that still has the old one
// in its last minutes is not sent away again and again.
func TestRenewedCertificates(t *testing.T) {
	simulated(t, func(t *testing.T) {
		a := newAuthority(t)
		f := newFixture(t, a.serve)
		f.replace(cluster(t, "a", 1))
		old := a.issue(fleetName, 2*time.Hour)
		time.Sleep(time.Until(old.Leaf.NotAfter.Add(-time.Minute)))
		connect := func(id string, cert tls.Certificate) *client {
			c := f.connectOn(f.dialAs(cert), adsDelta, node(id, "web", ""))
			c.subscribe(fsm.TypeCluster)
			c.accept("cluster a")
			return c
		}
		late := make([]*client, 20)
		for i := range late {
			late[i] = connect(fmt.Sprint("late-", i), old)
		}
		renewed := connect("renewed", a.issue(fleetName, 2*time.Hour))
		time.Sleep(time.Until(old.Leaf.NotAfter.Add(-time.Second)))
		if n := f.server.Streams(); n != len(late)+1 {
			t.Errorf("%d of %d streams are left before the old certificate expires", n, len(late)+1)
		}
		time.Sleep(time.Until(old.Leaf.NotAfter.Add(certificateCheck)))
		for _, c := range late {
			wantCode(t, c.end(), codes.Unavailable, "the certificate expires at")
		}
		f.replace(cluster(t, "a", 2))
		renewed.accept("cluster a")
	})
}

// Client status shows a fleet's certificate the fleet, and a proxy's certificate only the proxy.
func TestClientStatusNeedsTheCertificate(t *testing.T) {
	simulated(t, func(t *testing.T) {
		a := newAuthority(t)
		f := newFixture(t, a.serve)
		for _, fleet := range []string{"web", "edge"} {
			f.replaceIn("default", fleet, cluster(t, "of-"+fleet, 1))
		}
		for _, p := range [][2]string{{"p1", "web"}, {"p2", "web"}, {"p3", "edge"}, {"p1", "edge"}, {"p1", "web"}} {
			c := f.connectAs(adsDelta, node(p[0], p[1], ""))
			c.subscribe(fsm.TypeCluster)
			c.accept("cluster of-" + p[1])
			testkit.Until(t, "registered", func() bool { return f.proxy(p[0]).GetFleet() == p[1] })
		}
		testkit.Until(t, "all are registered", func() bool { return f.streamsOf("p1") == 3 })
		for name, want := range map[string]string{
			fleetName: "p1:of-web p2:of-web", fleetName + "/proxy/p2": "p2:of-web", "tenant/default/fleet/edge": "p3:of-edge", "tenant/acme/fleet/web": "",
		} {
			answer, err := statusv3.NewClientStatusDiscoveryServiceClient(f.dialAs(a.issue(name, time.Hour))).FetchClientStatus(t.Context(), &statusv3.ClientStatusRequest{})
			check(t, err)
			var got []string
			for _, c := range answer.Config {
				for _, r := range c.GenericXdsConfigs {
					got = append(got, c.Node.Id+":"+r.Name)
				}
			}
			if strings.Join(got, " ") != want {
				t.Errorf("%s sees %q, want %q", name, got, want)
			}
		}
	})
}

// The streams of one proxy are bounded; those of others are not affected.
func TestStreamsOfAProxyAreBounded(t *testing.T) {
	simulated(t, func(t *testing.T) {
		f := newFixture(t)
		f.replace(cluster(t, "a", 1))
		for range maxProxyStreams {
			c := f.connect(adsDelta)
			c.subscribe(fsm.TypeCluster)
			c.accept("cluster a")
		}
		c := f.connect(adsDelta)
		c.subscribe(fsm.TypeCluster)
		wantCode(t, c.end(), codes.ResourceExhausted, "100 concurrent streams")
		if r := f.lastRefusal(); r.Peer == "" || r.Principal != "" || !strings.Contains(r.Wanted, "p1") {
			t.Errorf("told %+v", r)
		}
		c = f.connectAs(adsDelta, node("p2", "web", ""))
		c.subscribe(fsm.TypeCluster)
		c.accept("cluster a")
	})
}
