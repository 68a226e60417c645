//go:build full

package e2e

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

const discoveredYAML = `---
"@type": type.googleapis.com/envoy.config.listener.v3.Listener
name: http
address: {socket_address: {address: 127.0.0.1, port_value: 10080}}
filter_chains:
- filters:
  - name: http
    typed_config:
      "@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
      stat_prefix: http
      route_config: {name: http, virtual_hosts: [{name: web, domains: ["*"], routes: [{match: {prefix: /}, route: {cluster: web}}]}]}
      http_filters: [{name: router, typed_config: {"@type": type.googleapis.com/envoy.extensions.filters.http.router.v3.Router}}]
---
"@type": type.googleapis.com/envoy.config.cluster.v3.Cluster
name: web
type: EDS
lb_policy: RANDOM # in turns, one of two clients could always meet the same upstream
eds_cluster_config: {eds_config: {ads: {}, resource_api_version: V3}}
`

// targetList is a server that lists targets, in the format of http_sd.
type targetList struct {
	*httptest.Server

	mu   sync.Mutex
	jobs map[string][]string
}

func newTargetList(t *testing.T) *targetList {
	i := &targetList{jobs: map[string][]string{}}
	i.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		i.mu.Lock()
		defer i.mu.Unlock()
		groups := []map[string]any{}
		for job, targets := range i.jobs {
			groups = append(groups, map[string]any{"targets": targets, "labels": map[string]string{"job": job}})
		}
		_ = json.NewEncoder(w).Encode(groups)
	}))
	t.Cleanup(i.Close)
	return i
}

func (i *targetList) set(job string, targets ...string) {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.jobs[job] = targets
}

// startUpstreams starts servers on a host that answer with their numbers, and returns their addresses.
func startUpstreams(t *testing.T, host string, n int) (addresses []string) {
	t.Helper()
	for i := range n {
		addresses = append(addresses, serveNumber(t, net.JoinHostPort(host, "0"), i))
	}
	return addresses
}

func serveNumber(t *testing.T, address string, number int) string {
	t.Helper()
	listener, err := net.Listen("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	server := &httptest.Server{Listener: listener, Config: &http.Server{
		Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = fmt.Fprint(w, number) }), ReadHeaderTimeout: testkit.Patience,
	}}
	server.Start()
	t.Cleanup(server.Close)
	return listener.Addr().String()
}

// website is what an Envoy serves on a port.
type website struct {
	t    testing.TB
	port int
}

// serveWeb starts an Envoy that sends all requests to the service web.
func (c *cluster) serveWeb() website {
	c.t.Helper()
	port := freePorts(c.t, 1)[0]
	c.ecpctl(0, strings.ReplaceAll(discoveredYAML, "10080", strconv.Itoa(port)), "apply", "-f", "-", "--fleet", "edge")
	c.startEnvoy(bootstrap.Options{Proxy: "edge-1", Fleet: "edge"})
	return website{c.t, port}
}

func (w website) ask() (string, error) {
	status, body, err := request(w.port, "/")
	if err == nil && status != http.StatusOK {
		err = fmt.Errorf("status %d: %s", status, body)
	}
	return body, err
}

// served waits until these upstreams answer, and no others.
func (w website) served(want ...int) {
	w.t.Helper()
	testkit.Eventually(w.t, fmt.Sprintf("answers of %v", want), func() error {
		var got []int
		for range 16 + 8*len(want) {
			body, err := w.ask()
			if err != nil {
				return err
			}
			n, _ := strconv.Atoi(body)
			got = append(got, n)
		}
		slices.Sort(got)
		if got = slices.Compact(got); !slices.Equal(got, want) {
			return fmt.Errorf("%v answer", got)
		}
		return nil
	})
}

// keepAsking sends requests until end is called, which fails the test if one of them has failed.
func (w website) keepAsking() (end func()) {
	ended, failed := make(chan struct{}), make(chan error, 1)
	go func() {
		for {
			select {
			case <-ended:
				failed <- nil
				return
			case <-time.After(5 * time.Millisecond):
				if _, err := w.ask(); err != nil {
					failed <- err
					return
				}
			}
		}
	}()
	return func() {
		w.t.Helper()
		close(ended)
		if err := <-failed; err != nil {
			w.t.Error(err)
		}
	}
}

// churn lets a cluster follow more services, whose endpoints change all the time until settle is called. This waits until each service
// has exactly the last ones.
func (i *targetList) churn(c *cluster) (settle func()) {
	const services = 20
	change := func(random *rand.Rand) {
		var targets []string
		for range 1 + random.IntN(9) {
			targets = append(targets, fmt.Sprintf("10.0.0.%d:80", random.IntN(100)))
		}
		slices.Sort(targets)
		i.set(fmt.Sprint("s", random.IntN(services)), slices.Compact(targets)...)
	}
	source := fmt.Sprintf("name: churn\nhttp: {url: %q}\nevery: 1s\nservices:\n", i.URL)
	for n := range services {
		i.set(fmt.Sprint("s", n), "10.0.0.1:80")
		source += fmt.Sprintf("  s%d:\n", n)
	}
	c.ecpctl(0, source, "sources", "apply", "-f", "-")
	ended, done := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(done)
		random, tick := rand.New(rand.NewPCG(1, 2)), time.NewTicker(10*time.Millisecond)
		defer tick.Stop()
		for {
			select {
			case <-ended:
				return
			case <-tick.C:
				change(random)
			}
		}
	}()
	return func() {
		c.t.Helper()
		close(ended)
		<-done
		for n := range services {
			name := fmt.Sprint("s", n)
			testkit.Eventually(c.t, "the endpoints of "+name, func() error {
				var got struct {
					Parts []struct{ Addresses []string }
				}
				if err := get(c.urls[0]+"/api/v1/tenants/default/endpoints/"+name, &got); err != nil {
					return err
				}
				slices.Sort(got.Parts[0].Addresses)
				if !slices.Equal(got.Parts[0].Addresses, i.jobs[name]) {
					return fmt.Errorf("they are %v, not %v", got.Parts, i.jobs[name])
				}
				return nil
			})
		}
	}
}

// TestFollowedInventory: the endpoints of a service follow an inventory while leaders die, and no request fails. An inventory that lists
// nothing is not believed until somebody says so.
func TestFollowedInventory(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3, "", "--source-networks", "127.0.0.0/8")
	upstreams := startUpstreams(t, "127.0.0.1", 4)
	list := newTargetList(t)
	list.set("web", upstreams[0])
	c.ecpctl(0, "", "endpoints", "put", "web", upstreams[1])
	source := fmt.Sprintf("name: inventory\nhttp: {url: %q}\nevery: 1s\nservices:\n  web:\n", list.URL)
	if out := c.ecpctl(0, source, "sources", "apply", "-f", "-", "--dry-run"); !strings.Contains(out, upstreams[0]) {
		t.Errorf("the dry run says %s", out)
	}
	c.ecpctl(0, source, "sources", "apply", "-f", "-")
	w := c.serveWeb()
	w.served(0)
	end, settle := w.keepAsking(), list.churn(c)
	for _, now := range [][]int{{0, 1}, {2, 3}, {1, 2, 3}, {0, 3}} {
		c.nodes[c.leader()].Kill()
		var targets []string
		for _, i := range now {
			targets = append(targets, upstreams[i])
		}
		list.set("web", targets...)
		w.served(now...)
		c.start()
	}
	settle()

	b := openConsole(t, c.nodes[0].URL())
	b.press("Services")
	b.press("web")
	b.sees("2 endpoints", upstreams[3]+"\t–\t–\tinventory")
	b.accessible()
	b.does("roll back to the previous version", `(document.querySelector("a[href*='?back=']").click(), "")`)
	b.sees("This service gets its endpoints from inventory", "added endpoints web")
	b.accessible()
	b.choose("instead")
	b.pressIn("main", "^Roll back to version")
	b.sees("1 endpoint", upstreams[1]+"\t–\t–\tmanual", "override the discovered ones")
	w.served(1)
	c.ecpctl(0, "", "endpoints", "delete", "web")
	w.served(0, 3)

	b.press("Sources")
	b.sees("inventory", "following")
	b.accessible()
	list.set("web")
	b.sees("the last 2 stay")
	if out := c.ecpctl(0, "", "sources", "inventory"); !strings.Contains(out, "the last 2 stay") {
		t.Error(out)
	}
	w.served(0, 3)
	end()
	b.press("inventory")
	b.press("Release stale endpoints")
	b.sees("Are these endpoints really gone?", "the last 2 stay")
	b.accessible()
	b.press("Yes, remove them")
	b.sees("the source has none")
	b.lacks("Release stale endpoints")
	testkit.Eventually(t, "nothing answers", func() error {
		if body, err := w.ask(); err == nil {
			return fmt.Errorf("upstream %s answers", body)
		}
		return nil
	})
}
