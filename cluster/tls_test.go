package cluster

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"log/slog"
	"math/big"
	"net"
	"net/url"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/cluster/clusterpb"
	"github.com/org/envoy-control-plane/cluster/transport"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

const testDomain = "test.internal"

// authority signs the certificates of nodes.
type authority struct {
	t    testing.TB
	cert *x509.Certificate
	key  *ecdsa.PrivateKey
}

func newAuthority(t testing.TB) *authority {
	t.Helper()
	a := &authority{t: t, cert: &x509.Certificate{IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign}}
	var der []byte
	der, a.key = a.sign(a.cert)
	var err error
	a.cert, err = x509.ParseCertificate(der)
	must(t, err)
	return a
}

func (a *authority) sign(c *x509.Certificate) ([]byte, *ecdsa.PrivateKey) {
	a.t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	must(a.t, err)
	by := a.key
	if by == nil {
		by = key
	}
	c.SerialNumber, c.NotBefore, c.NotAfter = big.NewInt(time.Now().UnixNano()), time.Now().Add(-time.Hour), time.Now().Add(24*time.Hour)
	der, err := x509.CreateCertificate(rand.Reader, c, a.cert, key.Public(), by)
	must(a.t, err)
	return der, key
}

// certify makes the settings of somebody with a certificate of this name.
func (a *authority) certify(name string, dial, only bool) *transport.TLS {
	a.t.Helper()
	u, err := url.Parse(name)
	must(a.t, err)
	der, key := a.sign(&x509.Certificate{
		URIs: []*url.URL{u}, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth, x509.ExtKeyUsageServerAuth},
	})
	own, roots := []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}}, x509.NewCertPool()
	roots.AddCert(a.cert)
	return &transport.TLS{
		TrustDomain: testDomain, Dial: dial, Only: only,
		Server: &tls.Config{MinVersion: tls.VersionTLS13, Certificates: own, ClientAuth: tls.RequireAndVerifyClientCert, ClientCAs: roots},
		Client: &tls.Config{
			MinVersion: tls.VersionTLS13, Certificates: own, InsecureSkipVerify: true, // certificates name no hosts
			VerifyConnection: func(s tls.ConnectionState) error {
				_, err := s.PeerCertificates[0].Verify(x509.VerifyOptions{Roots: roots})
				return err
			},
		},
	}
}

func (a *authority) node(id string, dial, only bool) *transport.TLS {
	a.t.Helper()
	return a.certify("spiffe://"+testDomain+"/node/"+id, dial, only)
}

// logBook keeps what is logged.
type logBook struct {
	mu   sync.Mutex
	text strings.Builder
}

func (b *logBook) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(p)
}

func (b *logBook) logger() *slog.Logger { return slog.New(slog.NewTextHandler(b, nil)) }

func (b *logBook) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.String()
}

// serverAt runs a Raft port, which accepts whoever proves who it is.
func serverAt(t *testing.T, id string, p *transport.TLS, ln net.Listener, log *slog.Logger) {
	t.Helper()
	mux := transport.NewMux(ln, &liar{welcome: &clusterpb.Welcome{ServerId: id, ClusterId: "c"}}, p, log)
	go func() { _ = mux.Run(t.Context()) }()
	go func() {
		for {
			if _, err := mux.RPC().Accept(); err != nil {
				return
			}
		}
	}()
}

// Whoever calls, or answers, must have the certificate of the node that it claims to be. The log of the node
// that refuses says why.
func TestNodesProveWhoTheyAre(t *testing.T) {
	simulated(t, func(t *testing.T) {
		a := newAuthority(t)
		good := func(id string) *transport.TLS { return a.node(id, true, true) }
		nameless := good("n2")
		nameless.Client.Certificates = nil
		old := good("n2")
		old.Client.MinVersion, old.Client.MaxVersion = tls.VersionTLS12, tls.VersionTLS12
		for name, c := range map[string]struct {
			server, client *transport.TLS
			target         string
			byServer       bool
			reason         string // "": they accept each other
		}{
			"both are who they say":        {server: good("n1"), client: good("n2"), target: "n1/1"},
			"whoever answers":              {server: good("n1"), client: good("n2")},
			"plain while that is accepted": {server: a.node("n1", true, false), client: a.node("n2", false, false), target: "n1/1"},
			"another node calls":           {server: good("n1"), client: good("n3"), byServer: true, reason: "n2/1 presented the certificate of a different node, n3"},
			"a proxy calls":                {server: good("n1"), client: a.certify("spiffe://"+testDomain+"/tenant/t/fleet/f/proxy/n2", true, true), byServer: true, reason: "presented a proxy certificate"},
			"another cluster calls":        {server: good("n1"), client: a.certify("spiffe://other/node/n2", true, true), byServer: true, reason: "trust domain"},
			"another authority's node calls": {server: good("n1"), client: func() *transport.TLS {
				p := good("n2")
				p.Client.Certificates = newAuthority(t).node("n2", true, true).Client.Certificates
				return p
			}(), byServer: true, reason: "unknown authority"},
			"one without a certificate":   {server: good("n1"), client: nameless, byServer: true, reason: "didn't provide a certificate"},
			"one with an old TLS":         {server: good("n1"), client: old, byServer: true, reason: "unsupported versions"},
			"one without TLS":             {server: good("n1"), client: a.node("n2", false, false), byServer: true, reason: "does not use TLS"},
			"TLS where there is none":     {client: good("n2"), byServer: true, reason: "this node does not"},
			"another node answers":        {server: good("n3"), client: good("n2"), reason: "n1/1 presented the certificate of a different node, n3"},
			"a proxy answers":             {server: a.certify("spiffe://"+testDomain+"/tenant/t/fleet/f", true, true), client: good("n2"), reason: "presented a proxy certificate"},
			"another cluster answers":     {server: a.certify("spiffe://other/node/n1", true, true), client: good("n2"), reason: "trust domain"},
			"another authority's answers": {server: newAuthority(t).node("n1", true, true), client: good("n2"), reason: "unknown authority"},
		} {
			ln, err := wires.Listen(t.Context(), "tcp", "127.0.0.1:0")
			must(t, err)
			var there, here logBook
			serverAt(t, "n1/1", c.server, ln, there.logger())
			d := transport.NewDialer(wires.Dial, &liar{welcome: &clusterpb.Welcome{ServerId: "n2/1", ClusterId: "c"}}, c.client, here.logger())
			conn, _, err := d.Connect(t.Context(), clusterpb.Hello_RPC, c.target, ln.Addr().String())
			if err == nil {
				conn.Close()
			}
			if (err == nil) != (c.reason == "") {
				t.Errorf("%s: %v", name, err)
			}
			time.Sleep(time.Second) // simulated: both sides have finished
			said := here.String()
			if c.byServer {
				said = there.String()
			}
			if !strings.Contains(said, c.reason) || (c.reason == "") != (said == "") {
				t.Errorf("%s: the log says %q", name, said)
			}
		}
	})
}

// A server that accepts a call for another one is not believed.
func TestAnswerOfAnotherServerIsRefused(t *testing.T) {
	simulated(t, func(t *testing.T) {
		a := newAuthority(t)
		ln, err := wires.Listen(t.Context(), "tcp", "127.0.0.1:0")
		must(t, err)
		serverAt(t, "n1/1", a.node("n1", true, true), ln, logger(t, "n1"))
		d := transport.NewDialer(wires.Dial, &liar{welcome: &clusterpb.Welcome{ServerId: "n2/1"}}, a.node("n2", true, true), logger(t, "n2"))
		if _, _, err := d.Connect(t.Context(), clusterpb.Hello_RAFT, "n3/1", ln.Addr().String()); err == nil || !strings.Contains(err.Error(), "reached n1/1 instead of n3/1") {
			t.Error(err)
		}
	})
}

// pipes is a listener whose connections have no buffers: a write waits for the reader.
type pipes chan net.Conn

func (p pipes) Accept() (net.Conn, error) {
	if c, ok := <-p; ok {
		return c, nil
	}
	return nil, net.ErrClosed
}
func (p pipes) Close() error   { return nil }
func (p pipes) Addr() net.Addr { return &net.TCPAddr{} }

// A connection closes at once, although the other side reads nothing: TLS would first wait to send
// its last message.
func TestDeadPeerDelaysNoClose(t *testing.T) {
	simulated(t, func(t *testing.T) {
		a := newAuthority(t)
		ln := make(pipes, 1)
		defer close(ln)
		serverAt(t, "n1/1", a.node("n1", true, true), ln, logger(t, "n1"))
		dial := func(context.Context, string, string) (net.Conn, error) {
			here, there := net.Pipe()
			ln <- there
			return here, nil
		}
		d := transport.NewDialer(dial, &liar{welcome: &clusterpb.Welcome{ServerId: "n2/1"}}, a.node("n2", true, true), logger(t, "n2"))
		conn, _, err := d.Connect(t.Context(), clusterpb.Hello_RPC, "n1/1", "n1")
		must(t, err)
		began := time.Now()
		conn.Close()
		if took := time.Since(began); took > 0 {
			t.Errorf("it took %s", took)
		}
	})
}

// A node with a certificate asks, promises and reports only for itself. A member passes on what others ask.
func TestNodesSpeakForThemselves(t *testing.T) {
	simulated(t, func(t *testing.T) {
		a := newAuthority(t)
		s := newSites(t, 1, func(_ int, _ *Config, d *Deps) { d.PeerTLS = a.node("n1", true, true) })[0]
		s.up()
		awaitReady(t, s)
		self := &liar{welcome: &clusterpb.Welcome{ServerId: "n2/1", ClusterId: s.node.ident.ClusterID()}}
		d := transport.NewDialer(wires.Dial, self, a.node("n2", true, true), logger(t, "n2"))
		p := newPeers(d, func(string) []string { return []string{s.cfg.address()} }, nil)
		defer p.close()
		client, err := p.clientOf(s.node.ident.ServerID())
		must(t, err)
		join := func(id string, forwarded bool) error {
			outcome, err := client.Join(t.Context(), &clusterpb.JoinRequest{ServerId: id, Address: "127.0.0.1:1", SupportedLevel: fsm.SupportedLevel, Forwarded: forwarded})
			return errors.Join(err, errorOf(outcome))
		}
		promise := func(coordinator string) error {
			_, err := client.Promise(t.Context(), &clusterpb.PromiseRequest{Promise: &clusterpb.Promise{Coordinator: coordinator}})
			return err
		}
		report := func(node string) error {
			body, err := proto.Marshal(&fsmpb.Command{Op: &fsmpb.Command_ReportProxies{ReportProxies: &fsmpb.ReportProxies{Node: node, NodeStart: 1, Batch: 1}}})
			must(t, err)
			reply, err := client.Propose(t.Context(), &clusterpb.ProposeRequest{Command: body})
			return errors.Join(err, errorOf(reply.GetOutcome()))
		}
		for what, err := range map[string]error{
			"join": join("n9/1", false), "join, as if for another one": join("n9/1", true), "promise": promise("n9/1"), "report": report("n1"),
		} {
			if err == nil {
				t.Errorf("%s: n2 spoke for another node", what)
			}
		}
		must(t, errors.Join(promise("n2/1"), report("n2"), join("n2/1", false)))
		must(t, join("n9/1", true)) // n2 is a member now
	})
}

// Three rolling restarts lead a running cluster from plain connections to TLS. No write fails.
func TestRollingChangeToTLS(t *testing.T) {
	simulated(t, func(t *testing.T) {
		a := newAuthority(t)
		sites := newSites(t, 3, slowElections)
		upAll(sites)
		awaitReady(t, sites...)
		connections := func() (plain, secure int64) {
			for _, s := range sites {
				p, q := s.node.rt.Load().mux.Connections()
				plain, secure = plain+p, secure+q
			}
			return plain, secure
		}
		for _, step := range []struct {
			name       string
			dial, only bool
		}{{"accept", false, false}, {"dial", true, false}, {"only", true, true}} {
			if plain, _ := connections(); (plain == 0) != step.only {
				t.Errorf("%d plain connections before %s", plain, step.name)
			}
			for _, s := range sites {
				restartUnderLoad(t, sites, s, step.name, func() { s.deps.PeerTLS = a.node(s.cfg.NodeID, step.dial, step.only) })
			}
		}
		if plain, secure := connections(); plain != 0 || secure == 0 {
			t.Errorf("%d plain connections, %d with TLS", plain, secure)
		}
	})
}
