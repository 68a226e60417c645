//go:build linux

package xds

import (
	"bufio"
	"context"
	"encoding/pem"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	proxyprotocolv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/transport_sockets/proxy_protocol/v3"
	rawv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/transport_sockets/raw_buffer/v3"
	tlsv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/transport_sockets/tls/v3"
	httpv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/upstreams/http/v3"
	matcherv3 "github.com/envoyproxy/go-control-plane/envoy/type/matcher/v3"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/probe"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// testBackends starts backends, and records the requests that reach them.
type testBackends struct {
	t *testing.T

	mu   sync.Mutex
	seen map[string][]string // by the header x-case
}

// ServeHTTP responds with the status in the path, or with 200. /get-only closes the connection after
// any other method, and its response never ends.
func (b *testBackends) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	isGetOnly := r.URL.Path == "/get-only"
	if isGetOnly && r.Method != http.MethodGet {
		panic(http.ErrAbortHandler)
	}
	b.mu.Lock()
	name := r.Header.Get("x-case")
	b.seen[name] = append(b.seen[name], strings.TrimSpace(
		fmt.Sprintln(r.Method, r.Host, r.URL.Path, r.Proto, r.Header.Get("x-ecp-probe"))))
	b.mu.Unlock()
	status := http.StatusOK
	_, _ = fmt.Sscanf(r.URL.Path, "/%d", &status)
	w.WriteHeader(status)
	if isGetOnly {
		_ = http.NewResponseController(w).Flush() // the probe's result shows a failure
		<-r.Context().Done()
	}
}

// serve starts a backend, and returns a cluster for it. start starts the server.
func (b *testBackends) serve(start func(*httptest.Server)) (*clusterv3.Cluster, *httptest.Server) {
	s := httptest.NewUnstartedServer(b)
	s.Config.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, slog.LevelError)
	start(s)
	b.t.Cleanup(s.Close)
	return clusterAt(s.Listener.Addr()), s
}

// proxyProtocolListener accepts only connections that begin with a PROXY header of version 1.
type proxyProtocolListener struct{ net.Listener }

type bufferedConn struct {
	net.Conn
	r io.Reader
}

func (c bufferedConn) Read(b []byte) (int, error) { return c.r.Read(b) }

func (l proxyProtocolListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	r := bufio.NewReader(c)
	if line, _ := r.ReadString('\n'); !strings.HasPrefix(line, "PROXY TCP4 ") {
		c.Close()
	}
	return bufferedConn{c, r}, nil
}

// hanging returns a backend whose connections the kernel accepts, but nobody reads.
func (b *testBackends) hanging() *clusterv3.Cluster {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	check(b.t, err)
	b.t.Cleanup(func() { l.Close() })
	return clusterAt(l.Addr())
}

// dropping returns a backend whose accept queue is full, so that the kernel drops further packets.
func (b *testBackends) dropping() *clusterv3.Cluster {
	l, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	check(b.t, err)
	b.t.Cleanup(func() { l.Close() })
	raw, err := l.SyscallConn()
	check(b.t, err)
	check(b.t, raw.Control(func(fd uintptr) { check(b.t, syscall.Listen(int(fd), 0)) }))
	filler, err := net.Dial("tcp", l.Addr().String())
	check(b.t, err)
	b.t.Cleanup(func() { filler.Close() })
	return clusterAt(l.Addr())
}

func clusterAt(a net.Addr) *clusterv3.Cluster {
	c := &clusterv3.Cluster{Name: "backend", LoadAssignment: assignment("backend", 1)}
	endpoint := c.LoadAssignment.Endpoints[0].LbEndpoints[0].GetEndpoint()
	if a.Network() == "unix" {
		endpoint.Address = &corev3.Address{Address: &corev3.Address_Pipe{Pipe: &corev3.Pipe{Path: a.String()}}}
	} else {
		endpoint.Address = address(uint32(netip.MustParseAddrPort(a.String()).Port()))
	}
	return c
}

func packed(t *testing.T, m proto.Message) *anypb.Any {
	a, err := anypb.New(m)
	check(t, err)
	return a
}

func transportSocket(t *testing.T, config proto.Message) *corev3.TransportSocket {
	return &corev3.TransportSocket{Name: "socket", ConfigType: &corev3.TransportSocket_TypedConfig{TypedConfig: packed(t, config)}}
}

// changed returns a copy of a cluster with changes.
func changed(c *clusterv3.Cluster, changes ...func(*clusterv3.Cluster)) *clusterv3.Cluster {
	c = proto.CloneOf(c)
	for _, change := range changes {
		change(c)
	}
	return c
}

func resolved(discovery clusterv3.Cluster_DiscoveryType) func(*clusterv3.Cluster) {
	return func(c *clusterv3.Cluster) {
		c.ClusterDiscoveryType = &clusterv3.Cluster_Type{Type: discovery}
		c.DnsLookupFamily = clusterv3.Cluster_V4_ONLY
		c.LoadAssignment.Endpoints[0].LbEndpoints[0].GetEndpoint().Address.GetSocketAddress().Address = "localhost"
	}
}

// probeCase is a request and its expected result.
type probeCase struct {
	name    string
	cluster *clusterv3.Cluster
	path    string
	useGet  bool
	action  *routev3.RouteAction
	outcome probe.Outcome
	reason  string
	// seen are the requests that the backend gets.
	seen []string
}

// probeCases starts the backends, and gives the fleet a cluster that uses the secret "ca".
func probeCases(t *testing.T, f *fixture, b *testBackends) []probeCase {
	plain, _ := b.serve((*httptest.Server).Start)
	secure, server := b.serve((*httptest.Server).StartTLS)
	secure2, _ := b.serve(func(s *httptest.Server) {
		s.EnableHTTP2 = true
		s.StartTLS()
	})
	plain2, _ := b.serve(func(s *httptest.Server) {
		s.Config.Protocols = &http.Protocols{}
		s.Config.Protocols.SetUnencryptedHTTP2(true)
		s.Start()
	})
	proxied, _ := b.serve(func(s *httptest.Server) {
		s.Listener = proxyProtocolListener{s.Listener}
		s.Start()
	})
	unix, _ := b.serve(func(s *httptest.Server) {
		l, err := net.Listen("unix", fmt.Sprintf("@ecp-test-%d-%p", os.Getpid(), s))
		check(t, err)
		s.Listener.Close()
		s.Listener = l
		s.Start()
	})

	trusting := func(der []byte) *tlsv3.CertificateValidationContext {
		text := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
		return &tlsv3.CertificateValidationContext{TrustedCa: &corev3.DataSource{Specifier: &corev3.DataSource_InlineBytes{InlineBytes: text}}}
	}
	withTLS := func(common *tlsv3.CommonTlsContext) func(*clusterv3.Cluster) {
		return func(c *clusterv3.Cluster) {
			c.TransportSocket = transportSocket(t, &tlsv3.UpstreamTlsContext{CommonTlsContext: common})
		}
	}
	verifying := func(v *tlsv3.CertificateValidationContext) func(*clusterv3.Cluster) {
		return withTLS(&tlsv3.CommonTlsContext{ValidationContextType: &tlsv3.CommonTlsContext_ValidationContext{ValidationContext: v}})
	}
	withSecret := func(name string) func(*clusterv3.Cluster) {
		return withTLS(&tlsv3.CommonTlsContext{ValidationContextType: &tlsv3.CommonTlsContext_ValidationContextSdsSecretConfig{
			ValidationContextSdsSecretConfig: &tlsv3.SdsSecretConfig{Name: name, SdsConfig: ads()},
		}})
	}
	withHTTP := func(o *httpv3.HttpProtocolOptions) func(*clusterv3.Cluster) {
		return func(c *clusterv3.Cluster) {
			c.TypedExtensionProtocolOptions = map[string]*anypb.Any{string(proto.MessageName(o)): packed(t, o)}
		}
	}
	http2 := withHTTP(&httpv3.HttpProtocolOptions{UpstreamProtocolOptions: &httpv3.HttpProtocolOptions_ExplicitHttpConfig_{
		ExplicitHttpConfig: &httpv3.HttpProtocolOptions_ExplicitHttpConfig{
			ProtocolConfig: &httpv3.HttpProtocolOptions_ExplicitHttpConfig_Http2ProtocolOptions{},
		},
	}})
	automatic := withHTTP(&httpv3.HttpProtocolOptions{
		UpstreamProtocolOptions:     &httpv3.HttpProtocolOptions_AutoConfig{},
		UpstreamHttpProtocolOptions: &corev3.UpstreamHttpProtocolOptions{AutoSni: true, AutoSanValidation: true},
	})
	soonIdle := withHTTP(&httpv3.HttpProtocolOptions{
		CommonHttpProtocolOptions: &corev3.HttpProtocolOptions{IdleTimeout: durationpb.New(3 * time.Second)},
		UpstreamProtocolOptions:   &httpv3.HttpProtocolOptions_UseDownstreamProtocolConfig{},
	})
	proxyProtocol := func(c *clusterv3.Cluster) {
		c.TransportSocket = transportSocket(t, &proxyprotocolv3.ProxyProtocolUpstreamTransport{
			Config: &corev3.ProxyProtocolConfig{}, TransportSocket: transportSocket(t, &rawv3.RawBuffer{}),
		})
	}
	ca := trusting(server.Certificate().Raw)
	misnamed := proto.CloneOf(ca)
	misnamed.MatchTypedSubjectAltNames = []*tlsv3.SubjectAltNameMatcher{{
		SanType: tlsv3.SubjectAltNameMatcher_DNS,
		Matcher: &matcherv3.StringMatcher{MatchPattern: &matcherv3.StringMatcher_Exact{Exact: "other.test"}},
	}}
	stranger := trusting(newAuthority(t).cert.Raw)

	f.putSecret("k1", &tlsv3.Secret{Name: "ca", Type: &tlsv3.Secret_ValidationContext{ValidationContext: ca}})
	used := clusterOf(t, changed(secure, withSecret("ca")))
	used.References = []*fsmpb.Reference{{Kind: fsmpb.Reference_SECRET, Name: "ca"}}
	f.replace(used)

	var unresolved clusterv3.Cluster
	check(t, proto.Unmarshal(silentCluster(t, "silent", 5).Body, &unresolved))
	missing := clusterAt(&net.UnixAddr{Net: "unix", Name: filepath.Join(os.TempDir(), fmt.Sprint("ecp-missing-", os.Getpid()))})
	rewrite := &routev3.RouteAction{
		PrefixRewrite:         "/v2",
		HostRewriteSpecifier:  &routev3.RouteAction_HostRewriteLiteral{HostRewriteLiteral: "example.com"},
		RequestMirrorPolicies: []*routev3.RouteAction_RequestMirrorPolicy{{Cluster: "backend"}},
	}
	retrying := &routev3.RouteAction{RetryPolicy: &routev3.RetryPolicy{RetryOn: "5xx", NumRetries: wrapperspb.UInt32(5)}}
	one := []string{"HEAD shop.test / HTTP/1.1"}
	const ok, down = probe.Responded, probe.Unreachable
	return []probeCase{
		{name: "static", cluster: plain, outcome: ok, reason: "responds with 200", seen: one},
		{name: "strict DNS", cluster: changed(plain, resolved(clusterv3.Cluster_STRICT_DNS)), outcome: ok, reason: "200", seen: one},
		{name: "logical DNS", cluster: changed(plain, resolved(clusterv3.Cluster_LOGICAL_DNS)), outcome: ok, reason: "200", seen: one},
		{name: "Unix socket", cluster: unix, outcome: ok, reason: "200", seen: one},
		{name: "PROXY protocol", cluster: changed(proxied, proxyProtocol), outcome: ok, reason: "200", seen: one},
		{name: "secret", cluster: changed(secure, withSecret("ca")), outcome: ok, reason: "200", seen: one},
		{name: "HTTP/2", cluster: changed(plain2, http2), outcome: ok, reason: "200", seen: []string{"HEAD shop.test / HTTP/2.0"}},
		{
			name: "rewrites", cluster: changed(secure2, verifying(ca), automatic), path: "/api", action: rewrite,
			outcome: ok, reason: "200", seen: []string{"HEAD example.com /v2 HTTP/2.0"},
		},
		{name: "500", cluster: plain, path: "/500", action: retrying, outcome: ok, reason: "500", seen: []string{"HEAD shop.test /500 HTTP/1.1"}},
		{name: "503", cluster: plain, path: "/503", outcome: ok, reason: "503", seen: slices.Repeat([]string{"HEAD shop.test /503 HTTP/1.1"}, 3)},
		{name: "no HEAD", cluster: plain, path: "/get-only", outcome: probe.Closed, reason: "closed the connection"},
		{
			name: "GET", cluster: plain, path: "/get-only", useGet: true,
			outcome: ok, reason: "200", seen: []string{"GET shop.test /get-only HTTP/1.1"},
		},
		{name: "unused secret", cluster: changed(secure, withSecret("other")), outcome: probe.Unfinished, reason: "needs a secret"},

		{name: "refused", cluster: clusterAt(&net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 1}), outcome: down, reason: "refused the connection"},
		{name: "no socket", cluster: missing, outcome: down, reason: "does not exist"},
		{name: "unresolved", cluster: &unresolved, outcome: down, reason: "does not resolve"},
		{name: "dropped", cluster: b.dropping(), outcome: down, reason: "packets may be dropped"},
		{name: "dropped while idle", cluster: changed(b.dropping(), soonIdle), outcome: down, reason: "packets may be dropped"},
		{name: "hanging", cluster: b.hanging(), outcome: probe.Silent, reason: "did not respond"},
		{name: "TLS to plain", cluster: changed(plain, verifying(ca)), outcome: down, reason: "does not use TLS"},
		{name: "plain to TLS", cluster: secure, outcome: ok, reason: "400 (it may expect TLS)"},
		{name: "untrusted", cluster: changed(secure, verifying(stranger)), outcome: down, reason: "from an untrusted CA"},
		{name: "misnamed", cluster: changed(secure, verifying(misnamed)), outcome: down, reason: "for another server name"},
		{name: "automatic name", cluster: changed(secure2, verifying(ca), automatic), outcome: down, reason: "for another server name"},
		{name: "HTTP/2 to 1", cluster: changed(plain, http2), outcome: probe.Closed, reason: "not support HTTP/2"},
		{name: "HTTP/2 to 1 over TLS", cluster: changed(secure, verifying(ca), http2), outcome: down, reason: "not support"},
		{name: "HTTP/1 to 2", cluster: plain2, outcome: probe.Closed, reason: "may expect TLS or HTTP/2"},
	}
}

func (c probeCase) request() probe.Request {
	path := "/" + strings.TrimPrefix(c.path, "/")
	return probe.Request{UseGet: c.useGet, Host: "shop.test", Path: path, Cluster: c.cluster, Route: &routev3.Route{
		Match:               &routev3.RouteMatch{PathSpecifier: &routev3.RouteMatch_Prefix{Prefix: path}},
		Action:              &routev3.Route_Route{Route: c.action},
		RequestHeadersToAdd: []*corev3.HeaderValueOption{{Header: &corev3.HeaderValue{Key: "x-case", Value: c.name}}},
	}}
}

func TestProbeCauses(t *testing.T) { checkProbeCauses(t, "", false) }

// checkProbeCauses probes all kinds of backends with an Envoy, whose workers log to two nodes.
func checkProbeCauses(t *testing.T, bin string, sotw bool) {
	t.Parallel()
	f := newSocketFixture(t)
	second, sender := f.startProbingNode()
	backends := &testBackends{t: t, seen: map[string][]string{}}
	cases := probeCases(t, f, backends)
	text, err := bootstrap.Envoy(bootstrap.Options{Proxy: "p1", Fleet: "web", XDS: []string{f.address, second}, SotW: sotw})
	check(t, err)
	process, err := launch.StartEnvoy(t.Context(), launch.EnvoyOptions{
		Bin: bin, Bootstrap: text, Dir: t.TempDir(), Concurrency: 2, // each worker has its own log stream
	})
	check(t, err)
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), testkit.Patience)
		defer cancel()
		_ = process.Stop(ctx)
		http.DefaultClient.CloseIdleConnections()
		if log, err := os.ReadFile(process.LogFile()); t.Failed() && err == nil {
			t.Logf("Envoy's log:\n%s", log[max(0, len(log)-6000):])
		}
	})
	testkit.Eventually(t, "a proxy that can probe", func() error {
		_, err := sender.Send(t.Context(), probeOf(probeCase{name: "first", cluster: cases[0].cluster}.request()))
		return err
	})

	p := probeOf()
	for _, c := range cases {
		p.Requests = append(p.Requests, c.request())
	}
	// The slowest cases take most of a probe's time, so an overloaded machine needs another attempt.
	began := time.Now()
	var report *probe.Report
	testkit.Eventually(t, "a result for each case", func() error {
		if report, err = sender.Send(t.Context(), p); err != nil {
			return err
		}
		for i, c := range cases {
			if report.Results[i] == (probe.Result{}) {
				return fmt.Errorf("%s has none", c.name)
			}
		}
		return nil
	})
	repeated := time.Since(began) > probe.MaxTime-time.Second // only on an overloaded machine
	checkDualStackCause(t, sender, cases)
	(&realEnvoy{process, t}).wantClusters("backend:")
	backends.mu.Lock()
	defer backends.mu.Unlock()
	for i, c := range cases {
		got := report.Results[i]
		t.Logf("%s: %s", c.name, got.Reason)
		if got.Outcome != c.outcome || !strings.Contains(got.Reason, c.reason) {
			t.Errorf("%s: %v %q, want %v %q", c.name, got.Outcome, got.Reason, c.outcome, c.reason)
		}
		if seen := backends.seen[c.name]; !repeated && !slices.Equal(seen, c.seen) {
			t.Errorf("%s: the backend got %q, want %q", c.name, seen, c.seen)
		}
	}
	if logged := f.loggedRequests(); logged != 0 {
		t.Errorf("the request log has %d entries", logged)
	}
}

// checkDualStackCause probes a bad certificate at localhost, whose IPv6 address refuses the connection.
func checkDualStackCause(t *testing.T, sender probe.Sender, cases []probeCase) {
	c := cases[slices.IndexFunc(cases, func(c probeCase) bool { return c.name == "untrusted" })]
	c.cluster = changed(c.cluster, resolved(clusterv3.Cluster_LOGICAL_DNS))
	c.cluster.DnsLookupFamily = clusterv3.Cluster_ALL
	testkit.Eventually(t, "the certificate is named as the cause", func() error {
		report, err := sender.Send(t.Context(), probeOf(c.request()))
		if err == nil && !strings.Contains(report.Results[0].Reason, c.reason) {
			return fmt.Errorf("the backend %s", report.Results[0].Reason)
		}
		return err
	})
}
