package xds

import (
	"cmp"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"math/big"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	inspectorv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/listener/tls_inspector/v3"
	echov3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/echo/v3"
	tlsv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/transport_sockets/tls/v3"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/testkit"
	"github.com/org/envoy-control-plane/xds/content"
)

// tlsSites are server names on one listener. Each has a secret of the same name.
type tlsSites struct {
	*fixture

	address netip.AddrPort
	names   []string
	// serials has the serial number of each site's last valid certificate.
	serials map[string]int64
}

func newTLSSites(t *testing.T) *tlsSites {
	ports, err := launch.FreePorts(1)
	check(t, err)
	f := newSocketFixture(t)
	f.begin("e")
	return &tlsSites{fixture: f, address: netip.MustParseAddrPort(launch.Loopback(ports[0])), serials: map[string]int64{}}
}

// issue stores a site's next certificate. Envoy rejects one whose key may not sign.
func (s *tlsSites) issue(name string, usage x509.KeyUsage) {
	if usage == x509.KeyUsageDigitalSignature {
		s.serials[name]++
	}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	check(s.t, err)
	template := &x509.Certificate{
		SerialNumber: big.NewInt(s.serials[name]), NotAfter: time.Now().Add(time.Hour), DNSNames: []string{name}, KeyUsage: usage,
	}
	cert, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	check(s.t, err)
	private, err := x509.MarshalPKCS8PrivateKey(key)
	check(s.t, err)
	inline := func(kind string, der []byte) *corev3.DataSource {
		text := pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der})
		return &corev3.DataSource{Specifier: &corev3.DataSource_InlineBytes{InlineBytes: text}}
	}
	s.putSecret("k1", &tlsv3.Secret{Name: name, Type: &tlsv3.Secret_TlsCertificate{TlsCertificate: &tlsv3.TlsCertificate{
		CertificateChain: inline("CERTIFICATE", cert), PrivateKey: inline("PRIVATE KEY", private),
	}}})
}

// add adds sites, and returns the revision.
func (s *tlsSites) add(n int, usage x509.KeyUsage) uint64 {
	for range n {
		name := fmt.Sprintf("s%d.test", len(s.names))
		s.names = append(s.names, name)
		s.issue(name, usage)
	}
	typed := func(m proto.Message) *anypb.Any {
		a, err := anypb.New(m)
		check(s.t, err)
		return a
	}
	l := &listenerv3.Listener{Name: "l", Address: address(uint32(s.address.Port())), ListenerFilters: []*listenerv3.ListenerFilter{
		{Name: "sni", ConfigType: &listenerv3.ListenerFilter_TypedConfig{TypedConfig: typed(&inspectorv3.TlsInspector{})}},
	}}
	var references []*fsmpb.Reference
	for _, name := range s.names {
		config := typed(&tlsv3.DownstreamTlsContext{CommonTlsContext: &tlsv3.CommonTlsContext{
			TlsCertificateSdsSecretConfigs: []*tlsv3.SdsSecretConfig{{Name: name, SdsConfig: ads()}},
		}})
		l.FilterChains = append(l.FilterChains, &listenerv3.FilterChain{
			FilterChainMatch: &listenerv3.FilterChainMatch{ServerNames: []string{name}},
			TransportSocket:  &corev3.TransportSocket{Name: "tls", ConfigType: &corev3.TransportSocket_TypedConfig{TypedConfig: config}},
			Filters:          []*listenerv3.Filter{{Name: "echo", ConfigType: &listenerv3.Filter_TypedConfig{TypedConfig: typed(&echov3.Echo{})}}},
		})
		references = append(references, &fsmpb.Reference{Kind: fsmpb.Reference_SECRET, Name: name})
	}
	r := resource(s.t, fsm.TypeListener, "l", l)
	r.References = references
	return s.replace(r)
}

// wantServed waits until all sites but some present their last valid certificates.
func (s *tlsSites) wantServed(except ...string) {
	s.t.Helper()
	for _, name := range s.names {
		if slices.Contains(except, name) {
			continue
		}
		testkit.Eventually(s.t, "the certificate of "+name, func() error {
			dialer := tls.Dialer{Config: &tls.Config{ServerName: name, InsecureSkipVerify: true}}
			conn, err := dialer.DialContext(s.t.Context(), "tcp", s.address.String())
			if err != nil {
				return err
			}
			defer conn.Close()
			if got := conn.(*tls.Conn).ConnectionState().PeerCertificates[0].SerialNumber.Int64(); got != s.serials[name] {
				return fmt.Errorf("it has the serial number %d, want %d", got, s.serials[name])
			}
			return nil
		})
	}
}

// wantRejected waits until the stream and the state both say that the proxy rejects just these secrets.
func (s *tlsSites) wantRejected(names ...string) {
	s.t.Helper()
	testkit.Eventually(s.t, "the rejected secrets", func() error {
		var stored []string
		for _, r := range s.proxy("p1").GetRejections() {
			stored = append(stored, r.Resources...)
		}
		got := s.settled(0)
		rejects := got.State == fsmpb.ProxySync_REJECTED
		if rejects != (names != nil) || !strings.Contains(got.RejectedDetail, strings.Join(names, ", ")) || !slices.Equal(stored, names) {
			return fmt.Errorf("got %v and %d stored names, want %q", got, len(stored), names)
		}
		return nil
	})
}

func (f *fixture) wantVerdict(revision uint64, want fsmpb.ProxySync_State) {
	f.t.Helper()
	if got := f.settled(revision); got.State != want {
		f.t.Fatalf("revision %d: got %v, want %v", revision, got, want)
	}
}

// reconnect ends the proxy's stream, and waits for the next one.
func (f *fixture) reconnect() {
	old := f.server.tracked()
	for _, st := range old {
		st.end(status.Error(codes.Unavailable, "reconnect"))
	}
	testkit.Until(f.t, "a new stream", func() bool {
		return slices.ContainsFunc(f.server.tracked(), func(st *stream) bool { return !slices.Contains(old, st) })
	})
}

// Envoy stops at the first secret that it rejects, does not name it, and ACKs it when it comes again.
// XDS_TEST_SITES sets the number of sites.
func TestEnvoyRejectsSomeSecrets(t *testing.T) {
	const valid, invalid = x509.KeyUsageDigitalSignature, x509.KeyUsageKeyEncipherment
	count, err := strconv.Atoi(cmp.Or(os.Getenv("XDS_TEST_SITES"), "20"))
	check(t, err)
	bothEnvoys(t, func(t *testing.T, p content.Protocol) {
		s := newTLSSites(t)
		first := s.add(count, valid)
		envoy := startEnvoy(t, p, s.fixture.address)
		s.wantVerdict(first, fsmpb.ProxySync_SYNCED)
		s.advance()

		t.Log("a renewal")
		s.issue("s10.test", invalid)
		s.wantRejected("s10.test")
		s.wantVerdict(first, fsmpb.ProxySync_REJECTED)

		t.Log("another site is not held up, and does not hide the rejection")
		second := s.add(1, valid)
		s.wantVerdict(second, fsmpb.ProxySync_SYNCED)
		s.wantServed()
		s.wantRejected("s10.test")

		t.Log("a new stream does not blame that site")
		s.reconnect()
		s.wantRejected("s10.test")
		s.wantVerdict(second, fsmpb.ProxySync_SYNCED)

		t.Log("a renewal of all sites")
		for _, name := range s.names {
			if name == "s5.test" {
				s.issue(name, invalid)
			} else if name != "s10.test" {
				s.issue(name, valid)
			}
		}
		s.wantServed()
		s.wantRejected("s10.test", "s5.test")

		t.Log("a restart")
		check(t, envoy.Stop(t.Context()))
		startEnvoy(t, p, s.fixture.address)
		s.wantServed("s10.test", "s5.test")
		s.wantRejected("s10.test", "s5.test")
		s.wantVerdict(s.add(1, valid), fsmpb.ProxySync_SYNCED)

		t.Log("a new stream")
		s.reconnect()
		s.issue("s1.test", valid)
		s.wantServed("s10.test", "s5.test")
		s.wantRejected("s10.test", "s5.test")

		t.Log("the corrections")
		s.issue("s10.test", valid)
		s.wantRejected("s5.test")
		s.issue("s5.test", valid)
		s.wantRejected()
		s.wantServed()

		t.Log("a new site with such a certificate fails its rollout")
		s.wantVerdict(s.add(1, invalid), fsmpb.ProxySync_REJECTED)

		t.Log("neither a change that supersedes it nor a new stream lets it pass")
		superseding := s.add(1, valid)
		s.wantVerdict(superseding, fsmpb.ProxySync_REJECTED)
		s.reconnect()
		s.wantVerdict(superseding, fsmpb.ProxySync_REJECTED)
	})
}

const cannotLoad = "Failed to load certificate chain from <inline>"

// A certificate in the listener causes the same error for the listener's CA, which Envoy ACKs when it is
// sent again.
func TestSecretsStayRejectedIfNoneIsInvalid(t *testing.T) {
	bothProtocols(t, func(t *testing.T, method string) {
		f := newFixture(t)
		f.replace(listenerWithSecrets(t, "a", "b"))
		f.secret("a", "one")
		f.secret("b", "one")
		c := f.connect(method)
		c.subscribe(fsm.TypeSecret, "a", "b")
		c.nack(c.want("secret a b"), cannotLoad, "a", "b")
		c.ack(c.want("secret a"), "a", "b")
		c.nack(c.want("secret b"), cannotLoad, "a", "b") // Envoy had stopped at the first one
		c.wantNothing()
		if got := f.sync("p1", 0); got.State != fsmpb.ProxySync_REJECTED || got.RejectedDetail != cannotLoad+" (secret b)" {
			t.Fatalf("got %v", got)
		}
		f.secret("a", "two")
		c.ack(c.want("secret a"), "a", "b")
		c.wantNothing()
		f.wantVerdict(0, fsmpb.ProxySync_REJECTED)
		f.secret("b", "two")
		c.ack(c.want("secret b"), "a", "b")
		testkit.Until(t, "the recovery", func() bool { return len(f.proxy("p1").GetRejections()) == 0 })
	})
}

func TestInvalidCertificateHidesNoOtherRejection(t *testing.T) {
	bothProtocols(t, func(t *testing.T, method string) {
		f := newFixture(t)
		f.replace(listenerWithSecrets(t, "a", "b"))
		f.secret("a", "one")
		f.secret("b", "one")
		c := f.connect(method)
		c.subscribe(fsm.TypeSecret, "a", "b")
		c.ack(c.want("secret a b"), "a", "b")
		f.secret("a", "invalid")
		c.nack(c.want("secret a"), cannotLoad, "a", "b")
		c.wantNothing()

		f.secret("b", "two")
		c.nack(c.want("secret b"), "no such file", "a", "b")
		c.wantNothing()
		if got := f.sync("p1", 0); got.RejectedDetail != "no such file; "+cannotLoad+" (secrets a, b)" {
			t.Errorf("got %v", got)
		}
	})
}

func TestCorrectionDuringABisectionEndsTheRejection(t *testing.T) {
	bothProtocols(t, func(t *testing.T, method string) {
		f := newFixture(t)
		f.replace(listenerWithSecrets(t, "a"))
		f.secret("a", "one")
		c := f.connect(method)
		c.subscribe(fsm.TypeSecret, "a")
		first := c.want("secret a")
		f.secret("a", "two")
		c.wantNothing()
		c.nack(first, cannotLoad, "a")
		c.ack(c.want("secret a"), "a")
		c.wantNothing()
		testkit.Until(t, "the recovery", func() bool {
			return f.server.reporter.idle() && len(f.proxy("p1").GetRejections()) == 0
		})
	})
}

func TestManyInvalidCertificatesHoldBackNoOthers(t *testing.T) {
	const valid, invalid = x509.KeyUsageDigitalSignature, x509.KeyUsageKeyEncipherment
	bothEnvoys(t, func(t *testing.T, p content.Protocol) {
		s := newTLSSites(t)
		s.add(40, invalid)
		broken := slices.Clone(s.names)
		s.add(60, valid)
		startEnvoy(t, p, s.fixture.address)
		s.wantServed(broken...)
		testkit.Until(t, "the rejection names them", func() bool {
			return strings.Contains(s.settled(0).RejectedDetail, "and 30 more")
		})
	})
}

// The other secret is not resent, because its ACK would prove nothing.
func TestRejectedCertificateIsResent(t *testing.T) {
	bothProtocols(t, func(t *testing.T, method string) {
		names := []string{"cert", "other"}
		f := newFixture(t)
		f.replace(listenerWithSecrets(t, names...))
		f.tlsSecret("cert")
		f.secret("other", "one")
		c := f.connect(method)
		c.subscribe(fsm.TypeSecret, names...)
		c.ack(c.want("secret cert other"), names...)
		time.Sleep(2 * allTypesAfter) // the stream's types are reported then
		f.secret("other", "two")
		c.nack(c.want("secret other"), "no such file", names...)
		f.tlsSecret("cert")
		sent := c.want("secret cert")

		var index uint64
		for _, backoff := range []int{2, 4, 8, 16, 32, 60, 60} {
			c.nack(sent, cannotLoad, names...)
			time.Sleep(time.Duration(backoff-1) * time.Second)
			c.wantNothing()
			index = cmp.Or(index, f.current().Index())
			sent = c.want("secret cert")
			f.wantVerdict(0, fsmpb.ProxySync_REJECTED)
		}
		if writes := f.current().Index() - index; writes > 0 {
			t.Errorf("the repeated NACKs caused %d writes", writes)
		}

		c.ack(sent, names...)
		time.Sleep(time.Hour)
		c.wantNothing()
		if got := f.proxy("p1").GetRejections(); len(got) != 1 || !slices.Equal(got[0].Resources, []string{"other"}) {
			t.Errorf("the rejections are %v", got)
		}
	})
}
