package api_test

import (
	"context"
	"slices"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/envoy/resource"
)

const (
	sourcesPath = "/api/v1/tenants/default/sources"
	inventory   = `{"http":{"url":"https://inventory.example/targets"},"services":{"web":{}}}`
)

// TestWrongSources names each mistake by its path.
func TestWrongSources(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	for body, paths := range map[string][]string{
		`{}`:                       {"", "services"},
		`{"services":{"web":{}}}`:  {""},
		`{"dns":{},"services":{}}`: {"services"},
		`{"name":"other","dns":{},"services":{"web":{"srv":"_http._tcp.web"}}}`:                                {"name"},
		`{"dns":{},"nomad":{"address":"http://n"},"services":{"web":{"srv":"_http._tcp.web"}}}`:                {""},
		`{"consul":{"address":"consul:8500"},"services":{"web":{}}}`:                                           {"consul.address"},
		`{"consul":{"address":"https://me:secret@consul"},"services":{"web":{}}}`:                              {"consul.address"},
		`{"consul":{"address":"https://consul","ca":"x"},"services":{"web":{}}}`:                               {"consul.ca"},
		`{"consul":{"address":"https://consul"},"services":{"web":{"where":{"a":"b"}}}}`:                       {"services.web.where"},
		`{"kubernetes":{"address":"https://k","reach":"pod"},"services":{"web":{}}}`:                           {"kubernetes.reach"},
		`{"dns":{"servers":["ns1"]},"services":{"web":{"host":"web","port":"80"}}}`:                            {"dns.servers[0]"},
		`{"dns":{},"services":{"web":{"host":"web"}}}`:                                                         {"services.web"},
		`{"http":{"url":"https://inventory","every":"1ms"},"services":{"web":{"keep_last":"long"}}}`:           {"every", "services.web.keep_last"},
		`{"http":{"url":"https://inventory"},"priority":129,"keep_last":"-1m","services":{"web":{"wher":{}}}}`: {"priority", "keep_last", "services.web.wher"},
	} {
		if p := r.send("PUT", sourcesPath+"/a", body).refused(wire.CodeInvalid); true {
			var got []string
			for _, e := range p.Errors {
				got = append(got, e.Path)
			}
			slices.Sort(got)
			slices.Sort(paths)
			if !slices.Equal(got, paths) {
				t.Errorf("%s: mistakes at %q, want %q", body, got, paths)
			}
		}
	}
}

// TestSources: what is put comes back, and tells how the leader is with it.
func TestSources(t *testing.T) {
	t.Parallel()
	r := newRig(t, withEnvoy)
	path := sourcesPath + "/inventory"
	r.get(path).refused(wire.CodeSourceNotFound)
	r.put(path, inventory).is(201)
	if same := decoded[wire.SourceWritten](r.put(path, inventory), 200); !same.Unchanged {
		t.Errorf("the same again: %+v", same)
	}
	got := decoded[wire.Source](r.get(path), 200)
	if got.HTTP.URL != "https://inventory.example/targets" || got.Every != "5s" || len(got.Services) != 1 || got.Status.State != wire.SourceStarting {
		t.Errorf("it is %+v", got)
	}
	report := func(raw string) {
		t.Helper()
		body, _, _ := resource.New().DecodeEndpoints(context.Background(), "web", []byte(raw))
		row, _ := r.ledger.state().Source("default", "inventory")
		if err := fsm.ResultError(r.ledger.apply(&fsmpb.Command{By: fsm.BySources, Op: &fsmpb.Command_ReportSource{ReportSource: &fsmpb.ReportSource{
			Tenant: "default", Name: "inventory", Touched: row.GetTouched(), Found: []*fsmpb.FoundEndpoints{{Service: "web", Body: body}},
			Status: &fsmpb.SourceStatus{State: fsmpb.SourceStatus_FOLLOWING, Services: []*fsmpb.SourceServiceStatus{{Name: "web", State: fsmpb.SourceServiceStatus_EMPTY, Detail: "none"}}},
		}}})); err != nil {
			t.Fatal(err)
		}
	}
	one := func(port string) string {
		return `{"endpoints":[{"lb_endpoints":[{"endpoint":{"address":{"socket_address":{"address":"10.0.0.1","port_value":` + port + `}}}}]}]}`
	}
	r.put("/api/v1/tenants/default/endpoints/web", one("79")).is(201)
	report(one("80"))
	status := decoded[wire.List[wire.Source]](r.get(sourcesPath), 200).Items[0].Status
	if status.State != wire.SourceFollowing || status.Services[0] != (wire.SourceServiceStatus{Name: "web", State: wire.SourceEmpty, Endpoints: 1, Detail: "none"}) {
		t.Errorf("the status is %+v", status)
	}
	service := "/api/v1/tenants/default/endpoints/web"
	r.put(service, one("81")).refused(wire.CodeHasSource)
	r.delete(service).refused(wire.CodeHasSource)
	r.put(service+"?part=more", one("81")).refused(wire.CodeInvalidParameter)
	parts := func() (out string) {
		for _, p := range decoded[wire.Endpoints](r.get(service), 200).Parts {
			out += p.Source + "=" + strings.Join(p.Addresses, ",") + " "
			if p.Aside {
				out += "aside "
			}
		}
		return out
	}
	r.put(service+"?part=add", one("81")).is(200)
	if got := parts(); got != "=10.0.0.1:81 inventory=10.0.0.1:80 " {
		t.Errorf("parts %s", got)
	}
	r.put(service+"?part=instead", one("81")).is(200)
	if got := parts(); got != "=10.0.0.1:81 inventory=10.0.0.1:80 aside " {
		t.Errorf("parts %s", got)
	}
	r.withFleet().change(eds("web", "web"))
	if d := decoded[wire.Deleted](r.delete(service), 200); d.Warnings != nil {
		t.Errorf("the source still supplies the service, but the warnings are %v", *d.Warnings)
	}
	r.post(service+"/rollback", "").refused(wire.CodeHasSource)
	r.post(service+"/rollback?part=instead", `{"to":1}`).is(200)
	if got := parts(); got != "=10.0.0.1:79 inventory=10.0.0.1:80 aside " {
		t.Errorf("parts %s after going back to what was there before the source", got)
	}
	r.delete(service).is(200)
	r.post(path+"/release", "").is(200)
	r.delete(path + "?keep=true").is(200)
	if got := parts(); got != "=10.0.0.1:80 " {
		t.Errorf("parts %s", got)
	}
	r.delete(path).refused(wire.CodeSourceNotFound)
}

// TestTriedSource: a dry run tells what would change, in the words of the leader.
func TestTriedSource(t *testing.T) {
	t.Parallel()
	answer := &fsmpb.SourceAnswer{Leads: true}
	r := newRig(t, withEnvoy)
	r.node.gather = func(*fsmpb.Query) ([]*fsmpb.Answer, map[string]error) {
		return []*fsmpb.Answer{{Answer: &fsmpb.Answer_Source{Source: answer}}}, nil
	}
	path := sourcesPath + "/inventory?dry_run=true"
	body, _, _ := resource.New().DecodeEndpoints(context.Background(), "web", []byte(`{"endpoints":[{"lb_endpoints":[{"endpoint":{"address":{"socket_address":{"address":"10.0.0.1","port_value":80}}}}]}]}`))
	answer.Found = []*fsmpb.FoundEndpoints{{Service: "web", Body: body}}
	r.put("/api/v1/tenants/default/endpoints/web", `{"endpoints":[{"lb_endpoints":[{"endpoint":{"address":{"socket_address":{"address":"10.0.0.9","port_value":80}}}}]}]}`).is(201)
	got := decoded[wire.SourceWritten](r.put(path, inventory), 200)
	if !got.DryRun || len(got.Services) != 1 || got.Services[0].Adds[0] != "10.0.0.1:80" || got.Services[0].Removes[0] != "10.0.0.9:80" || got.Services[0].Keeps != 0 {
		t.Errorf("it would change %+v", got)
	}
	r.get(sourcesPath + "/inventory").refused(wire.CodeSourceNotFound)
	answer.Failure = "the inventory answers with 403 Forbidden"
	if p := r.put(path, inventory).refused(wire.CodeInvalid, "http"); !strings.Contains(p.Errors[0].Detail, "403") {
		t.Errorf("the reason is %+v", p)
	}
}

func TestUnreadableLocalityHasANotice(t *testing.T) {
	t.Parallel()
	r := newRig(t, withEnvoy)
	r.node.gather = func(*fsmpb.Query) ([]*fsmpb.Answer, map[string]error) {
		return []*fsmpb.Answer{{Answer: &fsmpb.Answer_Source{Source: &fsmpb.SourceAnswer{Leads: true}}}}, nil
	}
	r.put(sourcesPath+"/inventory", inventory).is(201)
	const server, web = `{"address":"https://registry.example"}`, `,"services":{"web":{}}`
	for fields, want := range map[string]string{
		`"consul":` + server + `,"region":"consul.locality","zone":"meta.rack"` + web:     "",
		`"nomad":` + server + `,"region":"eu","zone":"nomad.datacenter"` + web:            "",
		`"http":{"url":"https://registry.example"},"region":"meta.area"` + web:            "",
		`"nomad":` + server + `,"zone":"meta.rack"` + web:                                 `zone "meta.rack" leaves the zone empty`,
		`"consul":` + server + `,"region":"nomad.datacenter"` + web:                       "needs a Nomad source",
		`"kubernetes":` + server + `,"region":"meta.topology.kubernetes.io/region"` + web: "reach: nodes",
		`"dns":{},"services":{"web":{"srv":"web.test","region":"meta.area"}}`:             `services.web.region "meta.area"`,
	} {
		for _, query := range []string{"?dry_run=true", ""} {
			notices := decoded[wire.SourceWritten](r.put(sourcesPath+"/inventory"+query, "{"+fields+"}"), 200).Notices
			if len(notices) != min(len(want), 1) || want != "" && !strings.Contains(notices[0].Detail, want) {
				t.Errorf("%s%s has the notices %+v, want %q", fields, query, notices, want)
			}
		}
	}
}

// TestCredentialSecrets: a credential is for one address, and its text never comes back.
func TestCredentialSecrets(t *testing.T) {
	t.Parallel()
	r := newRig(t, withEnvoy, withSealer)
	path := secretsPath + "/consul"
	for _, body := range []string{`{"for":"https://consul.example"}`, `{"for":"consul","token":"hidden"}`, `{"for":"https://consul.example","token":["hidden"]}`, `{"for":"https://c","cert":"hidden","key":"hidden"}`} {
		if p := r.put(path, body).refused(wire.CodeInvalid); strings.Contains(p.Detail+p.Errors[0].Detail, "hidden") {
			t.Errorf("the refusal quotes the secret: %+v", p)
		}
	}
	r.put(path, `{"for":"https://consul.example/","token":"hidden"}`).is(201)
	if got := decoded[wire.Secret](r.get(path), 200); got.For != "https://consul.example" || got.Kind != "credential" {
		t.Errorf("it is %+v", got)
	}
	source := func(address string) string {
		return `{"consul":{"address":"` + address + `","secret":"consul"},"services":{"web":{}}}`
	}
	r.put(sourcesPath+"/a", source("https://elsewhere.example")).refused(wire.CodeInvalid, "consul.secret")
	r.put(sourcesPath+"/a", source("https://consul.example")).is(201)
}
