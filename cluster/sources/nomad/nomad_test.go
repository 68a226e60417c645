package nomad_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"github.com/org/envoy-control-plane/cluster/sources/nomad"
	"github.com/org/envoy-control-plane/cluster/sources/registrytest"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

func TestNamespaces(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		address := "10.0.0.1"
		if r.URL.Query().Get("namespace") == "shop" {
			address = "10.0.0.2"
		}
		if r.URL.Path == "/v1/service/web" {
			_, _ = fmt.Fprintf(w, `[{"Address": %q, "Port": 80}]`, address)
		}
	}))
	defer server.Close()
	found := registrytest.Follow(t, nomad.Open, &fsmpb.SourceSpec{Address: server.URL, Services: []*fsmpb.SourceService{{Name: "other", Service: "shop/web"}, {Name: "web"}}}, nil)
	found.Until("web", "10.0.0.1:80")
	found.Until("other", "10.0.0.2:80")
}

func TestUnreadableChecks(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path + " " + r.URL.Query().Get("namespace") {
		case "/v1/service/web shop":
			_, _ = fmt.Fprint(w, `[{"Address": "10.0.0.1", "Port": 80, "AllocID": "hidden"},
				{"Address": "10.0.0.2", "Port": 80, "AllocID": "other"}, {"Address": "10.0.0.3", "Port": 80, "AllocID": "new"}]`)
		case "/v1/client/allocation/other/checks shop":
			_, _ = fmt.Fprint(w, `{"1": {"Service": "web", "Status": "success"}, "2": {"Service": "admin", "Status": "failure"}}`)
		case "/v1/client/allocation/new/checks shop":
			_, _ = fmt.Fprint(w, `{"1": {"Service": "web", "Status": "pending"}}`)
		default:
			w.WriteHeader(http.StatusForbidden)
		}
	}))
	t.Cleanup(server.Close)
	spec := &fsmpb.SourceSpec{Address: server.URL, Namespace: "shop", Services: []*fsmpb.SourceService{{Name: "web"}}}
	found := registrytest.Follow(t, nomad.Open, spec, nil)
	found.Until("web", "10.0.0.1:80, 10.0.0.2:80")
	found.UntilMentions("web", "health checks cannot be read, so failing instances may get traffic (the server returned 403 Forbidden)")
	found.UntilMentions("web", "unverified [10.0.0.1:80]")
}

func TestChecksThatBecomeUnreadable(t *testing.T) {
	t.Parallel()
	var read atomic.Bool
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.Path == "/v1/service/web":
			_, _ = fmt.Fprint(w, `[{"Address": "10.0.0.1", "Port": 80, "AllocID": "a"}]`)
		case r.URL.Path == "/v1/client/allocation/a/checks" && !read.Swap(true):
			_, _ = fmt.Fprint(w, `{"1": {"Service": "web", "Status": "success"}}`)
		default:
			w.WriteHeader(http.StatusInternalServerError)
		}
	}))
	t.Cleanup(server.Close)
	spec := &fsmpb.SourceSpec{Address: server.URL, Services: []*fsmpb.SourceService{{Name: "web"}}}
	found := registrytest.Follow(t, nomad.Open, spec, nil)
	found.UntilMentions("web", "500 Internal Server Error)] excluded [] unverified []")
	found.Until("web", "10.0.0.1:80")
}

func TestRegistrationWithoutAllocation(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/v1/service/web":
			_, _ = fmt.Fprint(w, `[{"Address": "10.0.0.1", "Port": 80, "AllocID": "gone"},
				{"Address": "10.0.0.2", "Port": 80, "AllocID": "on-old-nomad"}]`)
		case "/v1/client/allocation/gone/checks":
			http.Error(w, `Unknown allocation "gone"`, http.StatusNotFound)
		default:
			http.Error(w, "resource not found", http.StatusNotFound)
		}
	}))
	t.Cleanup(server.Close)
	spec := &fsmpb.SourceSpec{Address: server.URL, Services: []*fsmpb.SourceService{{Name: "web"}}}
	registrytest.Follow(t, nomad.Open, spec, nil).Until("web", "10.0.0.2:80")
}

func TestStoppedAllocation(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/v1/service/web":
			_, _ = fmt.Fprint(w, `[{"Address": "10.0.0.1", "Port": 80, "AllocID": "running"},
				{"Address": "10.0.0.2", "Port": 80, "AllocID": "unreadable"}, {"Address": "10.0.0.3", "Port": 80, "AllocID": "failed"},
				{"Address": "10.0.0.4", "Port": 80, "AllocID": "stopping"}]`)
		case "/v1/allocation/running":
			_, _ = fmt.Fprint(w, `{"DesiredStatus": "run", "ClientStatus": "running"}`)
		case "/v1/allocation/unreadable":
			w.WriteHeader(http.StatusInternalServerError)
		case "/v1/allocation/failed":
			_, _ = fmt.Fprint(w, `{"DesiredStatus": "run", "ClientStatus": "failed"}`)
		case "/v1/allocation/stopping":
			_, _ = fmt.Fprint(w, `{"DesiredStatus": "stop", "ClientStatus": "running"}`)
		default:
			_, _ = fmt.Fprint(w, "null")
		}
	}))
	t.Cleanup(server.Close)
	spec := &fsmpb.SourceSpec{Address: server.URL, Services: []*fsmpb.SourceService{{Name: "web"}}}
	registrytest.Follow(t, nomad.Open, spec, nil).Until("web", "10.0.0.1:80, 10.0.0.2:80")
}
