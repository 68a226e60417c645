//go:build full

package e2e

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// TestMergedSources checks the traffic of Envoy, with both protocols, and of gRPC for services that
// have several sources.
func TestMergedSources(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1, "", "--source-networks", "127.0.0.0/8")
	upstreams, greeters := startUpstreams(t, "127.0.0.1", 10), []string{startGreeter(t), startGreeter(t)}
	source := func(name, settings string, web []string, greeter ...string) {
		t.Helper()
		list := newTargetList(t)
		list.set("web", web...)
		list.set("greeter", greeter...)
		text := fmt.Sprintf("{name: %s, http: {url: %q}, services: {web: {}, greeter: {}}, %s}", name, list.URL, settings)
		c.ecpctl(0, text, "sources", "apply", "-f", "-")
		c.says(web[len(web)-1], "endpoints", "get", "web")
	}
	var sites []website
	for i, port := range freePorts(t, 2) {
		fleet := fmt.Sprint("edge-", i)
		text := strings.NewReplacer(
			"10080", strconv.Itoa(port),
			"lb_policy: RANDOM", "common_lb_config: {locality_weighted_lb_config: {}}",
		).Replace(discoveredYAML)
		c.ecpctl(0, text, "apply", "-f", "-", "--fleet", fleet)
		sites = append(sites, website{t, port})
	}
	c.ecpctl(0, example(t, "grpc/*.yaml"), "apply", "-f", "-", "--fleet", "mesh")

	// Alone, a reserve leaves a gap at priority 0, which gRPC rejects.
	source("a-reserve", "region: eu, priority: 1", upstreams[:2], greeters...)
	c.startEnvoy(bootstrap.Options{Proxy: "delta", Fleet: "edge-0"})
	c.startEnvoy(bootstrap.Options{Proxy: "sotw", Fleet: "edge-1", SotW: true})
	conn := dialXDS(t, "xds:///greeter", grpcBootstrap(c, "grpc-client"))
	greetedBy := func(greeter string) {
		t.Helper()
		testkit.Eventually(t, greeter+" gets all calls", func() error {
			for range 20 {
				if err := greets(conn, greeter); err != nil {
					return err
				}
			}
			return nil
		})
	}
	testkit.Eventually(t, "gRPC uses the reserve", func() error { return greets(conn, greeters[1]) })

	source("main", "region: eu", upstreams[:1], greeters[0])
	greetedBy(greeters[0])
	for _, site := range sites {
		site.served(0)
	}

	source("b-more", "region: eu", upstreams[:9], greeters[0])
	source("us", "region: us", upstreams[9:])
	getsATenth := func() {
		t.Helper()
		for _, site := range sites {
			testkit.Eventually(t, "us gets a tenth of the requests", func() error { return site.share("9", 7, 13) })
		}
		greetedBy(greeters[0])
		testkit.Eventually(t, "gRPC has accepted the endpoints", func() error { return c.synced("grpc-client", 1) })
	}
	getsATenth()
	for _, name := range []string{"a-reserve", "main", "b-more", "us"} {
		c.ecpctl(0, "", "sources", "delete", name, "--keep")
	}
	getsATenth()
}

// share returns an error unless an upstream answers between least and most of 100 requests.
func (w website) share(upstream string, least, most int) error {
	n := 0
	for range 100 {
		body, err := w.ask()
		if err != nil {
			return err
		}
		if body == upstream {
			n++
		}
	}
	if n < least || n > most {
		return fmt.Errorf("upstream %s answered %d of 100 requests", upstream, n)
	}
	return nil
}
