package agentapi

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"io"
	"net"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func newKey() *ecdsa.PrivateKey { return must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader)) }

type testCA struct {
	cert *x509.Certificate
	key  *ecdsa.PrivateKey
}

func newCA() testCA {
	key, template := newKey(), &x509.Certificate{
		IsCA: true, BasicConstraintsValid: true, NotBefore: time.Now().AddDate(-1, 0, 0), NotAfter: time.Now().AddDate(1, 0, 0),
	}
	return testCA{must(x509.ParseCertificate(must(x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)))), key}
}

func (ca testCA) pem() string {
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: ca.cert.Raw}))
}

// issue returns a chain whose leaf is valid for the two hours around now+shift.
func (ca testCA) issue(id string, shift time.Duration) tls.Certificate {
	key, at := newKey(), time.Now().Add(shift)
	template := &x509.Certificate{
		URIs: []*url.URL{must(url.Parse(id))}, NotBefore: at.Add(-time.Hour), NotAfter: at.Add(time.Hour),
	}
	leaf := must(x509.CreateCertificate(rand.Reader, template, ca.cert, key.Public(), ca.key))
	return tls.Certificate{Certificate: [][]byte{leaf, ca.cert.Raw}, PrivateKey: key}
}

const nodeID = "spiffe://here/node/cp-0"

// fakeNode answers every request with the same response. If that is nil, it hangs up instead.
type fakeNode struct {
	address  string
	requests atomic.Int32
	stop     func()
}

func startNode(t *testing.T, cert tls.Certificate, protocol string, response any) *fakeNode {
	ln := must(tls.Listen("tcp", "127.0.0.1:0", &tls.Config{
		Certificates: []tls.Certificate{cert}, NextProtos: []string{protocol}, ClientAuth: tls.RequireAnyClientCert,
	}))
	var serving sync.WaitGroup
	n := &fakeNode{address: ln.Addr().String(), stop: func() { ln.Close(); serving.Wait() }}
	t.Cleanup(n.stop)
	status := "200 OK"
	if _, refused := response.(*Error); refused {
		status = "409 Conflict"
	}
	serving.Go(func() {
		for conn, err := ln.Accept(); err == nil; conn, err = ln.Accept() {
			if _, err := conn.Read(make([]byte, 4096)); err == nil {
				n.requests.Add(1)
				if response != nil {
					_, _ = io.WriteString(conn, "HTTP/1.1 "+status+"\r\n\r\n"+string(must(json.Marshal(response))))
				}
			}
			conn.Close()
		}
	})
	return n
}

func (ca testCA) client(addresses ...string) *Client {
	return must(Token{Addresses: addresses, TrustDomain: "here", Pin: KeyHash(ca.cert)}.Client(newKey()))
}

func TestUnverifiedServersReceiveNothing(t *testing.T) {
	ca, other := newCA(), newCA()
	borrowed := other.issue(nodeID, 0)
	borrowed.Certificate = append(borrowed.Certificate, ca.cert.Raw)
	for name, c := range map[string]struct {
		cert     tls.Certificate
		protocol string
		want     error
	}{
		"another cluster":        {other.issue(nodeID, 0), ALPN, ErrUntrusted},
		"pinned CA did not sign": {borrowed, ALPN, ErrUntrusted},
		"another trust domain":   {ca.issue("spiffe://here.example/node/cp-0", 0), ALPN, ErrUntrusted},
		"a proxy":                {ca.issue("spiffe://here/tenant/a/fleet/b", 0), ALPN, ErrUntrusted},
		"clock ahead":            {ca.issue(nodeID, -48*time.Hour), ALPN, ErrClock},
		"clock behind":           {ca.issue(nodeID, 48*time.Hour), ALPN, ErrClock},
		"enrolment is off":       {ca.issue(nodeID, 0), "h2", errNoAgentAPI},
	} {
		n := startNode(t, c.cert, c.protocol, JoinResponse{})
		_, err := ca.client(n.address).Join(t.Context(), JoinRequest{Secret: []byte("secret")})
		if n.stop(); !errors.Is(err, c.want) || n.requests.Load() > 0 {
			t.Errorf("%s: %d requests, error %v", name, n.requests.Load(), err)
		}
	}
}

func TestFailover(t *testing.T) {
	ca := newCA()
	silent := must(net.Listen("tcp", "127.0.0.1:0")) // never accepts
	defer silent.Close()
	lossy := startNode(t, ca.issue(nodeID, 0), ALPN, nil)
	busy := startNode(t, ca.issue(nodeID, 0), ALPN, &Error{Code: CodeUnavailable, Message: "no quorum"})
	good := startNode(t, ca.issue(nodeID, 0), ALPN, &Error{Code: CodeTokenUsed})

	_, err := ca.client(lossy.address, busy.address).Join(t.Context(), JoinRequest{})
	if CodeOf(err) != CodeUnavailable || !strings.Contains(err.Error(), lossy.address) ||
		lossy.requests.Load() != 1 || busy.requests.Load() != 1 {
		t.Errorf("without a working node: %v", err)
	}
	c := ca.client(silent.Addr().String(), lossy.address, busy.address, good.address)
	c.last = target{address: silent.Addr().String(), resolved: silent.Addr().String()}
	if _, err := c.Join(t.Context(), JoinRequest{}); CodeOf(err) != CodeTokenUsed || c.last.address != good.address {
		t.Errorf("with a working node: %v", err)
	}
}

func TestCARotation(t *testing.T) {
	old, next := newCA(), newCA()
	rotated := startNode(t, next.issue(nodeID, 0), ALPN, SyncResponse{Cluster: Cluster{CA: old.pem()}})
	both := Cluster{CA: old.pem() + next.pem(), Nodes: []string{rotated.address}}
	first := startNode(t, old.issue(nodeID, 0), ALPN, SyncResponse{Cluster: both})
	c := old.client(first.address)
	must(c.Sync(t.Context(), SyncRequest{}))
	first.stop()
	// The second node's bundle does not verify that node, so the client keeps the previous one.
	for range 2 {
		got := must(c.Sync(t.Context(), SyncRequest{})).Cluster
		if got.CA != both.CA || !slices.Equal(got.Nodes, both.Nodes) {
			t.Errorf("adopted %+v", got)
		}
	}
}
