package httpsd

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/org/envoy-control-plane/cluster/sources/registry"
	"github.com/org/envoy-control-plane/cluster/sources/registrytest"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/outbound"
)

// follow asks a server until it has answered so often.
func follow(t *testing.T, url string, times int, services ...*fsmpb.SourceService) (answers [][]registry.Answer, err error) {
	t.Helper()
	networks, err := outbound.ParseNetworks([]string{"127.0.0.0/8"})
	if err != nil {
		t.Fatal(err)
	}
	inventory, err := Open(registry.Target{
		Spec: &fsmpb.SourceSpec{Address: url, EveryMs: 1, Services: services}, Credential: &fsmpb.Credential{Token: "t0"},
		Guard: outbound.New(networks, func(netip.AddrPort) bool { return false }),
	})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	err = inventory.Follow(ctx, func(a ...registry.Answer) {
		if answers = append(answers, a); len(answers) == times {
			cancel()
		}
	})
	return answers, err
}

func addresses(a registry.Answer) string {
	var out []string
	for _, e := range a.Endpoints {
		out = append(out, e.Address.String())
	}
	slices.Sort(out)
	return strings.Join(out, " ")
}

func TestInventory(t *testing.T) {
	t.Parallel()
	var asked atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") != "Bearer t0" {
			t.Errorf("the token is %q", r.Header.Get("Authorization"))
		}
		if asked.Add(1); r.Header.Get("If-None-Match") == `"1"` {
			w.WriteHeader(http.StatusNotModified)
			return
		}
		w.Header().Set("Etag", `"1"`)
		_, _ = fmt.Fprint(w, "\ufeff"+`[
			{"targets": ["10.0.0.1:80", "localhost:81", "[fd00::1]:82"], "labels": {"job": "web", "env": "prod"}},
			{"targets": ["10.0.0.3", "10.0.0.4:1"], "labels": {"env": "test"}},
			{"targets": "10.0.0.6:80", "labels": {"env": "test", "rack": 7}}, 7,
			{"targets": ["10.0.0.5"]}]`)
	}))
	defer server.Close()
	answers, err := follow(t, server.URL, 2,
		&fsmpb.SourceService{Name: "api"}, &fsmpb.SourceService{Name: "bad", Where: []*fsmpb.Pair{{Key: "env", Value: "test"}}},
		&fsmpb.SourceService{Name: "test", Where: []*fsmpb.Pair{{Key: "env", Value: "test"}}, Port: "8080"}, &fsmpb.SourceService{Name: "web"},
	)
	if len(answers) != 2 {
		t.Fatalf("%d answers: %v", len(answers), err)
	}
	for _, all := range answers { // the second one is "not modified"
		for i, want := range []string{"", "10.0.0.4:1", "10.0.0.3:8080 10.0.0.4:8080", "10.0.0.1:80 127.0.0.1:81 [fd00::1]:82"} {
			if got := addresses(all[i]); got != want || all[i].Err != nil || (len(all[i].Notes) == 2) != (all[i].Service == "bad") {
				t.Errorf("%s has %+v", all[i].Service, all[i])
			}
		}
	}
}

// TestBrokenInventory: errors say what is wrong, and never show what the server has answered.
func TestBrokenInventory(t *testing.T) {
	t.Parallel()
	for body, status := range map[string]int{"hidden": 200, `{"hidden": 1}`: 200, "null": 200, `[{"targets": 1}]`: 200, "hidden ": 500, "": 302} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Location", "/hidden")
			w.WriteHeader(status)
			_, _ = fmt.Fprint(w, body)
		}))
		answers, err := follow(t, server.URL, 1, &fsmpb.SourceService{Name: "web"})
		if answers != nil || err == nil || strings.Contains(err.Error(), "hidden") {
			t.Errorf("%d %q gives %v, %v", status, body, answers, err)
		}
		server.Close()
	}
}

func TestSlashAndSchemes(t *testing.T) {
	t.Parallel()
	for want, credential := range map[string]*fsmpb.Credential{
		"Basic YW5uOnB3": {Scheme: "Basic", Token: "ann:pw"}, "Token t0": {Scheme: "Token", Token: "t0"}, "": nil,
	} {
		mux := http.NewServeMux() // redirects /targets to /targets/
		mux.HandleFunc("/targets/", func(w http.ResponseWriter, r *http.Request) {
			if r.Header.Get("Authorization") == want {
				_, _ = fmt.Fprint(w, `[{"targets": ["10.0.0.1:80"], "labels": {"job": "web"}}]`)
			}
		})
		server := httptest.NewServer(mux)
		t.Cleanup(server.Close)
		registrytest.Follow(t, func(target registry.Target) (registry.Registry, error) { return Open(target) }, &fsmpb.SourceSpec{
			Address: server.URL + "/targets", TrailingSlash: true, EveryMs: 1000, Services: []*fsmpb.SourceService{{Name: "web"}},
		}, credential).Until("web", "10.0.0.1:80")
	}
}

func TestLocalityFromLabels(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = fmt.Fprint(w, `[{"targets": ["10.0.0.1:80"], "labels": {"job": "web", "area": "eu", "rack": 7}},
			{"targets": ["10.0.0.2:80"], "labels": {"job": "web", "area": null}}]`)
	}))
	t.Cleanup(server.Close)
	spec := &fsmpb.SourceSpec{
		Address: server.URL, EveryMs: 1000, Region: "meta.area", Services: []*fsmpb.SourceService{{Name: "web", Zone: "meta.rack"}},
	}
	registrytest.Follow(t, func(target registry.Target) (registry.Registry, error) { return Open(target) }, spec, nil).
		Until("web", "10.0.0.1:80 region eu zone 7, 10.0.0.2:80")
}

func FuzzParse(f *testing.F) {
	f.Add([]byte(`[{"targets": ["10.0.0.1:80", "a"], "labels": {"job": "web"}}]`))
	f.Fuzz(func(_ *testing.T, raw []byte) {
		groups, err := parse(raw)
		if err != nil {
			return
		}
		for _, g := range groups {
			_, _ = parseTarget(fmt.Sprint(g.Targets))
			matches(&fsmpb.SourceService{Name: "web"}, g.Labels)
		}
	})
}
