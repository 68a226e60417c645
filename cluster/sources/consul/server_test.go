//go:build full

package consul_test

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/cluster/sources/consul"
	"github.com/org/envoy-control-plane/cluster/sources/dns"
	"github.com/org/envoy-control-plane/cluster/sources/registrytest"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/test/local"
)

// server starts a real Consul. register has it know an instance with a check.
func server(t *testing.T) (c *local.Consul, register func(service, address, status string)) {
	t.Helper()
	c, err := local.StartConsul(t.Context(), t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Kill() })
	return c, func(service, address, status string) {
		t.Helper()
		if err := c.Put(t.Context(), "/v1/agent/service/register", map[string]any{
			"Name": service, "ID": service + address, "Address": address, "Port": 80, "Tags": []string{"v" + address}, "Meta": map[string]string{"zone": "z"},
			"Weights": map[string]int{"Passing": 10, "Warning": 2}, "Check": map[string]string{"TTL": "24h", "Status": status},
		}); err != nil {
			t.Fatal(err)
		}
	}
}

func TestConsul(t *testing.T) {
	t.Parallel()
	c, register := server(t)
	ca, err := os.ReadFile(c.CA)
	if err != nil {
		t.Fatal(err)
	}
	all := map[string]*fsmpb.SourceService{
		"web":      {Name: "web", Zone: "meta.zone"},
		"tagged":   {Name: "tagged", Service: "web", Tag: "v10.0.0.1"},
		"any-case": {Name: "any-case", Service: "web", Tag: "V10.0.0.1"},
		"filtered": {Name: "filtered", Service: "web", Filter: `Service.Address != "10.0.0.1"`},
		"wrong":    {Name: "wrong", Service: "web", Filter: "="},
		"empty":    {Name: "empty"},
		"located":  {Name: "located", Service: "web", Tag: "v10.0.0.1", Region: "meta.zone", Zone: "consul.locality"},
	}
	register("web", "10.0.0.1", "passing")
	register("web", "10.0.0.2", "warning")
	register("web", "10.0.0.3", "critical")
	register("web", "", "passing")
	spec := &fsmpb.SourceSpec{Address: c.SecureAddress, Ca: string(ca)}
	for _, s := range all {
		spec.Services = append(spec.Services, s)
	}
	found := registrytest.Follow(t, consul.Open, spec, &fsmpb.Credential{Token: c.Token})
	found.Until("web", "10.0.0.1:80 weight 10 zone z, 10.0.0.2:80 weight 2 zone z, 127.0.0.1:80 weight 10 zone z")
	found.Until("tagged", "10.0.0.1:80 weight 10")
	found.Until("any-case", "10.0.0.1:80 weight 10")
	found.Until("filtered", "10.0.0.2:80 weight 2, 127.0.0.1:80 weight 10")
	found.Until("wrong", "query Consul: the server returned 500 Internal Server Error")
	found.Until("empty", "")
	found.Until("located", "10.0.0.1:80 weight 10 region z")

	// It loses its disk.
	if err := c.Restart(t.Context()); err != nil {
		t.Fatal(err)
	}
	register("web", "10.0.0.4", "critical")
	register("web", "10.0.0.5", "passing")
	found.Until("web", "10.0.0.5:80 weight 10 zone z")
	if err := c.Put(t.Context(), "/v1/agent/check/pass/service:web10.0.0.4", nil); err != nil {
		t.Fatal(err)
	}
	found.Until("web", "10.0.0.4:80 weight 10 zone z, 10.0.0.5:80 weight 10 zone z")
}

func TestOutOfService(t *testing.T) {
	t.Parallel()
	c, register := server(t)
	put := func(path string, body any) {
		t.Helper()
		if err := c.Put(t.Context(), "/v1/agent/"+path, body); err != nil {
			t.Fatal(err)
		}
	}
	register("web", "10.0.0.1", "passing")
	register("web", "10.0.0.2", "passing")
	register("web", "10.0.0.3", "critical")
	put("service/register", map[string]any{"Name": "web", "ID": "portless", "Address": "10.0.0.4"})
	spec := &fsmpb.SourceSpec{Address: c.Address, Datacenter: "dc1", Services: services("web")}
	found := registrytest.Follow(t, consul.Open, spec, &fsmpb.Credential{Token: c.Token})
	found.Until("web", "10.0.0.1:80 weight 10, 10.0.0.2:80 weight 10")
	found.UntilMentions("web", `[entry "10.0.0.4" was skipped: it has no valid port] excluded []`)

	put("service/maintenance/web10.0.0.1?enable=true", nil)
	put("service/register", map[string]any{
		"Name": "web", "ID": "web10.0.0.5", "Address": "10.0.0.5", "Port": 80,
		"Weights": map[string]int{"Passing": 10, "Warning": 0}, "Check": map[string]string{"TTL": "24h", "Status": "warning"},
	})
	found.UntilMentions("web", "excluded [10.0.0.1:80 10.0.0.5:80]")
	found.Until("web", "10.0.0.2:80 weight 10")
	put("maintenance?enable=true", nil)
	found.UntilMentions("web", "excluded [10.0.0.1:80 10.0.0.2:80 10.0.0.3:80 10.0.0.5:80]")
}

// TestConsulDNS checks that DNS sources get all instances, although Consul silently truncates UDP responses.
func TestConsulDNS(t *testing.T) {
	t.Parallel()
	c, register := server(t)
	var hosts, weighted []string
	for i := 10; i < 70; i++ {
		address := fmt.Sprint("10.0.0.", i)
		register("web", address, "passing")
		hosts, weighted = append(hosts, address+":80"), append(weighted, address+":80 weight 10")
	}
	const anonymous = "/v1/acl/token/00000000-0000-0000-0000-000000000002"
	if err := c.Put(t.Context(), anonymous, map[string]any{"Policies": []any{map[string]string{"Name": "global-management"}}}); err != nil {
		t.Fatal(err)
	}
	found := registrytest.Follow(t, dns.Open, &fsmpb.SourceSpec{Servers: []string{c.DNS}, Services: []*fsmpb.SourceService{
		{Name: "host", Host: "web.service.consul", Port: "80"}, {Name: "srv", Srv: "web.service.consul"},
	}}, nil)
	found.Until("host", strings.Join(hosts, ", "))
	found.Until("srv", strings.Join(weighted, ", "))
}

// TestRights: without the right to read a service, Consul says that there is none.
func TestRights(t *testing.T) {
	t.Parallel()
	c, register := server(t)
	register("web", "10.0.0.1", "passing")
	spec := &fsmpb.SourceSpec{Address: c.Address, Services: services("web")}
	registrytest.Follow(t, consul.Open, spec, nil).Until("web", "")
	if err := <-registrytest.Follow(t, consul.Open, spec, &fsmpb.Credential{Token: "00000000-0000-0000-0000-000000000002"}).Failures; err == nil || err.Error() != "query Consul: the server returned 403 Forbidden" {
		t.Errorf("with an unknown token: %v", err)
	}
}

// TestConnections: Consul takes 200 connections of a client. With HTTP/2 a query waits for each service all the same, else some services
// are asked in turn.
func TestConnections(t *testing.T) {
	t.Parallel()
	c, register := server(t)
	ca, err := os.ReadFile(c.CA)
	if err != nil {
		t.Fatal(err)
	}
	var all []*fsmpb.SourceService
	for i := range 300 {
		all = append(all, services(fmt.Sprint("s", i))...)
		register(all[i].Name, "10.0.0.1", "passing")
	}
	var followers []*registrytest.Follower
	for _, address := range []string{c.Address, c.SecureAddress} {
		followers = append(followers, registrytest.Follow(t, consul.Open, &fsmpb.SourceSpec{Address: address, Ca: string(ca), Services: all}, &fsmpb.Credential{Token: c.Token}))
	}
	for _, found := range followers {
		for _, s := range all {
			found.Until(s.Name, "10.0.0.1:80 weight 10")
		}
	}
	for i := 0; i < len(all); i += 10 {
		register(all[i].Name, "10.0.0.2", "passing")
	}
	for _, found := range followers {
		for i := 0; i < len(all); i += 10 {
			found.Until(all[i].Name, "10.0.0.1:80 weight 10, 10.0.0.2:80 weight 10")
		}
	}
}
