//go:build full

package faults

import (
	"crypto/rand"
	"encoding/base64"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm/spiffe"
	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/pki"
	"github.com/org/envoy-control-plane/internal/test/history"
	"github.com/org/envoy-control-plane/internal/test/load"
	"github.com/org/envoy-control-plane/internal/test/local"
)

// certificateLife is long enough that no certificate is about to expire.
const certificateLife = 90 * 24 * time.Hour

// regions is a cluster with one node in each of three regions, and mTLS between all parts. Region i
// has two hosts: host i runs its node, and host size+i its Envoys. Postgres is on the first host.
type regions struct {
	*fleet
	wan     *wan
	seed    uint64
	proxies []*regionalProxy
}

type regionalProxy struct {
	*launch.Envoy
	id     string
	region int
}

func regionName(i int) string   { return [size]string{"us", "eu", "ap"}[i] }
func regionOfHost(host int) int { return host % size }

// pathBetween returns round trips of 90 ms (us, eu), 150 ms (us, ap) and 240 ms (eu, ap).
func pathBetween(a, b int) path {
	a, b = regionOfHost(a), regionOfHost(b)
	if a == b {
		return path{}
	}
	roundTripToUS := [size]time.Duration{0, 90 * time.Millisecond, 150 * time.Millisecond}
	return path{delay: (roundTripToUS[a] + roundTripToUS[b]) / 2, loss: 0.005}
}

// startRegions returns when all Envoys have their configuration, from any node.
func startRegions(t *testing.T) *regions {
	t.Helper()
	seed, _, dir := settings(t)
	steps := history.NewTrace()
	t.Cleanup(func() { keep(t, steps, dir, seed) })
	r := &regions{fleet: &fleet{cluster: newCluster(t, dir, steps, 2*size)}, seed: seed}
	var err error
	r.wan, err = startWAN(r.net, seed, pathBetween)
	r.must(err)
	t.Cleanup(r.wan.close)
	r.placeDatabase(0)
	r.configureNodes()
	r.endsByKill = true // stopping one after the other takes long here, and other tests cover it
	r.boot()
	r.change(0)
	for i := range size {
		// Both kinds of proxies try the other regions first.
		nodes := []string{r.xds((i + 1) % size), r.xds((i + 2) % size), r.xds(i)}
		r.startProxy(i, "direct", nodes)
		r.startProxy(i, "balanced", []string{r.startLoadBalancer(size+i, nodes)})
	}
	r.awaitChangeIn(0, 1, 2)
	return r
}

// placeDatabase makes the nodes reach Postgres through a host, with its delay and its outages.
func (r *regions) placeDatabase(host int) {
	d := r.database
	var g *gate
	r.must(r.net.on(host, func() (err error) {
		g, err = openGate(r.net.ip(host)+":0", d.host())
		return err
	}))
	r.t.Cleanup(g.close)
	d.url = strings.Replace(d.postgres.URL, d.host(), g.address(), 1)
}

func (r *regions) pkiDir() string { return filepath.Join(r.dir, "pki") }

// configureNodes gives each node its region and its certificate.
func (r *regions) configureNodes() {
	r.must(pki.Init(r.pkiDir(), pki.DefaultTrustDomain))
	ca, err := pki.Open(r.pkiDir(), pki.Nodes)
	r.must(err)
	write := func(name string, content []byte) string {
		file := filepath.Join(r.pkiDir(), name)
		r.must(os.WriteFile(file, content, 0o600))
		return file
	}
	key := make([]byte, 32)
	_, _ = rand.Read(key) // never fails
	gossipKey := write("gossip.key", base64.StdEncoding.AppendEncode(nil, key))
	for i := range size {
		pair, err := ca.Issue(pki.Request{Who: spiffe.Name{Node: nodeID(i)}, For: certificateLife})
		r.must(err)
		r.args[i] = []string{
			"--region", regionName(i), "--peer-tls", "only", "--xds-tls", "only", "--gossip-key-file", gossipKey,
			"--peer-cert", write(nodeID(i)+".crt", pair.Certificate), "--peer-key", write(nodeID(i)+".key", pair.Key),
			"--peer-ca", filepath.Join(r.pkiDir(), pki.Nodes+".crt"),
			"--xds-client-ca", filepath.Join(r.pkiDir(), pki.Proxies+".crt"),
		}
	}
}

// startProxy starts an Envoy in a region, and does not wait for its configuration.
func (r *regions) startProxy(region int, kind string, xds []string) {
	p := &regionalProxy{id: regionName(region) + "-" + kind, region: region}
	dir := filepath.Join(r.dir, p.id)
	material, err := pki.ForProxy(r.pkiDir(), "default", "edge", p.id, certificateLife)
	r.must(err)
	file, err := bootstrap.Write(dir, bootstrap.Options{
		Proxy: p.id, Fleet: "edge", Region: regionName(region), XDS: xds,
		Admin: r.net.ip(size+region) + ":0", MetricsInterval: 10 * time.Second,
	}, *material)
	r.must(err)
	config, err := os.ReadFile(file)
	r.must(err)
	r.must(r.net.on(size+region, func() (err error) {
		p.Envoy, err = launch.StartEnvoy(r.t.Context(), launch.EnvoyOptions{Bootstrap: config, Dir: dir})
		return err
	}))
	r.t.Cleanup(p.Kill)
	r.proxies = append(r.proxies, p)
}

// startLoadBalancer returns the address of a TCP load balancer on a host. It uses the nodes in turn,
// and knows neither their health nor their regions.
func (r *regions) startLoadBalancer(host int, nodes []string) string {
	var ln net.Listener
	r.must(r.net.on(host, func() (err error) {
		ln, err = net.Listen("tcp", "127.0.0.1:0")
		return err
	}))
	r.t.Cleanup(func() { _ = ln.Close() })
	connect := func(client net.Conn, address string) {
		var node net.Conn
		err := r.net.on(host, func() (err error) {
			node, err = net.DialTimeout("tcp", address, time.Second)
			return err
		})
		if err != nil {
			_ = client.Close()
			return
		}
		local.Pipe(client, node)
	}
	go func() {
		for i := 0; ; i++ {
			client, err := ln.Accept()
			if err != nil {
				return // closed at the end of the test
			}
			go connect(client, nodes[i%len(nodes)])
		}
	}()
	return ln.Addr().String()
}

// placement returns the nodes of each proxy's streams, according to node i.
func (r *regions) placement(i int) (map[string][]string, error) {
	a, err := r.patient.Send(r.t.Context(), http.MethodGet, r.url(i)+load.TenantPath+"/proxies", "", nil)
	if err != nil {
		return nil, err
	}
	if a.Status != http.StatusOK {
		return nil, fmt.Errorf("status %d: %.200s", a.Status, a.Body)
	}
	var list wire.List[wire.Proxy]
	if err := a.Into(&list); err != nil {
		return nil, err
	}
	nodes := map[string][]string{}
	for _, p := range list.Items {
		for _, s := range p.Streams {
			nodes[p.ID] = append(nodes[p.ID], s.Node)
		}
	}
	return nodes, nil
}

// awaitPlacement waits until a condition accepts the nodes of every proxy, according to node i.
func (r *regions) awaitPlacement(i int, what string, accepts func(p *regionalProxy, nodes []string) bool) {
	r.t.Helper()
	r.must(within(patience, what, func() error {
		nodes, err := r.placement(i)
		if err != nil {
			return err
		}
		for _, p := range r.proxies {
			if !accepts(p, nodes[p.id]) {
				return fmt.Errorf("%s is misplaced in %v", p.id, nodes)
			}
		}
		return nil
	}))
}

// awaitProxiesInTheirRegions asks node i, which must not have missed any moves of the proxies.
func (r *regions) awaitProxiesInTheirRegions(i int) {
	r.t.Helper()
	r.awaitPlacement(i, "each proxy uses its region's node", func(p *regionalProxy, nodes []string) bool {
		return slices.Equal(nodes, []string{nodeID(p.region)})
	})
}

// awaitChangeIn waits until the proxies of some regions have the latest change.
func (r *regions) awaitChangeIn(some ...int) {
	r.t.Helper()
	for _, region := range some {
		for _, p := range r.proxies {
			if p.region == region {
				r.awaitChange(p.Envoy)
			}
		}
	}
}

// write writes the endpoints of a service through node i, in one attempt.
func (r *regions) write(i int) error {
	const body = `{"endpoints": [{"lb_endpoints": [{"endpoint": {"hostname": %q,
		"address": {"socket_address": {"address": "127.0.0.1", "port_value": 1}}}}]}]}`
	key := strings.ToLower(rand.Text())
	a, err := r.http.Send(r.t.Context(), http.MethodPut, r.url(i)+load.TenantPath+"/endpoints/probe", key, fmt.Appendf(nil, body, key))
	if err == nil && a.Status/100 != 2 {
		return fmt.Errorf("status %d: %.200s", a.Status, a.Body)
	}
	return err
}
