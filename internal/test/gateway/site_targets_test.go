//go:build full

package gateway

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"golang.org/x/net/dns/dnsmessage"
	"sigs.k8s.io/yaml"

	"github.com/org/envoy-control-plane/deploy/bootstrap"
	"github.com/org/envoy-control-plane/deploy/local"
)

// serveTLSTarget starts a server that responds with its address, and closes each connection.
func serveTLSTarget(t *testing.T, address string, config *tls.Config) *httptest.Server {
	handler := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Connection", "close")
		_, _ = io.WriteString(w, address)
	})
	server := &httptest.Server{Listener: must(net.Listen("tcp", address)), Config: &http.Server{Handler: handler}, TLS: config}
	server.StartTLS()
	t.Cleanup(server.Close)
	return server
}

// backendCAFlag returns the flag that makes a site trust the suite's CA.
func backendCAFlag(t *testing.T) string {
	file := filepath.Join(t.TempDir(), "ca.pem")
	if err := os.WriteFile(file, []byte(certs["ca"].pem), 0o600); err != nil {
		t.Fatal(err)
	}
	return " --backend-ca " + file
}

func testBackendAlgorithms(t *testing.T, f *fleet) {
	usual := []tls.Certificate{certs["backend"].Certificate}
	withKey := func(key crypto.Signer) []tls.Certificate {
		der := must(x509.CreateCertificate(rand.Reader, usual[0].Leaf, certs["ca"].Leaf, key.Public(), certs["ca"].PrivateKey))
		return []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}}
	}
	var current atomic.Pointer[tls.Config]
	current.Store(&tls.Config{Certificates: usual, SessionTicketsDisabled: true})
	server := serveTLSTarget(t, "127.0.0.1:0", &tls.Config{
		GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) { return current.Load(), nil },
	})
	expose := f.siteEditor(t, "x.test")
	defer expose("--delete")
	expose(server.URL + " --no-tls" + backendCAFlag(t))
	f.eventually(t, call{url: "http://x.test/", want: "200"})

	check := func(name, want string, config *tls.Config) {
		config.SessionTicketsDisabled = true
		current.Store(config)
		f.check(t, call{url: "http://x.test/" + name, want: want})
	}
	for _, curve := range []tls.CurveID{tls.X25519MLKEM768, tls.X25519, tls.CurveP256, tls.CurveP384, tls.CurveP521} {
		check(curve.String(), "200", &tls.Config{Certificates: usual, CurvePreferences: []tls.CurveID{curve}})
	}
	for name, key := range map[string]crypto.Signer{
		"p384":    must(ecdsa.GenerateKey(elliptic.P384(), rand.Reader)),
		"p521":    must(ecdsa.GenerateKey(elliptic.P521(), rand.Reader)),
		"ed25519": ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize)),
	} {
		check(name+"/1.2", "200", &tls.Config{Certificates: withKey(key), MaxVersion: tls.VersionTLS12})
		check(name+"/1.3", "200", &tls.Config{Certificates: withKey(key)})
	}
	check("expired", "503", &tls.Config{Certificates: []tls.Certificate{certs["expired"].Certificate}})
}

func testRepeatedLength(t *testing.T, f *fleet) {
	expose := f.siteEditor(t, "length.test")
	defer expose("--delete")
	expose(backends["a"].address + " --no-tls")
	const length = "Test-Respond: Content-Length: 1"
	c := call{url: "http://length.test/", header: headers{length, length, "Test-Body: 1"}, want: "502"}
	f.eventually(t, c)
	if e := f.entriesOf(t, c)[0]; !strings.Contains(e.Reason, "Content-Length") {
		t.Errorf("the log has %+v", e)
	}
}

// resolveToLoopback is a name server that has 127.0.0.1 and ::1 for every name.
func resolveToLoopback(conn net.PacketConn) {
	buffer := make([]byte, 1500)
	for {
		n, from, err := conn.ReadFrom(buffer)
		if err != nil {
			return
		}
		var m dnsmessage.Message
		if m.Unpack(buffer[:n]) != nil || len(m.Questions) != 1 {
			continue
		}
		q := m.Questions[0]
		var body dnsmessage.ResourceBody = &dnsmessage.AResource{A: [4]byte{127, 0, 0, 1}}
		if q.Type == dnsmessage.TypeAAAA {
			body = &dnsmessage.AAAAResource{AAAA: netip.IPv6Loopback().As16()}
		}
		m.Response = true
		m.Additionals = nil
		m.Answers = []dnsmessage.Resource{{Header: dnsmessage.ResourceHeader{Name: q.Name, Class: q.Class, TTL: 60}, Body: body}}
		_, _ = conn.WriteTo(must(m.Pack()), from)
	}
}

func TestTargetFallsBackToIPv6(t *testing.T) {
	ports := must(local.FreePorts(2))
	dns := must(net.ListenPacket("udp", local.Loopback(ports[0])))
	defer dns.Close()
	go resolveToLoopback(dns)

	f := newFleet(t, "dual-stack", nil)
	var config object
	if err := yaml.Unmarshal(must(bootstrap.Envoy(bootstrap.Options{Proxy: f.name, Fleet: f.name, XDS: cluster.XDS()})), &config); err != nil {
		t.Fatal(err)
	}
	config["typed_dns_resolver_config"] = object{"name": "envoy.network.dns_resolver.cares", "typed_config": object{
		"@type":     "type.googleapis.com/envoy.extensions.network.dns_resolver.cares.v3.CaresDnsResolverConfig",
		"resolvers": []object{{"socket_address": object{"address": "127.0.0.1", "port_value": ports[0]}}},
	}}
	f.envoy = must(startProxy(t.Context(), f.name, local.EnvoyOptions{Bootstrap: must(yaml.Marshal(config)), Dir: t.TempDir()}))
	defer f.envoy.Kill()

	settings := &tls.Config{Certificates: []tls.Certificate{certs["backend"].Certificate}}
	v4 := serveTLSTarget(t, local.Loopback(ports[1]), settings)
	serveTLSTarget(t, fmt.Sprint("[::1]:", ports[1]), settings)
	f.change(t, f.update(gatewayForSites))
	f.siteEditor(t, "x.test")(fmt.Sprint("https://backend.test:", ports[1], " --no-tls", backendCAFlag(t)))
	f.eventually(t, call{url: "http://x.test/", want: "200", gotBody: "127.0.0.1"})
	v4.Close()
	f.check(t, call{method: "POST", url: "http://x.test/", want: "200", gotBody: "::1"})
}
