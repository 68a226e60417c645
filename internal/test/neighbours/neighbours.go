// Package neighbours builds HTTPS sites for tests in which a real Envoy rejects one resource. Each site
// has its own resource of every type, all with the site's name.
package neighbours

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"
	"time"

	// The types in the templates.
	_ "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	_ "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	_ "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/lua/v3"
	_ "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/router/v3"
	_ "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	_ "github.com/envoyproxy/go-control-plane/envoy/extensions/transport_sockets/tls/v3"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/types/known/anypb"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// Count is the number of sites. Envoy's load order varies, and hides faults with fewer than twelve
// neighbours.
const Count = 13

// Types are the types of a site's resources.
var Types = []string{fsm.TypeListener, fsm.TypeCluster, fsm.TypeRoute, fsm.TypeExtension, fsm.TypeEndpoints, fsm.TypeSecret}

// template is a resource in JSON. Envoy rejects it once valid is replaced by invalid.
type template struct {
	text, valid, invalid string
	needs                []fsmpb.Reference_Kind
}

var templates = map[string]template{
	fsm.TypeListener: {
		text: `"name": "$name", "address": {"socket_address": {"address": "127.0.0.1", "port_value": $port}},
		"filter_chains": [{
			"transport_socket": {"name": "tls", "typed_config": {"@type": "$ext.transport_sockets.tls.v3.DownstreamTlsContext",
				"common_tls_context": {"tls_certificate_sds_secret_configs": [{"name": "$name", "sds_config": $ads}]}}},
			"filters": [{"name": "http", "typed_config": {
				"@type": "$ext.filters.network.http_connection_manager.v3.HttpConnectionManager",
				"stat_prefix": "http", "server_name": "$version", "rds": {"route_config_name": "$name", "config_source": $ads},
				"http_filters": [
					{"name": "$name", "config_discovery": {"config_source": $ads, "type_urls": ["$ext.filters.http.lua.v3.Lua"]}},
					{"name": "router", "typed_config": {"@type": "$ext.filters.http.router.v3.Router"}}]}}]}]`,
		valid: "$port", invalid: "$backend",
		needs: []fsmpb.Reference_Kind{fsmpb.Reference_SECRET, fsmpb.Reference_ROUTE, fsmpb.Reference_EXTENSION},
	},
	fsm.TypeCluster: {
		text: `"name": "$name", "type": "EDS", "eds_cluster_config": {"eds_config": $ads}, "connect_timeout": "6$versions",
		"lb_policy": "RANDOM"`,
		valid: "RANDOM", invalid: "CLUSTER_PROVIDED",
		needs: []fsmpb.Reference_Kind{fsmpb.Reference_ENDPOINTS},
	},
	fsm.TypeRoute: {
		text: `"name": "$name", "response_headers_to_add": [{"header": {"key": "route", "value": "$version"}}],
		"virtual_hosts": [{"name": "all", "domains": ["*"], "routes": [{"match": {"prefix": "/"}, "route": {"cluster": "$name"}}]}]`,
		valid: `"*"`, invalid: `"*", "*"`,
		needs: []fsmpb.Reference_Kind{fsmpb.Reference_CLUSTER},
	},
	fsm.TypeExtension: {
		text: `"name": "$name", "typed_config": {"@type": "$ext.filters.http.lua.v3.Lua", "default_source_code": {
			"inline_string": "function envoy_on_response(r) r:headers():add('extension', '$version') end"}}`,
		valid: "function", invalid: "nonsense",
	},
	fsm.TypeEndpoints: {
		text: `"cluster_name": "$name", "endpoints": [{"lb_endpoints": [{"load_balancing_weight": 1$version,
			"endpoint": {"address": {"socket_address": {"address": "127.0.0.1", "port_value": $backend}}}}]}]`,
		valid: "127.0.0.1", invalid: "localhost",
	},
	fsm.TypeSecret: {
		text:  `"name": "$name", $certificate`,
		valid: "$certificate", invalid: `"generic_secret": {"secrets": {".htpasswd": {"inline_string": "user:password"}}}`,
	},
}

// Site describes the resources of one site.
type Site struct {
	Name string
	Port int
	// Version is part of every resource but the secret.
	Version int
	// Broken is the type of the resource that Envoy rejects, or empty.
	Broken string

	t          testing.TB
	backend    string
	chain, key []byte
}

// New returns Count valid sites, and starts their backends.
func New(t testing.TB) []*Site {
	ports, err := launch.FreePorts(Count)
	check(t, err)
	var sites []*Site
	for i, port := range ports {
		backend := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
		t.Cleanup(backend.Close)
		s := &Site{Name: fmt.Sprintf("site%02d", i), Port: port, t: t}
		_, s.backend, _ = net.SplitHostPort(backend.Listener.Addr().String())
		s.Renew()
		sites = append(sites, s)
	}
	return sites
}

// Renew gives the site a new certificate.
func (s *Site) Renew() {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	check(s.t, err)
	cert := &x509.Certificate{DNSNames: []string{s.Name}, NotAfter: time.Now().Add(24 * time.Hour)}
	der, err := x509.CreateCertificate(rand.Reader, cert, cert, key.Public(), key)
	check(s.t, err)
	s.chain = pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
	der, err = x509.MarshalPKCS8PrivateKey(key)
	check(s.t, err)
	s.key = pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})
}

// Resource returns the site's resource of a type.
func (s *Site) Resource(url string) *fsmpb.Resource {
	x := templates[url]
	if s.Broken == url {
		x.text = strings.Replace(x.text, x.valid, x.invalid, 1)
	}
	const certificate = `"tls_certificate": {"certificate_chain": {"inline_string": %q}, "private_key": {"inline_string": %q}}`
	text := strings.NewReplacer(
		"$name", s.Name, "$port", strconv.Itoa(s.Port), "$backend", s.backend, "$version", strconv.Itoa(s.Version),
		"$ext", "type.googleapis.com/envoy.extensions", "$ads", `{"ads": {}, "resource_api_version": "V3"}`,
		"$certificate", fmt.Sprintf(certificate, s.chain, s.key),
	).Replace(x.text)
	var encoded anypb.Any
	check(s.t, protojson.Unmarshal(fmt.Appendf(nil, `{"@type": %q, %s}`, url, text), &encoded))
	res := &fsmpb.Resource{TypeUrl: url, Name: s.Name, Body: encoded.Value, Hash: fsm.ResourceHash(encoded.Value, nil, 0)}
	if url == fsm.TypeListener {
		res.Binds = []string{"tcp/" + launch.Loopback(s.Port)}
	}
	for _, kind := range x.needs {
		res.References = append(res.References, &fsmpb.Reference{Kind: kind, Name: s.Name})
	}
	return res
}

// Get returns an error unless the site serves its current version, with its current certificate.
func (s *Site) Get() error {
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(s.chain)
	config := &tls.Config{RootCAs: roots, ServerName: s.Name, MinVersion: tls.VersionTLS12}
	client := http.Client{Transport: &http.Transport{TLSClientConfig: config, DisableKeepAlives: true}, Timeout: 10 * time.Second}
	req, err := http.NewRequestWithContext(s.t.Context(), http.MethodGet, "https://"+launch.Loopback(s.Port), http.NoBody)
	check(s.t, err)
	resp, err := client.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	for _, header := range []string{"Server", "Route", "Extension"} {
		if resp.StatusCode != http.StatusOK || resp.Header.Get(header) != strconv.Itoa(s.Version) {
			return fmt.Errorf("got %s with %v, want version %d", resp.Status, resp.Header, s.Version)
		}
	}
	return nil
}

// WantServed waits until all sites that are not broken serve.
func WantServed(sites []*Site) {
	for _, s := range sites {
		if s.Broken == "" {
			testkit.Eventually(s.t, s.Name+" serves", s.Get)
		}
	}
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
