//go:build full

package controller

import (
	"encoding/json"
	"fmt"
	"io"
	"iter"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/local"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// scenario is one test's part of the cluster: a tenant, a GatewayClass, two namespaces, the Gateway
// "edge" with the route "steady", and the Services "a" and "b" with one pod each.
type scenario struct {
	*testing.T

	// name is that of the tenant, the class and the Gateway's namespace. other is the second namespace.
	name, other, fleet string
	// port is that of the HTTP listener. The spare ports are free.
	port  int
	spare []int
	nodes *local.Cluster
	kube  *local.Kubernetes
	api   *client.Client
	// token is the controller's, for the API server.
	token      string
	controller *replica
	envoy      *launch.Envoy
	// bootstrap is merged into that of each new proxy.
	bootstrap map[string]any
	// metricsInterval makes new proxies send metrics.
	metricsInterval time.Duration
}

var scenarios atomic.Int64

// newScenario creates the objects, but starts neither a controller nor a proxy.
func newScenario(t *testing.T, nodes *local.Cluster) *scenario { return newScenarioOn(t, nodes, kube) }

func newScenarioOn(t *testing.T, nodes *local.Cluster, k *local.Kubernetes) *scenario {
	name, ports := fmt.Sprint("test-", scenarios.Add(1)), must(launch.FreePorts(3))
	s := &scenario{
		T: t, name: name, other: name + "-other", fleet: name + ".edge", port: ports[0], spare: ports[1:], nodes: nodes, kube: k, token: k.Token,
		api:       must(client.New(client.Options{Servers: nodes.URLs(), Tenant: name, Strong: true, RetryFor: testkit.Patience})),
		bootstrap: smallRegexes,
	}
	t.Cleanup(s.api.Close)
	s.ok(s.api.PutTenant(t.Context(), name, wire.TenantPut{}))
	s.apply("Namespace/$NS", "")
	s.apply("Namespace/$OTHER", "")
	s.apply("GatewayClass/$NS", "spec: {controllerName: $CONTROLLER}")
	s.gateway()
	s.backend("a")
	s.backend("b")
	s.route("steady", to("a"))
	return s
}

// running returns a parallel scenario whose Gateway serves the route "steady".
func running(t *testing.T) *scenario {
	t.Parallel()
	return newScenario(t, sharedNodes).run()
}

func (s *scenario) run() *scenario {
	s.start()
	s.startProxy("proxy")
	s.wantCondition("Gateway/edge", "Programmed=True")
	s.wantResponse("steady", "a")
	return s
}

// ok ends the test if a call has failed.
func (s *scenario) ok(_ any, err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

// await waits until a value is as wanted.
func (s *scenario) await(what, want string, get func() string) {
	s.Helper()
	testkit.Eventually(s, what, func() error {
		if got := get(); got != s.expand(want) {
			return fmt.Errorf("got %q, want %q", got, s.expand(want))
		}
		return nil
	})
}

// replica is a process of the controller.
type replica struct {
	*launch.Process
	url string
}

// start starts a controller, and returns before it is ready.
func (s *scenario) start(flags ...string) { s.startBinary(paths.Binary, flags...) }

func (s *scenario) startBinary(binary string, flags ...string) {
	dir, address := s.TempDir(), launch.Loopback(must(launch.FreePorts(1))[0])
	process, err := local.StartProgram(s.Context(), local.ProgramOptions{
		Path: binary, Dir: dir, Ready: local.Answers("http://" + address + "/healthz"),
		Args: append([]string{
			"gateway-controller", "--server", strings.Join(s.nodes.URLs(), ","), "--tenant", s.name,
			"--kubeconfig", writeFile(filepath.Join(dir, "kubeconfig"), s.kube.Config(s.token)), "--lease", s.name + "/controller",
			"--controller-name", s.expand("$CONTROLLER"), "--service-type", "ClusterIP", "--health-address", address, "--log-level", "debug",
		}, flags...),
	})
	s.ok(process, err)
	s.controller = &replica{process, "http://" + address}
	s.Cleanup(func() {
		if process.Kill(); s.Failed() {
			lines := strings.Split(string(must(os.ReadFile(process.LogFile()))), "\n")
			lines = slices.DeleteFunc(lines, func(line string) bool { return strings.Contains(line, `"DEBUG+`) }) // from client-go
			s.Logf("log of the controller:\n%s", strings.Join(lines[max(0, len(lines)-40):], "\n"))
		}
	})
}

// stop stops the controller, which releases its Lease. Until the next start, changes form one batch.
func (s *scenario) stop() { s.ok(nil, s.controller.Stop(s.Context())) }

func (s *scenario) restart() {
	s.stop()
	s.start()
}

// read returns the body of one of the replica's pages.
func (r *replica) read(path string) string {
	response, err := http.Get(r.url + path)
	if err != nil {
		return err.Error()
	}
	defer response.Body.Close()
	body, _ := io.ReadAll(response.Body) // the caller finds it incomplete
	return string(body)
}

// metric returns the value of a series, or -1.
func (r *replica) metric(series string) int {
	for line := range strings.Lines(r.read("/metrics")) {
		if value, ok := strings.CutPrefix(line, "ecp_controller_"+series+" "); ok {
			return must(strconv.Atoi(strings.TrimSpace(value)))
		}
	}
	return -1
}

// startProxy starts an Envoy, once the controller has created the fleet. Several share their ports.
// Without addresses, it connects to the nodes.
func (s *scenario) startProxy(id string, xds ...string) *launch.Envoy {
	if xds == nil {
		xds = s.nodes.XDS()
	}
	testkit.Eventually(s, "the fleet", func() error { _, err := s.api.GetFleet(s.Context(), s.fleet); return err })
	text := must(bootstrap.Envoy(bootstrap.Options{Proxy: id, Tenant: s.name, Fleet: s.fleet, XDS: xds, Own: s.bootstrap, MetricsInterval: s.metricsInterval}))
	envoy, err := launch.StartEnvoy(s.Context(), launch.EnvoyOptions{Bin: paths.Envoy, Bootstrap: text, Dir: s.TempDir()})
	s.ok(envoy, err)
	s.Cleanup(envoy.Kill)
	s.envoy = envoy
	return envoy
}

func (s *scenario) state() *wire.Fleet {
	s.Helper()
	fleet, err := s.api.GetFleet(s.Context(), s.fleet)
	s.ok(fleet, err)
	return fleet
}

// setStrategy applies to the revisions that follow.
func (s *scenario) setStrategy(bake string, first ...wire.StrategyStep) {
	strategy := &wire.Strategy{Bake: bake, Steps: append(first, wire.StrategyStep{Percent: 100})}
	s.ok(s.api.PatchFleet(s.Context(), s.fleet, wire.FleetPatch{Settings: &wire.FleetSettingsPatch{Strategy: strategy}}))
}

func (s *scenario) waitUntilStable() {
	s.Helper()
	testkit.Until(s, "a stable revision", func() bool { f := s.state(); return f.Stable == f.Revision })
}

// rollouts returns those after a revision, newest first.
func (s *scenario) rollouts(after uint64) []wire.Rollout {
	return slices.DeleteFunc(collect(s, s.api.Rollouts(s.Context(), s.fleet)), func(r wire.Rollout) bool { return r.To <= after })
}

// documents returns the IDs of the fleet's documents of a kind.
func (s *scenario) documents(kind string) string {
	var ids []string
	for _, text := range collect(s, s.api.Documents(s.Context(), s.fleet, 0)) {
		var o object
		if s.ok(nil, json.Unmarshal(text, &o)); o.Kind == kind {
			ids = append(ids, strings.TrimPrefix(o.Namespace+"/"+o.Name, s.name+"/"))
		}
	}
	return strings.Join(ids, " ")
}

// endpoints returns the names of the tenant's endpoints.
func (s *scenario) endpoints() string {
	var names []string
	for _, e := range collect(s, s.api.EndpointsOf(s.Context())) {
		names = append(names, e.Service)
	}
	return strings.Join(names, " ")
}

// secrets returns the names of the tenant's secrets, each with its fleets.
func (s *scenario) secrets() string {
	var names []string
	for _, secret := range collect(s, s.api.Secrets(s.Context())) {
		names = append(names, fmt.Sprint(secret.Name, secret.Fleets))
	}
	return strings.Join(names, " ")
}

func collect[T any](s *scenario, all iter.Seq2[T, error]) (items []T) {
	for item, err := range all {
		s.ok(item, err)
		items = append(items, item)
	}
	return items
}
