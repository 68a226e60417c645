//go:build full

package nomad_test

import (
	"encoding/json"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/cluster/sources/nomad"
	"github.com/org/envoy-control-plane/cluster/sources/registrytest"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/test/local"
)

func TestNomad(t *testing.T) {
	t.Parallel()
	server, err := local.StartNomad(t.Context(), t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := server.Stop(t.Context()); err != nil {
			t.Error(err)
		}
	}()
	spec := &fsmpb.SourceSpec{Address: server.Address, Services: []*fsmpb.SourceService{
		{Name: "web"},
		{Name: "tagged", Service: "web", Tag: "two"},
		{Name: "filtered", Service: "web", Filter: `Address != "10.0.0.2"`},
		{Name: "located", Service: "web", Tag: "two", Region: "meta.region", Zone: "nomad.datacenter"},
	}}
	found := registrytest.Follow(t, nomad.Open, spec, &fsmpb.Credential{Token: server.Token})
	found.Until("web", "")
	for name, address := range map[string]string{"one": "10.0.0.1", "two": "10.0.0.2"} {
		if err := server.Put(t.Context(), "/v1/jobs", local.NomadJob(name, address, "80", false)); err != nil {
			t.Fatal(err)
		}
	}
	found.Until("web", "10.0.0.1:80, 10.0.0.2:80")
	found.Until("tagged", "10.0.0.2:80")
	found.Until("filtered", "10.0.0.1:80")
	found.Until("located", "10.0.0.2:80 zone dc1")

	// Nomad keeps the registration of an instance whose check fails.
	backend := httptest.NewServer(http.NotFoundHandler())
	defer backend.Close()
	host, port, _ := net.SplitHostPort(backend.Listener.Addr().String())
	job, err := json.Marshal(local.NomadJob("checked", host, port, false))
	if err != nil {
		t.Fatal(err)
	}
	const check = `"Checks":[{"Type":"tcp","Interval":1000000000,"Timeout":1000000000,"OnUpdate":"ignore"}],"Provider"`
	if err := server.Put(t.Context(), "/v1/jobs", json.RawMessage(strings.Replace(string(job), `"Provider"`, check, 1))); err != nil {
		t.Fatal(err)
	}
	found.Until("web", "10.0.0.1:80, 10.0.0.2:80, "+host+":"+port)
	backend.Close()
	found.Until("web", "10.0.0.1:80, 10.0.0.2:80")

	if err := <-registrytest.Follow(t, nomad.Open, spec, nil).Failures; err == nil || err.Error() != "query Nomad: the server returned 403 Forbidden" {
		t.Errorf("without the right: %v", err)
	}
}

// TestChecksOfTasks runs one allocation whose tasks register services under variable and equal names.
func TestChecksOfTasks(t *testing.T) {
	t.Parallel()
	server, err := local.StartNomad(t.Context(), t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := server.Stop(t.Context()); err != nil {
			t.Error(err)
		}
	}()
	backends := map[string]*httptest.Server{}
	address := func(backend string) string { return backends[backend].Listener.Addr().String() }
	var ports []any
	for _, name := range []string{"web", "api", "group"} {
		backends[name] = httptest.NewServer(http.NotFoundHandler())
		t.Cleanup(backends[name].Close)
		ports = append(ports, map[string]any{"Label": name, "Value": netip.MustParseAddrPort(address(name)).Port()})
	}
	service := func(name, backend string) map[string]any {
		check := map[string]any{"Name": name + backend, "Type": "tcp", "Interval": time.Second, "Timeout": time.Second, "OnUpdate": "ignore"}
		return map[string]any{"Name": name, "Provider": "nomad", "PortLabel": backend, "Checks": []any{check}}
	}
	task := func(name string) map[string]any {
		return map[string]any{
			"Name": name, "Driver": "raw_exec", "Config": map[string]any{"command": "sleep", "args": []string{"1d"}},
			"Services": []any{service("${NOMAD_TASK_NAME}", name), service("shared", name)},
		}
	}
	group := map[string]any{
		"Name": "front", "Tasks": []any{task("web"), task("api")}, "Networks": []any{map[string]any{"ReservedPorts": ports}},
		"Services": []any{service("${NOMAD_JOB_NAME}-${node.datacenter}", "group")},
	}
	job := map[string]any{"ID": "shop", "Name": "shop", "Datacenters": []string{"dc1"}, "TaskGroups": []any{group}}
	if err := server.Put(t.Context(), "/v1/jobs", map[string]any{"Job": job}); err != nil {
		t.Fatal(err)
	}
	spec := &fsmpb.SourceSpec{Address: server.Address, Services: []*fsmpb.SourceService{
		{Name: "web"}, {Name: "api"}, {Name: "shared"}, {Name: "shop-dc1"},
	}}
	found := registrytest.Follow(t, nomad.Open, spec, &fsmpb.Credential{Token: server.Token})
	found.Until("web", address("web"))
	found.Until("shop-dc1", address("group"))
	found.Until("shared", min(address("web"), address("api"))+", "+max(address("web"), address("api")))

	backends["web"].Close()
	backends["group"].Close()
	found.Until("web", "")
	found.Until("shop-dc1", "")
	found.Until("shared", address("api"))
	found.Until("api", address("api"))
}
