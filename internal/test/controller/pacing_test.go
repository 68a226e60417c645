//go:build full

package controller

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	"sigs.k8s.io/yaml"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/short"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

const waitingForMemory = "WaitingForMemory"

// drainTime is Envoy's default, which managed pods keep.
const drainTime = 10 * time.Minute

func (s *managed) manageIngresses() {
	s.manage("all", "--ingress-gateways", s.name+"/edge")
	s.wantObjects("edge", allObjects)
}

// tlsIngress applies an Ingress for NAME.test, with its own certificate. It also serves plain HTTP.
func (s *scenario) tlsIngress(name, service string, annotations ...string) {
	certificate, key := selfSignedFor(name+".test", name, must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader)))
	s.apply("Secret/"+name, fmt.Sprintf("type: kubernetes.io/tls, stringData: {tls.crt: %q, tls.key: %q}", certificate, key))
	annotations = append(annotations, nginx+"ssl-redirect: 'false'")
	s.ingress(name, name, service, strings.Join(annotations, ", "), fmt.Sprintf("tls: [{hosts: [%s.test], secretName: %[1]s}]", name))
}

func (s *managed) setMemoryLimit(limit string) {
	path, _, _, _ := s.locate(deployment)
	s.send(http.MethodPatch, path, "application/json-patch+json", fmt.Sprintf(
		`[{"op": "replace", "path": "/spec/template/spec/containers/0/resources", "value": {"limits": {"memory": %q}}}]`, limit))
}

// replacements counts the revisions after one that have changed a listener.
func (s *scenario) replacements(after uint64) (count int) {
	for _, r := range collect(s, s.api.Revisions(s.Context(), s.fleet)) {
		if r.Revision > after && slices.ContainsFunc(r.Changed, func(c wire.Change) bool { return c.Type == "listener" }) {
			count++
		}
	}
	return count
}

func TestListenerChangesWaitForMemory(t *testing.T) {
	s := newManaged(newIngressScenario(t))
	s.manageIngresses()
	s.startProxy("proxy")
	s.stop() // or it could see an Ingress before its Secret
	for _, name := range []string{"deleted", "edited", "limited"} {
		s.tlsIngress(name, "a")
	}
	s.manageIngresses()
	s.wantResponse("deleted", "a")

	// A new leader finds the copies in the history. With this limit, no further one fits.
	s.stop()
	s.setMemoryLimit("16Mi")
	before := s.state().Revision
	s.tlsIngress("added", "a")
	s.manageIngresses()
	s.wantEvent("added", waitingForMemory, "10m", "memory limit")
	s.tlsIngress("limited", "a", nginx+"proxy-body-size: 1m")
	s.wantEvent("limited", waitingForMemory)

	s.tlsIngress("edited", "b")
	s.wantResponse("edited", "b")
	s.certificate("$NS", "renewed")
	s.wantCertificate("renewed")
	s.delete("Ingress/deleted")
	s.wantResponse("deleted", "404")
	s.delete("Secret/deleted")
	s.stop()
	s.manageIngresses()
	s.addRoute("after-restart")
	s.slice("a", startPod("moved", podPort).endpoint(ready))
	s.wantResponse("steady", "moved")
	if n := s.replacements(before); n > 0 {
		t.Errorf("%d revisions have replaced a listener", n)
	}

	s.tlsIngress("edited", "b", nginx+"allowlist-source-range: 192.0.2.0/24")
	testkit.Until(t, "the allow list", func() bool { return strings.HasPrefix(request(s.port, "edited"), "403") })
	s.wantResponse("added", "404")

	before = s.state().Revision
	s.setMemoryLimit("512Mi")
	s.wantResponse("added", "moved")
	s.await("the Ingresses", "added edited limited", func() string { return s.documents("Ingress") })
	if n := s.replacements(before); n != 1 {
		t.Errorf("the batch has replaced listeners %d times", n)
	}
}

// startLimitedProxy starts an Envoy with the overload manager and the drain time of the Deployment.
func (s *managed) startLimitedProxy() {
	container := get[appsv1.Deployment](s.scenario, deployment).Spec.Template.Spec.Containers[0]
	limit := fmt.Sprint(container.Resources.Limits.Memory().Value())
	var pod map[string]any
	s.ok(nil, yaml.Unmarshal([]byte(strings.ReplaceAll(container.Args[len(container.Args)-1], "$(MEMORY_LIMIT)", limit)), &pod))
	text := must(bootstrap.Envoy(bootstrap.Options{
		Proxy: "proxy", Tenant: s.name, Fleet: s.fleet, XDS: s.nodes.XDS(), MetricsInterval: 10 * time.Second,
		Own: map[string]any{"overload_manager": pod["overload_manager"]},
	}))
	envoy, err := launch.StartEnvoy(s.Context(), launch.EnvoyOptions{
		Bin: paths.Envoy, Bootstrap: text, Dir: s.TempDir(), LogLevel: "warn", DrainSeconds: int(drainTime.Seconds()),
	})
	s.ok(envoy, err)
	s.Cleanup(envoy.Kill)
	s.envoy = envoy
}

// heapPercent returns the share of the memory limit that the overload manager sees in use.
func (s *scenario) heapPercent() int {
	admin := &replica{url: "http://" + s.envoy.Admin}
	_, value, _ := strings.Cut(admin.read("/stats?usedonly&type=Gauges&filter=fixed_heap.pressure"), ": ")
	percent, err := strconv.Atoi(strings.TrimSpace(value))
	s.ok(percent, err)
	return percent
}

// This test is not parallel, because every controller watches the objects of all tests.
func TestIngressBurst(t *testing.T) {
	short.Soak(t)
	const existing, added, resetPercent = 1000, 200, 64
	s := newManaged(newScenario(t, sharedNodes))
	s.certificate("$NS", "default")
	s.ingressGateway("All", "")
	t.Cleanup(func() {
		s.delete("Ingress/")
		s.delete("Secret/")
	})
	for i := range existing { // each host gets a filter chain, even with a shared certificate
		name := fmt.Sprint("old-", i)
		s.ingress(name, name, "a", nginx+"ssl-redirect: 'false'", "tls: [{hosts: ["+name+".test], secretName: site}]")
	}
	s.manageIngresses()
	s.startLimitedProxy()
	s.wantResponse("old-0", "a")
	defer s.traffic("old-0", "a")()

	peak := 0
	checkHeap := func() {
		if percent := s.heapPercent(); percent > peak {
			peak = percent
			t.Logf("the heap is at %d%% in revision %d", peak, s.state().Revision)
		}
		if peak >= resetPercent {
			t.Fatal("the proxy sheds load")
		}
	}
	awaitBatch := func(what string, isDone func() bool) {
		began := time.Now()
		for !isDone() {
			if time.Since(began) > drainTime+testkit.Patience {
				t.Fatalf("%s takes longer than the drain time", what)
			}
			time.Sleep(5 * time.Second)
		}
		checkHeap()
		t.Logf("%s took %v", what, time.Since(began))
	}

	// Each change follows the controller's decision about the previous one, so only pacing can batch them.
	for i := range added {
		checkHeap()
		name := fmt.Sprint("new-", i)
		s.tlsIngress(name, "b")
		testkit.Until(t, name+" is served or waits", func() bool {
			return request(s.port, name) == "b" || len(s.events(name, waitingForMemory)) > 0
		})
	}
	awaitBatch("the last addition", func() bool { return request(s.port, fmt.Sprint("new-", added-1)) == "b" })
	for i := range added {
		name := fmt.Sprint("new-", i)
		s.wantResponse(name, "b")
		s.delete("Ingress/" + name)
		s.wantResponse(name, "404")
		s.delete("Secret/" + name)
		checkHeap()
	}
	awaitBatch("the last removal", func() bool { return !strings.Contains(s.documents("Ingress"), "new-") })
}
