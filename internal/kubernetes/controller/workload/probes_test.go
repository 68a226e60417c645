//go:build full

package workload

import (
	"fmt"
	"net"
	"net/http"
	"syscall"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// applyListener adds or changes a listener with one route, whose path is a regular expression. It
// does not watch the rollout, because the callers provoke rejections.
func (h *harness) applyListener(port int, path string) {
	h.prints("", "apply", "--fleet", h.in.Fleet, "--strategy", "now", "--wait=false", "-f", h.write("more.yaml", fmt.Sprintf(`
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: port-%[1]d}
spec: {gatewayClassName: ecp, listeners: [{name: http, protocol: HTTP, port: %[1]d}]}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: port-%[1]d}
spec:
  parentRefs: [{name: port-%[1]d}]
  rules: [{matches: [{path: {type: RegularExpression, value: %q}}], backendRefs: [{name: shop, port: 80}]}]
`, port, path)))
}

// checkFirstRejection lets the pod connect while it cannot bind one of its ports.
func (h *harness) checkFirstRejection(status string, identity *corev1.Secret) {
	busy, err := net.Listen("tcp", "127.0.0.1:443")
	check(h.T, err)
	defer busy.Close()
	wantUnready := func(when string) {
		if got, body := h.request(http.MethodGet, status+"/ready"); got != http.StatusServiceUnavailable {
			h.Errorf("%s, the readiness probe gets %d: %s", when, got, body)
		}
	}
	h.mount(identity)
	h.responds(status+"/stats/prometheus?usedonly", http.StatusOK, "lds_update_rejected")
	wantUnready("after a rejection")
	h.applyListener(81, "/")
	h.responds(siteURL+":81", http.StatusOK, "hello")
	wantUnready("after an unrelated change")
	if got, body := h.request(http.MethodGet, status+"/live"); got != http.StatusOK {
		h.Fatalf("the liveness probe gets %d: %s", got, body)
	}
}

// checkLaterRejection makes a serving pod reject the first version of a route configuration.
func (h *harness) checkLaterRejection(status string) {
	h.request(http.MethodPost, adminURL+"/runtime_modify?re2.max_program_size.error_level=50")
	h.applyListener(82, "/x{55}")
	h.responds(adminURL+"/stats?usedonly&filter=rds", http.StatusOK, "update_rejected")
	for range 20 { // for each worker
		if got, body := h.request(http.MethodGet, status+"/ready"); got != http.StatusOK {
			h.Fatalf("a serving pod's readiness probe gets %d: %s", got, body)
		}
	}
}

func (h *harness) checkLiveness(pod *launch.Process, status string) {
	c := containerOf(h.T, h.in)
	if p := c.StartupProbe; int64(p.FailureThreshold)*int64(p.PeriodSeconds) < 365*24*3600 {
		h.Errorf("a pod that waits for the nodes is restarted: %v", p)
	}
	h.responds(status+c.StartupProbe.HTTPGet.Path, http.StatusOK, "")
	url := status + c.LivenessProbe.HTTPGet.Path
	check(h.T, pod.Signal(syscall.SIGSTOP))
	testkit.Until(h, "the probe of a suspended Envoy to fail", func() bool {
		response, err := (&http.Client{Timeout: 200 * time.Millisecond}).Get(url)
		if err == nil {
			response.Body.Close()
		}
		return err != nil
	})
	check(h.T, pod.Signal(syscall.SIGCONT))
	h.responds(url, http.StatusOK, "")
}
