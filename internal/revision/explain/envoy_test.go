package explain

import (
	"bufio"
	"cmp"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"maps"
	"net"
	"net/http"
	"net/textproto"
	"slices"
	"strings"
	"testing"
	"time"

	bootstrapv3 "github.com/envoyproxy/go-control-plane/envoy/config/bootstrap/v3"
	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	hcmv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	tlsv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/transport_sockets/tls/v3"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/wrapperspb"
	"sigs.k8s.io/yaml"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// scenario is a fleet and the requests to send to it.
type scenario struct {
	seed     uint64
	source   string // printed on failure
	fleet    Fleet
	requests []wire.ExplainRequest
}

// compareWithEnvoy serves all scenarios from one Envoy, whose bootstrap has their resources, and
// compares its responses with the explanations. It counts the outcomes.
func compareWithEnvoy(t *testing.T, scenarios []scenario, outcomes map[string]int) {
	t.Helper()
	cert, secret := newCertificate(t)
	bootstrap := &bootstrapv3.Bootstrap{}
	fromYAML(t, `{admin: {address: {socket_address: {address: 127.0.0.1, port_value: 0}}}, static_resources: {}}`, bootstrap)
	static := bootstrap.GetStaticResources()
	static.Secrets = append(static.Secrets, secret)
	clusters := map[string]bool{}
	for _, s := range scenarios {
		for res := range s.fleet.Revision.Resources(fsm.TypeListener) {
			static.Listeners = append(static.Listeners, staticListener(t, s.fleet, res.GetName()))
		}
		for res := range s.fleet.Revision.Resources(fsm.TypeCluster) {
			var c clusterv3.Cluster
			must(t, proto.Unmarshal(res.GetBody(), &c))
			clusters[res.GetName()] = c.GetType() == clusterv3.Cluster_EDS && cmp.Or(c.GetEdsClusterConfig().GetServiceName(), c.GetName()) != "empty"
		}
	}
	for name, hasEndpoints := range clusters {
		c := &clusterv3.Cluster{Name: name}
		if hasEndpoints {
			fromYAML(t, fmt.Sprintf(`{name: %q, load_assignment: {cluster_name: c, endpoints: [{lb_endpoints: [{endpoint: {address:
				{socket_address: {address: 127.0.0.1, port_value: %d}}}}]}]}}`, name, startBackend(t, name, cert)), c)
		}
		static.Clusters = append(static.Clusters, c)
	}
	text, err := protojson.Marshal(bootstrap)
	must(t, err)
	envoy, err := launch.StartEnvoy(t.Context(), launch.EnvoyOptions{Bootstrap: text, Dir: t.TempDir(), LogLevel: "error"})
	must(t, err)
	defer func() { _ = envoy.Stop(t.Context()) }()
	testkit.Until(t, "Envoy is ready", func() bool {
		resp, err := http.Get("http://" + envoy.Admin + "/ready")
		return err == nil && resp.Body.Close() == nil && resp.StatusCode == http.StatusOK
	})

	for _, s := range scenarios {
		for _, in := range s.requests {
			x := explainURL(t, s.fleet, in)
			checkOnMap(t, s.fleet, x)
			if outcomes[x.Outcome]++; x.Outcome == wire.ExplainUnknown {
				outcomes["unknown: "+x.Detail[max(0, len(x.Detail)-50):]]++
				continue
			}
			if got := send(t, in); !agrees(x, got, in) {
				explained, _ := json.Marshal(x)
				t.Errorf("seed %d: %+v\nEnvoy: %+v\nexplain: %s", s.seed, in, got, explained)
				t.Log(s.source)
				break
			}
		}
	}
}

// observation is what a client sees. It is zero if the connection fails.
type observation struct {
	status                         int
	route, location, cluster, path string
}

func agrees(x wire.Explanation, got observation, in wire.ExplainRequest) bool {
	// Responses from filters lack the route's name, and those from before routing may have any.
	beforeRouting := x.VirtualHost == "" && x.Outcome != wire.ExplainNoRoute
	sameRoute := got.route == x.Route || beforeRouting || got.route == "" && got.cluster == "" && x.Outcome != wire.ExplainRedirect
	grpc := strings.HasPrefix(in.Headers["content-type"], "application/grpc") && got.status == http.StatusOK && got.cluster == ""
	switch {
	case slices.ContainsFunc(x.OtherResponses, func(r wire.ResponseShare) bool {
		return got.cluster == "" && got.location == r.Location && (got.status == r.Status || grpc)
	}):
		return true
	case x.Outcome != wire.ExplainForward:
		return got.cluster == "" && sameRoute && got.location == x.Location && (got.status == x.Status || grpc && x.Status != 0)
	case got.cluster != "":
		return slices.ContainsFunc(x.Backends, func(b wire.ExplainedBackend) bool {
			return b.Cluster == got.cluster && b.Weight > 0 && len(b.Endpoints) > 0 &&
				(x.VirtualHost == "" || sameRoute && got.path == cmp.Or(b.Path, x.Path))
		})
	}
	return slices.ContainsFunc(x.Warnings, func(w string) bool {
		return grpc || strings.HasSuffix(w, fmt.Sprint("responds with ", got.status)) || got.status == 0 && strings.HasSuffix(w, "closes the connection")
	})
}

// send sends a request over HTTP/1.1, without the changes that net/http would make to it. It always
// connects to the loopback address, whatever the URL's host.
func send(t *testing.T, in wire.ExplainRequest) observation {
	t.Helper()
	req, _ := ParseRequest(in)
	conn, err := net.Dial("tcp", launch.Loopback(int(req.port)))
	must(t, err)
	defer conn.Close()
	must(t, conn.SetDeadline(time.Now().Add(testkit.Patience)))
	if req.isTLS() {
		conn = tls.Client(conn, &tls.Config{
			ServerName: req.serverName(), InsecureSkipVerify: true, NextProtos: []string{"http/1.1"},
			CurvePreferences: []tls.CurveID{tls.X25519},
		})
	}
	head := fmt.Sprintf("%s %s HTTP/1.1\r\nhost: %s\r\n", req.headers[":method"], req.headers[":path"], req.headers[":authority"])
	for _, name := range slices.Sorted(maps.Keys(in.Headers)) {
		if name != "host" {
			head += name + ": " + in.Headers[name] + "\r\n"
		}
	}
	if _, err := conn.Write([]byte(head + "\r\n")); err != nil {
		return observation{}
	}
	resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		return observation{}
	}
	defer resp.Body.Close()
	h := resp.Header
	return observation{resp.StatusCode, h.Get("X-Route"), h.Get("Location"), h.Get("X-Cluster"), h.Get("X-Path")}
}

// startBackend starts a server that reports its cluster and the path that it received, over plaintext
// or TLS. It returns the port.
func startBackend(t *testing.T, cluster string, cert tls.Certificate) int {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	t.Cleanup(func() { _ = l.Close() })
	serve := func(conn net.Conn) {
		defer conn.Close()
		in := bufio.NewReader(conn)
		if first, err := in.Peek(1); err == nil && first[0] == 22 { // a TLS handshake record
			conn = tls.Server(bufferedConn{conn, in}, &tls.Config{Certificates: []tls.Certificate{cert}})
			in = bufio.NewReader(conn)
		}
		text := textproto.NewReader(in)
		line, _ := text.ReadLine()
		if _, err := text.ReadMIMEHeader(); err == nil {
			_, _ = fmt.Fprintf(conn, "HTTP/1.1 200 OK\r\nconnection: close\r\ncontent-length: 0\r\nx-cluster: %s\r\nx-path: %s\r\n\r\n",
				cluster, strings.Split(line, " ")[1])
		}
	}
	go func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			go serve(conn)
		}
	}()
	return l.Addr().(*net.TCPAddr).Port
}

type bufferedConn struct {
	net.Conn
	in *bufio.Reader
}

func (c bufferedConn) Read(p []byte) (int, error) { return c.in.Read(p) }

// staticListener returns a listener with its routes, filters and certificate inlined. Its responses name
// their route.
func staticListener(t *testing.T, fleet Fleet, name string) *listenerv3.Listener {
	t.Helper()
	e, l := &evaluation{decoder: &decoder{}, fleet: fleet}, &listenerv3.Listener{}
	must(t, e.load(fsm.TypeListener, name, l))
	for _, chain := range append(l.GetFilterChains(), l.GetDefaultFilterChain()) {
		if socket, config := chain.GetTransportSocket().GetTypedConfig(), (&tlsv3.DownstreamTlsContext{}); socket.UnmarshalTo(config) == nil {
			config.CommonTlsContext.TlsCertificateSdsSecretConfigs = []*tlsv3.SdsSecretConfig{{Name: "cert"}}
			must(t, socket.MarshalFrom(config))
		}
		for _, f := range chain.GetFilters() {
			var m hcmv3.HttpConnectionManager
			if f.GetTypedConfig().UnmarshalTo(&m) != nil {
				continue
			}
			if rds := m.GetRds(); rds != nil {
				m.RouteSpecifier = &hcmv3.HttpConnectionManager_RouteConfig{RouteConfig: &routev3.RouteConfiguration{}}
				must(t, e.load(fsm.TypeRoute, rds.GetRouteConfigName(), m.GetRouteConfig()))
			}
			for _, f := range m.GetHttpFilters() {
				config, err := (&exchange{evaluation: e}).filterConfig(f)
				must(t, err)
				f.ConfigType = &hcmv3.HttpFilter_TypedConfig{TypedConfig: config}
			}
			routes := m.GetRouteConfig()
			routes.ValidateClusters = wrapperspb.Bool(false)
			routes.ResponseHeadersToAdd = append(routes.ResponseHeadersToAdd,
				&corev3.HeaderValueOption{Header: &corev3.HeaderValue{Key: "x-route", Value: "%ROUTE_NAME%"}})
			must(t, f.GetTypedConfig().MarshalFrom(&m))
		}
	}
	return l
}

// newCertificate returns a self-signed certificate, also as the secret "cert".
func newCertificate(t *testing.T) (tls.Certificate, *tlsv3.Secret) {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	must(t, err)
	template := &x509.Certificate{NotAfter: time.Now().Add(24 * time.Hour), DNSNames: []string{"test"}}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	must(t, err)
	keyDER, err := x509.MarshalPKCS8PrivateKey(key)
	must(t, err)
	secret := &tlsv3.Secret{}
	fromYAML(t, fmt.Sprintf(`{name: cert, tls_certificate: {certificate_chain: {inline_string: %q}, private_key: {inline_string: %q}}}`,
		pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: keyDER})), secret)
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}, secret
}

func fromYAML(t *testing.T, text string, into proto.Message) {
	t.Helper()
	raw, err := yaml.YAMLToJSON([]byte(text))
	must(t, err)
	must(t, protojson.Unmarshal(raw, into))
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// compareSeeds compares the scenarios of count seeds, and returns how often each outcome occurred.
func compareSeeds(t *testing.T, count uint64, portsEach int, generate func(seed uint64, ports []int) scenario) map[string]int {
	t.Helper()
	outcomes := map[string]int{}
	for seeds := range slices.Chunk(slices.Collect(testkit.Seeds(t, count)), 100) {
		ports, err := launch.FreePorts(len(seeds) * portsEach)
		must(t, err)
		var scenarios []scenario
		for i, seed := range seeds {
			scenarios = append(scenarios, generate(seed, ports[i*portsEach:][:portsEach]))
		}
		if compareWithEnvoy(t, scenarios, outcomes); t.Failed() {
			break
		}
	}
	for _, outcome := range slices.Sorted(maps.Keys(outcomes)) {
		t.Logf("%6d %s", outcomes[outcome], outcome)
	}
	return outcomes
}
