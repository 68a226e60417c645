package xds

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"math/big"
	"net"
	"net/http"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	caresv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/network/dns_resolver/cares/v3"
	tlsv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/transport_sockets/tls/v3"
	"google.golang.org/protobuf/types/known/anypb"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/testkit"
	"github.com/org/envoy-control-plane/xds/content"
)

// realEnvoy is proxy p1 of fleet web.
type realEnvoy struct {
	*launch.Envoy
	t testing.TB
}

// startEnvoy starts an Envoy that uses a protocol and these servers.
func startEnvoy(t testing.TB, p content.Protocol, servers ...string) *realEnvoy {
	t.Helper()
	text, err := bootstrap.Envoy(bootstrap.Options{Proxy: "p1", Fleet: "web", XDS: servers, SotW: p == content.StateOfTheWorld})
	check(t, err)
	envoy, err := launch.StartEnvoy(t.Context(), launch.EnvoyOptions{Bootstrap: text, Dir: t.TempDir()})
	check(t, err)
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), testkit.Patience)
		defer cancel()
		_ = envoy.Stop(ctx)
		http.DefaultClient.CloseIdleConnections()
		if log, err := os.ReadFile(envoy.LogFile()); t.Failed() && err == nil {
			t.Logf("Envoy's log:\n%s", log[max(0, len(log)-6000):])
		}
	})
	return &realEnvoy{envoy, t}
}

// bothEnvoys runs a test once with each protocol.
func bothEnvoys(t *testing.T, test func(*testing.T, content.Protocol)) {
	for _, p := range []content.Protocol{content.StateOfTheWorld, content.Delta} {
		t.Run(p.String(), func(t *testing.T) { test(t, p) })
	}
}

// clusters returns the clusters that the Envoy got from the server, each with its connect timeout.
// Warming ones have a star.
func (e *realEnvoy) clusters() (string, error) {
	req, err := http.NewRequestWithContext(e.t.Context(), http.MethodGet, "http://"+e.Admin+"/config_dump?resource=&mask=", http.NoBody)
	if err != nil {
		return "", err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		return "", err
	}
	type one struct {
		Cluster struct {
			Name           string
			ConnectTimeout string `json:"connect_timeout"`
		}
	}
	var dump struct {
		Configs []struct {
			Active  []one `json:"dynamic_active_clusters"`
			Warming []one `json:"dynamic_warming_clusters"`
		}
	}
	if err := json.Unmarshal(body, &dump); err != nil {
		return "", fmt.Errorf("%w: %s", err, body)
	}
	var out []string
	for _, c := range dump.Configs {
		for _, x := range c.Active {
			out = append(out, x.Cluster.Name+":"+x.Cluster.ConnectTimeout)
		}
		for _, x := range c.Warming {
			out = append(out, x.Cluster.Name+":"+x.Cluster.ConnectTimeout+"*")
		}
	}
	slices.Sort(out)
	return strings.Join(out, " "), nil
}

func (e *realEnvoy) wantClusters(want string) {
	e.t.Helper()
	testkit.Eventually(e.t, "clusters", func() error {
		got, err := e.clusters()
		if err == nil && got != want {
			err = fmt.Errorf("it has %q, not %q", got, want)
		}
		return err
	})
}

// settled waits until the proxy is no longer pending and returns its status.
func (f *fixture) settled(revision uint64) *fsmpb.ProxySync {
	f.t.Helper()
	var p *fsmpb.ProxySync
	testkit.Eventually(f.t, "a verdict", func() error {
		for _, st := range f.streams("default", "web") {
			if st.Proxy == "p1" {
				if p = f.sync("p1", revision); p.State != fsmpb.ProxySync_PENDING {
					return nil
				}
				return fmt.Errorf("it waits for %s", p.WaitingFor)
			}
		}
		return fmt.Errorf("no stream")
	})
	return p
}

// tlsSecret stores a self-signed certificate.
func (f *fixture) tlsSecret(name string) {
	f.t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	check(f.t, err)
	template := &x509.Certificate{SerialNumber: big.NewInt(1), NotAfter: time.Now().Add(time.Hour)}
	cert, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	check(f.t, err)
	private, err := x509.MarshalPKCS8PrivateKey(key)
	check(f.t, err)
	inline := func(kind string, b []byte) *corev3.DataSource {
		return &corev3.DataSource{Specifier: &corev3.DataSource_InlineBytes{InlineBytes: pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: b})}}
	}
	f.putSecret("k1", &tlsv3.Secret{Name: name, Type: &tlsv3.Secret_TlsCertificate{TlsCertificate: &tlsv3.TlsCertificate{
		CertificateChain: inline("CERTIFICATE", cert), PrivateKey: inline("PRIVATE KEY", private),
	}}})
}

func ads() *corev3.ConfigSource {
	return &corev3.ConfigSource{
		ConfigSourceSpecifier: &corev3.ConfigSource_Ads{Ads: &corev3.AggregatedConfigSource{}}, ResourceApiVersion: corev3.ApiVersion_V3,
	}
}

// edsCluster gets its endpoints from the server.
func edsCluster(t testing.TB, name string, timeout int) *fsmpb.Resource {
	r := clusterOf(t, &clusterv3.Cluster{
		Name: name, ClusterDiscoveryType: &clusterv3.Cluster_Type{Type: clusterv3.Cluster_EDS},
		ConnectTimeout: durationpb.New(time.Duration(timeout) * time.Second), EdsClusterConfig: &clusterv3.Cluster_EdsClusterConfig{EdsConfig: ads()},
	})
	r.References = []*fsmpb.Reference{{Kind: fsmpb.Reference_ENDPOINTS, Name: name}}
	return r
}

// staticCluster has no dependencies.
func staticCluster(t testing.TB, name string, timeout int) *fsmpb.Resource {
	return clusterOf(t, &clusterv3.Cluster{
		Name: name, ClusterDiscoveryType: &clusterv3.Cluster_Type{Type: clusterv3.Cluster_STATIC},
		ConnectTimeout: durationpb.New(time.Duration(timeout) * time.Second), LoadAssignment: assignment(name, 1),
	})
}

// tlsCluster uses TLS, optionally with certificates from secrets. If the curve does not exist,
// Envoy rejects the cluster; if the cluster has secrets, Envoy rejects those instead.
func tlsCluster(t testing.TB, name, curve string, secrets ...string) *fsmpb.Resource {
	c := &clusterv3.Cluster{
		Name: name, ClusterDiscoveryType: &clusterv3.Cluster_Type{Type: clusterv3.Cluster_STATIC},
		ConnectTimeout: durationpb.New(time.Second), LoadAssignment: assignment(name, 1),
	}
	common := &tlsv3.CommonTlsContext{TlsParams: &tlsv3.TlsParameters{EcdhCurves: []string{curve}}}
	var references []*fsmpb.Reference
	for _, s := range secrets {
		common.TlsCertificateSdsSecretConfigs = append(common.TlsCertificateSdsSecretConfigs, &tlsv3.SdsSecretConfig{Name: s, SdsConfig: ads()})
		references = append(references, &fsmpb.Reference{Kind: fsmpb.Reference_SECRET, Name: s})
	}
	config, err := anypb.New(&tlsv3.UpstreamTlsContext{CommonTlsContext: common})
	check(t, err)
	c.TransportSocket = &corev3.TransportSocket{Name: "tls", ConfigType: &corev3.TransportSocket_TypedConfig{TypedConfig: config}}
	r := clusterOf(t, c)
	r.References = references
	return r
}

// silentCluster waits for a DNS server that never answers.
func silentCluster(t testing.TB, name string, timeout int) *fsmpb.Resource {
	silent, err := (&net.ListenConfig{}).ListenPacket(t.Context(), "udp", "127.0.0.1:0")
	check(t, err)
	t.Cleanup(func() { _ = silent.Close() })
	server, err := netip.ParseAddrPort(silent.LocalAddr().String())
	check(t, err)
	config, err := anypb.New(&caresv3.CaresDnsResolverConfig{
		Resolvers: []*corev3.Address{address(uint32(server.Port()))}, QueryTimeoutSeconds: wrapperspb.UInt64(3600),
	})
	check(t, err)
	a := assignment(name, 1)
	a.Endpoints[0].LbEndpoints[0].GetEndpoint().Address.GetSocketAddress().Address = "silent.example.org"
	return clusterOf(t, &clusterv3.Cluster{
		Name: name, ClusterDiscoveryType: &clusterv3.Cluster_Type{Type: clusterv3.Cluster_STRICT_DNS},
		ConnectTimeout: durationpb.New(time.Duration(timeout) * time.Second), LoadAssignment: a,
		TypedDnsResolverConfig: &corev3.TypedExtensionConfig{Name: "envoy.network.dns_resolver.cares", TypedConfig: config},
	})
}

func clusterOf(t testing.TB, c *clusterv3.Cluster) *fsmpb.Resource {
	return resource(t, fsm.TypeCluster, c.Name, c)
}

// Envoy accepts a cluster but rejects the secret or endpoints that the cluster needs. Then the
// proxy is not synced.
func TestRejectedDependencies(t *testing.T) {
	bothEnvoys(t, func(t *testing.T, p content.Protocol) {
		f := newSocketFixture(t)
		f.tlsSecret("cert")
		f.replace(tlsCluster(t, "a", "NONSENSE", "cert"))
		envoy := startEnvoy(t, p, f.address)
		if got := f.settled(0); got.State != fsmpb.ProxySync_REJECTED || got.RejectedType != fsm.TypeSecret {
			t.Fatalf("a curve that does not exist: %v", got)
		}
		repaired := f.replace(tlsCluster(t, "a", "P-256", "cert"))
		testkit.Until(t, "the proxy accepts the secret", func() bool { return f.sync("p1", repaired).State == fsmpb.ProxySync_SYNCED })
		envoy.wantClusters("a:1s")

		bad := assignment("b", 1)
		bad.Endpoints[0].LbEndpoints[0].GetEndpoint().Address = &corev3.Address{Address: &corev3.Address_SocketAddress{
			SocketAddress: &corev3.SocketAddress{Address: "example.org", PortSpecifier: &corev3.SocketAddress_PortValue{PortValue: 80}},
		}}
		f.putEndpoints("default", "b", bad)
		rev := f.replace(edsCluster(t, "b", 1))
		if got := f.settled(rev); got.State != fsmpb.ProxySync_REJECTED || got.RejectedType != fsm.TypeEndpoints {
			t.Fatalf("a name for an address: %v", got)
		}
		f.endpoints("b", 1)
		testkit.Until(t, "the proxy has the address", func() bool { return f.sync("p1", rev).State == fsmpb.ProxySync_SYNCED })
	})
}

// While a cluster warms, Envoy does not answer responses with clusters. A rollback must still reach
// it.
func TestRollbackWhileAClusterWarms(t *testing.T) {
	bothEnvoys(t, func(t *testing.T, p content.Protocol) {
		f := newSocketFixture(t, func(c *Config) { c.GateTimeout = 500 * time.Millisecond })
		f.replace(staticCluster(t, "a", 1))
		envoy := startEnvoy(t, p, f.address)
		envoy.wantClusters("a:1s")
		f.replace(silentCluster(t, "a", 2), silentCluster(t, "b", 2))
		envoy.wantClusters("a:1s a:2s* b:2s*")
		rev := f.replace(staticCluster(t, "a", 1))
		envoy.wantClusters("a:1s")
		if got := f.settled(rev); got.State != fsmpb.ProxySync_SYNCED {
			t.Fatalf("after the rollback: %v", got)
		}
	})
}
