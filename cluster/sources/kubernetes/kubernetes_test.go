package kubernetes

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"sync"
	"testing"

	discoveryv1 "k8s.io/api/discovery/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/org/envoy-control-plane/cluster/sources/registry"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/outbound"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// followed is a cluster that a test follows until it ends.
type followed struct {
	t    *testing.T
	spec *fsmpb.SourceSpec
	end  chan error

	mu   sync.Mutex
	told map[string]string
}

func follow(t *testing.T, spec *fsmpb.SourceSpec, credential *fsmpb.Credential) *followed {
	t.Helper()
	networks, err := outbound.ParseNetworks([]string{"127.0.0.1"})
	if err != nil {
		t.Fatal(err)
	}
	c, err := Open(registry.Target{Spec: spec, Credential: credential, Guard: outbound.New(networks, func(netip.AddrPort) bool { return false })})
	if err != nil {
		t.Fatal(err)
	}
	f := &followed{t: t, spec: spec, end: make(chan error, 1), told: map[string]string{}}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		f.end <- c.Follow(ctx, func(answers ...registry.Answer) {
			f.mu.Lock()
			defer f.mu.Unlock()
			for _, a := range answers {
				f.told[a.Service] = text(a)
			}
		})
	}()
	t.Cleanup(func() { cancel(); <-done })
	return f
}

// has waits until a service has these endpoints.
func (f *followed) has(service, want string) {
	f.t.Helper()
	testkit.Eventually(f.t, service, func() error {
		f.mu.Lock()
		defer f.mu.Unlock()
		if got, answered := f.told[service]; !answered || got != want {
			return fmt.Errorf("it has %q, want %q", got, want)
		}
		return nil
	})
}

// ends waits until the cluster cannot be followed, and checks why.
func (f *followed) ends(want ...string) {
	f.t.Helper()
	err := <-f.end
	for _, text := range want {
		if err == nil || !strings.Contains(err.Error(), text) {
			f.t.Errorf("it ends with %v, want %q", err, text)
		}
	}
}

// TestLostVersion: a server that has forgotten the version of a watch says so in an event. The list is read again.
func TestLostVersion(t *testing.T) {
	t.Parallel()
	lists := 0
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		switch {
		case r.URL.Query().Get("watch") == "":
			lists++
			list := discoveryv1.EndpointSliceList{ListMeta: metav1.ListMeta{ResourceVersion: "7"}}
			list.TypeMeta = metav1.TypeMeta{APIVersion: "discovery.k8s.io/v1", Kind: "EndpointSliceList"}
			list.Items = append(list.Items, *slice("a", ":80", fmt.Sprintf("10.0.0.%d ready", lists)))
			_ = json.NewEncoder(w).Encode(list)
		case lists == 1:
			status := apierrors.NewResourceExpired("too old").ErrStatus
			status.TypeMeta = metav1.TypeMeta{APIVersion: "v1", Kind: "Status"}
			_ = json.NewEncoder(w).Encode(map[string]any{"type": "ERROR", "object": status})
		default:
			_ = http.NewResponseController(w).Flush()
			<-r.Context().Done()
		}
	}))
	t.Cleanup(server.Close)
	f := follow(t, &fsmpb.SourceSpec{Address: server.URL, Services: []*fsmpb.SourceService{{Name: "web"}}}, nil)
	f.has("web", "10.0.0.2:80")
}

// TestStrangeServers: why a server cannot be followed never has anything of its answers.
func TestStrangeServers(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		status     int
		kind, body string
		want       string
	}{
		"a page":      {http.StatusOK, "text/html", "<p>secret", "not from a Kubernetes API server"},
		"no JSON":     {http.StatusOK, "application/json", "secret", "not from a Kubernetes API server"},
		"no protobuf": {http.StatusOK, "application/vnd.kubernetes.protobuf", "secret", "not from a Kubernetes API server"},
		"no list":     {http.StatusOK, "application/json", `{"kind":"Pod","apiVersion":"v1","metadata":{"name":"secret"}}`, "not from a Kubernetes API server"},
		"other kind":  {http.StatusOK, "application/json", `{"kind":"Secret7","apiVersion":"secret/v1"}`, "not from a Kubernetes API server"},
		"refused":     {http.StatusUnauthorized, "application/json", `{"kind":"Status","apiVersion":"v1","status":"Failure","message":"secret","code":401}`, "401 Unauthorized"},
		"a redirect":  {http.StatusFound, "text/plain", "secret", "302 Found"},
		"broken":      {http.StatusInternalServerError, "text/plain", "secret", "500 Internal Server Error"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				w.Header().Set("Content-Type", c.kind)
				w.Header().Set("Location", "/secret")
				w.Header().Set("Retry-After", "1000")
				w.WriteHeader(c.status)
				_, _ = io.WriteString(w, c.body)
			}))
			t.Cleanup(server.Close)
			f := follow(t, &fsmpb.SourceSpec{Address: server.URL, Services: []*fsmpb.SourceService{{Name: "web"}}}, nil)
			err := <-f.end
			if err == nil || !strings.Contains(err.Error(), c.want) || strings.Contains(strings.ToLower(err.Error()), "secret") {
				t.Errorf("it says %v", err)
			}
		})
	}
}
