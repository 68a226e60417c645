//go:build full

package workload

import (
	"bufio"
	"crypto/sha256"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm/spiffe"
	"github.com/org/envoy-control-plane/internal/pki"
	"github.com/org/envoy-control-plane/internal/test/local"
	"github.com/org/envoy-control-plane/internal/test/namespace"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

const (
	site     = "shop.example.com"
	siteURL  = "http://127.0.0.1"
	adminURL = "http://127.0.0.1:" + adminPort
)

// TestPodWithEnvoy follows a pod from its start to its termination.
func TestPodWithEnvoy(t *testing.T) {
	bin, err := local.Binaries(t.Context())
	if !namespace.Enter(t, func() error { return err }, "ECP_BUILT=1") {
		return
	}
	h := startHarness(t, bin)
	h.serveSite()
	// The pod starts with the CAs of another cluster, as if it had missed a rotation.
	h.mount(h.newSecret(openCAs(t, t.TempDir())))
	pod, status := h.startPod("public-ecp-a", "127.0.0.2", 512<<20)
	testkit.Until(t, "Envoy to refuse the node", func() bool {
		_, stats := h.request(http.MethodGet, adminURL+"/stats?usedonly")
		return strings.Contains(stats, "ssl.fail_verify_error")
	})
	if response, err := (&http.Client{Timeout: 200 * time.Millisecond}).Get(status + "/ready"); err == nil {
		response.Body.Close()
		t.Errorf("without a configuration, the probe gets %s", response.Status)
	}
	first := h.newSecret(h.cas)
	h.checkFirstRejection(status, first)
	h.responds(status+"/ready", http.StatusOK, "")
	h.responds(siteURL, http.StatusOK, "hello")
	h.prints("public-ecp-a", "proxies", "--fleet", h.in.Fleet)

	h.checkStatusPort(status)
	h.checkOIDC()
	h.checkTelemetry(status)
	h.checkRenewal(first)
	h.checkLaterRejection(status)
	h.checkLiveness(pod, status)
	h.checkDrain(status)
	pod.Kill()

	// Envoy's heap is always above this limit.
	_, status = h.startPod("public-ecp-b", "::1", 1<<20)
	h.responds(siteURL, http.StatusServiceUnavailable, "overloaded")
	h.checkStatusPort(status)
}

func (h *harness) serveSite() {
	listener, err := net.Listen("tcp", "127.0.0.1:10080")
	check(h.T, err)
	h.Cleanup(func() { listener.Close() })
	go http.Serve(listener, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { //nolint:errcheck // ends with the listener
		if r.URL.Path == "/broken" {
			w.WriteHeader(http.StatusInternalServerError)
		}
		fmt.Fprint(w, "hello")
	}))
	pair, err := h.cas.Nodes.Issue(pki.Request{Who: spiffe.Name{Node: "shop"}, Hosts: []string{site}, For: time.Hour})
	check(h.T, err)
	h.prints("", "secrets", "put", "shop", "--cert", h.write("shop.crt", string(pair.Certificate)), "--key", h.write("shop.key", string(pair.Key)))
	h.prints("", "secrets", "put", "sso", "--from-file", "client-secret="+h.write("sso", "secret"))
	h.prints("", "apply", "-f", "testdata/gateway.yaml", "--fleet", h.in.Fleet)
}

func (h *harness) newSecret(cas *pki.CAs) *corev1.Secret {
	secret, err := Secret(h.in, cas)
	check(h.T, err)
	return secret
}

func (h *harness) checkStatusPort(status string) {
	h.responds(status+"/ready", http.StatusOK, "")
	h.responds(status+"/live", http.StatusOK, "")
	h.responds(status+"/stats/prometheus?usedonly", http.StatusOK, "envoy_server_live")
	for _, line := range []string{
		"GET /", "GET /stats", "GET /config_dump", "POST /quitquitquit", "POST /stats/prometheus",
		"GET /stats/prometheus/../../config_dump", "GET /stats/prometheus/%2e%2e/%2e%2e/config_dump",
	} {
		method, path, _ := strings.Cut(line, " ")
		if got, body := h.request(method, status+path); got != http.StatusNotFound {
			h.Errorf("%s: got %d, want 404: %.100s", line, got, body)
		}
	}
}

func (h *harness) checkOIDC() {
	h.responds("https://127.0.0.1", http.StatusFound, "")
	h.responds(adminURL+"/runtime", http.StatusOK, "oauth2_use_gcm_encryption")
}

// checkTelemetry checks that ecpctl shows the site's traffic, but neither probes nor scrapes.
func (h *harness) checkTelemetry(status string) {
	var traffic wire.FleetTraffic
	testkit.Eventually(h, "the failed requests to be counted", func() error {
		h.responds(siteURL+"/broken", http.StatusInternalServerError, "")
		h.responds(status+"/stats/prometheus", http.StatusOK, "")
		text := h.prints("", "top", "--fleet", h.in.Fleet, "-o", "json")
		check(h.T, json.Unmarshal([]byte(text), &traffic))
		if traffic.ErrorPercent == 0 {
			return errors.New(text)
		}
		return nil
	})
	if text := fmt.Sprint(traffic.Clusters, traffic.Listeners); strings.Contains(text, "ecp_") || strings.Contains(text, "admin") {
		h.Errorf("top shows the status port or the admin interface: %s", text)
	}
	h.prints("/broken", "logs", "--fleet", h.in.Fleet)
	testkit.Eventually(h, "the site to fail", func() error {
		h.responds(siteURL+"/broken", http.StatusInternalServerError, "")
		if text := h.prints(site, "sites"); !strings.Contains(text, "failing") {
			return errors.New(text)
		}
		return nil
	})
}

// checkRenewal replaces the Secret twice, and revokes each previous certificate.
func (h *harness) checkRenewal(old *corev1.Secret) {
	for range 2 {
		next := h.newSecret(h.cas)
		h.mount(next)
		h.prints("", "certificates", "revoke", h.write("old.crt", string(old.Data[corev1.TLSCertKey])), "-m", "replaced")
		block, _ := pem.Decode(next.Data[corev1.TLSCertKey])
		h.prints(fmt.Sprintf("%x", sha256.Sum256(block.Bytes)), "proxies", "public-ecp-a", "-o", "json")
		old = next
	}
}

func (h *harness) checkDrain(status string) {
	// get sends a request on a connection, and reports whether Envoy will close it.
	get := func(conn net.Conn, path string) bool {
		fmt.Fprintf(conn, "GET %s HTTP/1.1\r\nHost: %s\r\n\r\n", path, site)
		response, err := http.ReadResponse(bufio.NewReader(conn), nil)
		check(h.T, err)
		check(h.T, response.Body.Close())
		if response.StatusCode != http.StatusOK {
			h.Errorf("%s: %s", path, response.Status)
		}
		return response.Close
	}
	connect := func(address, path string) net.Conn {
		conn, err := net.Dial("tcp", address)
		check(h.T, err)
		h.Cleanup(func() { conn.Close() })
		get(conn, path)
		return conn
	}
	connect(strings.TrimPrefix(status, "http://"), "/stats/prometheus") // stays open, like Prometheus's
	client := connect("127.0.0.1:80", "/")

	done := h.startPreStop()
	h.responds(adminURL+"/ready", http.StatusServiceUnavailable, "DRAINING")
	h.responds(status+"/ready", http.StatusOK, "")
	h.responds(siteURL, http.StatusOK, "hello")
	select {
	case err := <-done:
		h.Fatalf("the hook ended while a client was connected: %v", err)
	case <-time.After(1500 * time.Millisecond):
	}
	if !get(client, "/") {
		h.Error("a draining proxy kept a connection after a response")
	}
	client.Close()
	check(h.T, <-done)
}
