package api_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

const envoyType = `{"@type":"type.googleapis.com/envoy.`

// listens is a listener with these fields of its connection manager.
func listens(name, fields string) string {
	return envoyType + `config.listener.v3.Listener","name":"` + name + `","address":{"pipe":{"path":"/` + name + `"}},
		"filter_chains":[{"filters":[{"name":"hcm","typed_config":` + envoyType +
		`extensions.filters.network.http_connection_manager.v3.HttpConnectionManager","stat_prefix":"in",` + fields + `}}]}]}`
}

// from is a configuration source.
func from(file string) string {
	if file == "" {
		return `"config_source":{"ads":{}}`
	}
	return `"config_source":{"path_config_source":{"path":"` + file + `"}}`
}

func rdsOf(name, file string) string {
	return `"rds":{"route_config_name":"` + name + `",` + from(file) + `}`
}

func routesNamed(name, fields string) string {
	return envoyType + `config.route.v3.RouteConfiguration","name":"` + name + `"` + fields + `}`
}

const (
	vhds  = `,"vhds":{"config_source":{"ads":{}}}`
	host  = envoyType + `config.route.v3.VirtualHost","route_config":"main","name":"shop","domains":["shop"]}`
	piece = envoyType + `config.route.v3.Route","name":"part","match":{"prefix":"/"},"direct_response":{"status":200}}`
	srds  = `"scoped_routes":{"name":"s","rds_config_source":{"ads":{}},"scope_key_builder":{"fragments":[{"header_value_extractor":{"name":"h","index":0}}]},
		"scoped_rds":{"scoped_rds_config_source":{"ads":{}}}}`
	scope  = envoyType + `config.route.v3.ScopedRouteConfiguration","name":"scope","route_configuration_name":"main","key":{"fragments":[{"string_key":"k"}]}}`
	filter = envoyType + `config.core.v3.TypedExtensionConfig","name":"late","typed_config":` + envoyType + `extensions.filters.http.buffer.v3.Buffer","max_request_bytes":1}}`
	layer  = envoyType + `service.runtime.v3.Runtime","name":"layer","layer":{"a":1}}`
)

func lateFilter(name string) string {
	return `"http_filters":[{"name":"` + name + `","config_discovery":{` + from("") + `,"type_urls":["a/envoy.extensions.filters.http.buffer.v3.Buffer"]}}]`
}

func texts(warnings []wire.FieldError) string {
	out := make([]string, len(warnings))
	for i, w := range warnings {
		out[i] = w.Path + " " + w.Detail
	}
	return strings.Join(out, "\n")
}

// TestUnusedByTheFleet: a change warns of each resource that nothing in the fleet asks for, and no other,
// while no proxy is there to be asked. A dry run says the same.
func TestUnusedByTheFleet(t *testing.T) {
	t.Parallel()
	main := routesNamed("main", "")
	for name, c := range map[string]struct {
		upsert []string
		want   string
	}{
		"a route that a listener names": {[]string{listens("in", rdsOf("main", "")), main}, ""},
		"a typing mistake": {
			[]string{listens("in", rdsOf("main", "")), routesNamed("mian", "")},
			`upsert[0].filter_chains[0].filters[0].typed_config.rds.route_config_name route "main" is not in the fleet. Did you mean "mian"?
upsert[1] route "mian": not referenced by any listener. Did you mean "main"?`,
		},
		"another name": {[]string{listens("in", rdsOf("main", "")), main, routesNamed("old", "")}, `upsert[2] route "old": not referenced by any listener`},
		"routes from a file": {
			[]string{listens("in", rdsOf("main", "/rds.yaml")), main},
			`upsert[1] route "main": listener "in" loads this resource from the file "/rds.yaml", not from the control plane`,
		},
		"routes for listeners of a bootstrap": {[]string{main}, ""},
		"a part":                              {[]string{piece}, `upsert[0] envoy.config.route.v3.Route "part": Envoy never requests a Route as a separate resource; embed it in its parent resource`},
		"a virtual host":                      {[]string{listens("in", rdsOf("main", "")), routesNamed("main", vhds), host}, ""},
		"a virtual host without VHDS": {
			[]string{listens("in", rdsOf("main", "")), main, host}, `upsert[2] virtual_host "main/shop": route configuration "main" does not use VHDS, so proxies never request this virtual host`,
		},
		"a virtual host without a route": {
			[]string{listens("in", rdsOf("mian", "")), routesNamed("mian", vhds), host}, `upsert[2] virtual_host "main/shop": there is no route configuration "main". Did you mean "mian"?`,
		},
		"a scoped route": {[]string{listens("in", srds), main, scope}, ""},
		"a scoped route without SRDS": {
			[]string{listens("in", rdsOf("main", "")), main, scope}, `upsert[2] scoped_route "scope": no listener uses scoped_rds`,
		},
		"a filter": {[]string{listens("in", rdsOf("main", "")+","+lateFilter("late")), main, filter}, ""},
		"a filter of another name": {
			[]string{listens("in", rdsOf("main", "")+","+lateFilter("lat")), main, filter},
			`upsert[0].filter_chains[0].filters[0].typed_config.http_filters[0].config_discovery extension "lat" is not in the fleet. Did you mean "late"?
upsert[2] extension "late": not referenced by any filter. Did you mean "lat"?`,
		},
		"a runtime layer":        {[]string{layer}, ""},
		"a cluster that is idle": {[]string{envoyType + `config.cluster.v3.Cluster","name":"later"}`}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, withEnvoy).withFleet()
			for _, path := range []string{changePath + "?dry_run=true", changePath, changePath} {
				got := changed(r.post(path, upserts(c.upsert...)))
				if texts(got.Warnings) != c.want {
					t.Errorf("%s:\n%s\nwant\n%s", path, texts(got.Warnings), c.want)
				}
			}
		})
	}
}

// changed reads the answer to a change set, whether there was a difference or not.
func changed(r *reply) (out wire.Changed) {
	r.t.Helper()
	if r.status != 200 {
		r.is(201)
	}
	r.into(&out)
	return out
}

// asks answers for proxies that have started and ask for these names, "type name".
func (n *node) asks(started uint32, names ...string) {
	n.set(func(n *node) {
		n.gather = func(q *fsmpb.Query) ([]*fsmpb.Answer, map[string]error) {
			a := &fsmpb.AskedAnswer{Started: started}
			for i, k := range q.GetAsked().GetResources() {
				for _, name := range names {
					if name == fsm.ShortType(k.TypeUrl)+" "+k.Name {
						a.Asked = append(a.Asked, uint32(i))
					}
				}
			}
			if q.GetAsked() != nil {
				a.Lacking = []*fsmpb.ResourceKey{{TypeUrl: fsm.TypeRuntime, Name: "layers"}}
			}
			return []*fsmpb.Answer{{Node: "n1", Answer: &fsmpb.Answer_Asked{Asked: a}}, {Node: "n2", Answer: &fsmpb.Answer_Asked{Asked: &fsmpb.AskedAnswer{}}}}, nil
		}
	})
}

// TestUnusedByProxies: what the proxies ask for is used, whatever the fleet's listeners name. What only
// they can tell is a mistake when they have started and do not ask for it.
func TestUnusedByProxies(t *testing.T) {
	t.Parallel()
	r := newRig(t, withEnvoy).withFleet()
	connect(t, r.ledger, "default", "edge", "edge-0", "10.0.0.1:1", 1)
	all := upserts(listens("in", rdsOf("main", "")), routesNamed("main", ""), routesNamed("static", ""), layer, piece)
	warns := func(want ...string) {
		t.Helper()
		got := texts(changed(r.post(changePath+"?dry_run=true", all)).Warnings)
		for _, w := range want {
			if !strings.Contains(got, w) {
				t.Errorf("no %q in\n%s", w, got)
			}
		}
		if n := strings.Count(got, "upsert["); n != len(want) {
			t.Errorf("%d warnings, want %d:\n%s", n, len(want), got)
		}
	}
	r.node.asks(0)
	warns(`route "static"`, `a Route as a separate resource`)
	r.node.asks(1, "listener in", "route static", "runtime layer", "envoy.config.route.v3.Route part")
	warns()
	r.node.asks(1, "route static")
	warns(`runtime "layer": no connected proxy has a runtime layer with this name. Did you mean "layers"?`, `a Route as a separate resource`)
	r.node.set(func(n *node) {
		asks := n.gather
		n.gather = func(q *fsmpb.Query) ([]*fsmpb.Answer, map[string]error) {
			answers, _ := asks(q)
			return answers, map[string]error{"n3": errors.New("timed out")}
		}
	})
	warns(`a Route as a separate resource`) // the proxies of n3 may ask for the others
}

// TestUnusedFromNowOn: proxies still ask for what an earlier revision has named. That does not make it used.
func TestUnusedFromNowOn(t *testing.T) {
	t.Parallel()
	r := newRig(t, withEnvoy).withFleet()
	connect(t, r.ledger, "default", "edge", "edge-0", "10.0.0.1:1", 1)
	r.node.asks(1, "listener in", "route main", "route static")
	static := routesNamed("static", "")
	changed(r.post(changePath, upserts(listens("in", rdsOf("main", "")), routesNamed("main", ""), static)))
	file := upserts(listens("in", rdsOf("main", "/rds.yaml")), routesNamed("main", ""), static)
	for _, path := range []string{changePath + "?dry_run=true", changePath} {
		want := `upsert[1] route "main": listener "in" loads this resource from the file "/rds.yaml", not from the control plane`
		if got := texts(changed(r.post(path, file)).Warnings); got != want {
			t.Errorf("%s: %s", path, got)
		}
	}
	if status := decoded[wire.FleetStatus](r.get(fleetPath+"/status"), 200); len(status.Unused) != 1 || status.Unused[0].Name != "main" {
		t.Errorf("unused: %+v", status.Unused)
	}
}

// TestWarningsAboutWhatIsWrittenAlong: endpoints and secrets of the same files count as there. Those that the
// change was probably meant to use, and does not, are named.
func TestWarningsAboutWhatIsWrittenAlong(t *testing.T) {
	t.Parallel()
	const cl = envoyType + `config.cluster.v3.Cluster","name":"web"`
	eds := func(fields string) string { return cl + `,"type":"EDS","eds_cluster_config":{` + fields + `}}` }
	for name, c := range map[string]struct{ body, want string }{
		"used": {eds(`"eds_config":{"ads":{}}`), ""},
		"another service": {
			eds(`"eds_config":{"ads":{}},"service_name":"wbe"`),
			`upsert[0].eds_cluster_config.service_name service "wbe" has no endpoints in tenant "default". Did you mean "web"?`,
		},
		"from another server": {eds(`"eds_config":{"api_config_source":{"api_type":"GRPC","grpc_services":[{"envoy_grpc":{"cluster_name":"other"}}]}},"service_name":"wbe"`), ""},
		"from a file": {
			eds(`"eds_config":{"path_config_source":{"path":"/eds.yaml"}}`),
			`upsert[0] cluster "web" loads endpoints "web" from the file "/eds.yaml", not from the control plane`,
		},
		"of another type": {cl + `,"type":"STATIC"}`, `upsert[0] cluster "web" is not of type EDS, so it does not use the endpoints of service "web"`},
		"a secret from a file": {
			cl + `,"transport_socket":{"name":"tls","typed_config":` + envoyType + `extensions.transport_sockets.tls.v3.UpstreamTlsContext",
				"common_tls_context":{"tls_certificate_sds_secret_configs":[{"name":"key","sds_config":{"path_config_source":{"path":"/sds.yaml"}}}]}}},"type":"EDS","eds_cluster_config":{"eds_config":{"ads":{}}}}`,
			`upsert[0] cluster "web" loads secret "key" from the file "/sds.yaml", not from the control plane`,
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, withEnvoy).withFleet()
			body := `{"upsert":[` + c.body + `],"with":{"endpoints":["web"],"secrets":["key"]}}`
			if got := texts(changed(r.post(changePath+"?dry_run=true", body)).Warnings); got != c.want {
				t.Errorf("got\n%s\nwant\n%s", got, c.want)
			}
		})
	}
	r := newRig(t, withEnvoy).withFleet()
	r.post(changePath, `{"with":{"endpoints":"web"}}`).refused(wire.CodeInvalid, "with.endpoints")
	r.post(changePath, `{"with":{"routes":["web"]}}`).refused(wire.CodeUnknownField, "with.routes")
}

// TestWarningsAboutPorts: Envoy cannot give the address of a listener to another one in the change that moves the first.
func TestWarningsAboutPorts(t *testing.T) {
	t.Parallel()
	at := func(name, path string) string {
		return strings.ReplaceAll(listens(name, `"route_config":{}`), `"/`+name+`"`, `"/`+path+`"`)
	}
	const warning = `upsert[%d] listener %q conflicts with listener %q, which currently binds unix//%s: Envoy rejects two listeners on one address. Rename %[3]q in this change too, or first move that listener to a free address in a separate change`
	for name, c := range map[string]struct {
		upsert []string
		want   string
	}{
		"swapped":      {[]string{at("a", "b"), at("b", "a")}, fmt.Sprintf(warning+"\n", 0, "a", "b", "b") + fmt.Sprintf(warning, 1, "b", "a", "a")},
		"handed on":    {[]string{at("a", "c"), at("b", "a")}, fmt.Sprintf(warning, 1, "b", "a", "a")},
		"to free ones": {[]string{at("a", "c"), at("b", "d")}, ""},
		"unchanged":    {[]string{at("a", "a"), at("b", "b")}, ""},
	} {
		r := newRig(t, withEnvoy).withFleet()
		changed(r.post(changePath, upserts(at("a", "a"), at("b", "b"))))
		for _, path := range []string{changePath + "?dry_run=true", changePath} {
			if got := texts(changed(r.post(path, upserts(c.upsert...))).Warnings); got != c.want {
				t.Errorf("%s: got\n%s\nwant\n%s", name, got, c.want)
			}
		}
	}
	// Who has gone leaves its address at once.
	r := newRig(t, withEnvoy).withFleet()
	changed(r.post(changePath, upserts(at("a", "a"))))
	body := `{"mode":"replace","upsert":[` + at("b", "a") + `]}`
	if got := texts(changed(r.post(changePath, body)).Warnings); got != "" {
		t.Error(got)
	}
}

// TestStatusNamesWhatIsUnused: the fleet's status and the check "in effect" name what no proxy asks for, and
// keep their verdict.
func TestStatusNamesWhatIsUnused(t *testing.T) {
	t.Parallel()
	r := newRig(t, withEnvoy).withFleet()
	connect(t, r.ledger, "default", "edge", "edge-0", "10.0.0.1:1", 1)
	r.node.asks(1, "listener in", "cluster api")
	r.put("/api/v1/tenants/default/endpoints/web", `{}`).is(201)
	eds := envoyType + `config.cluster.v3.Cluster","name":"api","type":"EDS","eds_cluster_config":{"eds_config":{"ads":{}},"service_name":"wbe"}}`
	changed(r.post(changePath, upserts(listens("in", rdsOf("main", "")), routesNamed("main", ""), routesNamed("old", ""), eds)))
	status := decoded[wire.FleetStatus](r.get(fleetPath+"/status"), 200)
	want := []wire.UnusedResource{
		{Type: "route", Name: "old", Detail: "not referenced by any listener"},
		{Type: "endpoints", Name: "web", Detail: `not referenced by any cluster; cluster "api" references "wbe", which has no endpoints`},
	}
	if !slices.Equal(status.Unused, want) {
		t.Errorf("unused: %+v", status.Unused)
	}
	r.verdict(fsmpb.RolloutVerdict_ADVANCE, &fsmpb.Gate{Name: "accepted"}, &fsmpb.Gate{Name: "in effect"})
	got := r.rollout().Steps[0].Gates
	if len(got) != 2 || got[0].Detail != "" || got[1] != (wire.Gate{Name: "in effect", Result: "Successful", Detail: `no proxy asks for route "old", endpoints "web"`}) {
		t.Errorf("gates: %+v", got)
	}
	r.node.asks(1, "cluster api")
	if status := decoded[wire.FleetStatus](r.get(fleetPath+"/status"), 200); len(status.Unused) != 3 ||
		status.Unused[0] != (wire.UnusedResource{Type: "listener", Name: "in", Detail: "no connected proxy subscribes to listeners; the bootstrap has no lds_config for this control plane"}) {
		t.Errorf("without lds_config: %+v", status.Unused)
	}
	r.node.asks(1, "listener in", "cluster api")
	changed(r.post(changePath, `{"delete":[{"type":"route","name":"old"}],"upsert":[`+strings.Replace(eds, "wbe", "web", 1)+`]}`))
	if status := decoded[wire.FleetStatus](r.get(fleetPath+"/status"), 200); len(status.Unused) != 0 {
		t.Errorf("still unused: %+v", status.Unused)
	}
}
