package resource_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/envoy/resource"
)

func extension(config string) string {
	return fmt.Sprintf(`{"@type": %q, "name": "e", "typed_config": %s}`, fsm.TypeExtension, config)
}

// mistakes decodes what is bad and returns "code path" of each problem.
func mistakes(t *testing.T, raw string) []string {
	t.Helper()
	r, problems := resource.New().Decode(t.Context(), "u[0]", []byte(raw))
	if r != nil || len(problems) == 0 {
		t.Fatalf("taken: %s", raw)
	}
	var out []string
	for _, p := range problems {
		out = append(out, string(p.Code)+" "+p.Path)
	}
	slices.Sort(out)
	return out
}

// TestTypeInAnyNotation: the prefix of a type URL, or none, changes nothing.
func TestTypeInAnyNotation(t *testing.T) {
	want := decode(t, cluster(""))
	for _, prefix := range []string{"", "/", "acme.com/x/"} {
		at := prefix + "envoy."
		got := decode(t, strings.Replace(cluster(""), fsm.TypePrefix+"envoy.", at, 1))
		if got.TypeUrl != want.TypeUrl || string(got.Hash) != string(want.Hash) {
			t.Errorf("%q: %s", prefix, got.TypeUrl)
		}
		for _, url := range []string{fsm.TypeSecret, fsm.TypeEndpoints} {
			url = strings.Replace(url, fsm.TypePrefix, prefix, 1)
			item := fmt.Sprintf(`{"name": "x", "resource": {"@type": %q}}`, url)
			if got := mistakes(t, item); !slices.Equal(got, []string{"not_staged u[0]"}) {
				t.Errorf("%s: %q", url, got)
			}
		}
	}
}

func TestEdges(t *testing.T) {
	const vh = `{"@type": "type.googleapis.com/envoy.config.route.v3.VirtualHost", "name": "h", "domains": ["*"]}`
	nested := func(n int) string { return strings.Repeat(`{"a":`, n) + "1" + strings.Repeat("}", n) }
	for name, tc := range map[string]struct {
		raw  string
		want []string // nil: it is taken
	}{
		"a key twice":             {cluster(`, "connect_timeout": "1s", "connect_timeout": "2s"`), []string{"invalid_resource u[0].connect_timeout"}},
		"a key twice, deep":       {cluster(`, "metadata": {"filter_metadata": {"a.b": {"c": [{"d": 1, "d": 1}]}}}`), []string{`invalid_resource u[0].metadata.filter_metadata["a.b"].c[0].d`}},
		"a field in two ways":     {cluster(`, "connect_timeout": "1s", "connectTimeout": "2s"`), []string{"invalid_resource u[0].connect_timeout"}},
		"more behind it":          {cluster("") + " more", []string{"malformed_json u[0]"}},
		"not UTF-8":               {cluster(", \"alt_stat_name\": \"\xff\""), []string{"malformed_json u[0]"}},
		"deep enough":             {fmt.Sprintf(`{"@type": %q, "name": "r", "layer": %s}`, fsm.TypeRuntime, nested(90)), nil},
		"too deep":                {fmt.Sprintf(`{"@type": %q, "name": "r", "layer": %s}`, fsm.TypeRuntime, nested(100)), []string{"invalid_resource u[0]"}},
		"brackets in a text":      {fmt.Sprintf(`{"@type": %q, "name": "r", "layer": {"a": "\"%s"}}`, fsm.TypeRuntime, strings.Repeat("[", 200)), nil},
		"no resource":             {`{"name": "x", "resource": {"@type": "type.googleapis.com/google.protobuf.Struct", "a": 1}}`, []string{"unknown_type u[0].resource.@type"}},
		"a stored document":       {`{"name": "x", "resource": {"@type": "` + fsm.TypeDocument + `"}}`, []string{"unknown_type u[0].resource.@type"}},
		"Empty":                   {extension(`{"@type": "type.googleapis.com/google.protobuf.Empty", "value": {}}`), nil},
		"Empty without value":     {extension(`{"@type": "type.googleapis.com/google.protobuf.Empty"}`), nil},
		"Empty that is not":       {extension(`{"@type": "type.googleapis.com/google.protobuf.Empty", "value": {"a": 1}}`), []string{"unknown_field u[0].typed_config.value"}},
		"Empty with more":         {extension(`{"@type": "type.googleapis.com/google.protobuf.Empty", "value": {}, "a": 1}`), []string{"unknown_field u[0].typed_config.a"}},
		"content twice":           {extension(`{"@type": "type.googleapis.com/google.protobuf.Duration", "value": "1s", "value": "2s"}`), []string{"invalid_resource u[0].typed_config.value"}},
		"a type twice":            {extension(`{"@type": "a/b.C", "@type": "a/b.D", "x": 1}`), []string{`invalid_resource u[0].typed_config.@type`}},
		"an empty type":           {extension(`{"@type": "", "value": ""}`), []string{"unknown_type u[0].typed_config.@type"}},
		"a type without slash":    {extension(`{"@type": "envoy.config.cluster.v3.Cluster", "name": "x"}`), []string{"unknown_type u[0].typed_config.@type"}},
		"an Any in an Any":        {extension(`{"@type": "type.googleapis.com/google.protobuf.Any", "value": {"@type": "` + fsm.TypeCluster + `", "connect_timeout": "-1s", "name": "x"}}`), []string{"invalid_resource u[0].typed_config.value.connect_timeout"}},
		"a number that is none":   {cluster(`, "per_connection_buffer_limit_bytes": "0x1_0"`), []string{"invalid_resource u[0].per_connection_buffer_limit_bytes"}},
		"a number beyond all":     {fmt.Sprintf(`{"@type": %q, "name": "r", "layer": {"a": {"b c": 1e999}}}`, fsm.TypeRuntime), []string{`invalid_resource u[0].layer.a["b c"]`}},
		"a null in a list":        {cluster(`, "health_checks": [null]`), []string{"invalid_resource u[0].health_checks[0]"}},
		"nulls":                   {`{"name": "web", "ttl": null, "aliases": null, "resource": ` + cluster(`, "type": null`) + `}`, nil},
		"ttl in Go's notation":    {`{"name": "web", "ttl": "1ms", "resource": ` + cluster("") + `}`, []string{"invalid_resource u[0].ttl"}},
		"ttl that would vanish":   {`{"name": "web", "ttl": "0.0001s", "resource": ` + cluster("") + `}`, []string{"invalid_resource u[0].ttl"}},
		"a listed item's ttl":     {`{"type": "cluster", "ttl": "1us", "resource": ` + cluster("") + `}`, []string{"invalid_resource u[0].ttl"}},
		"a listed item's typo":    {`{"type": "cluster", "alias": [], "resource": ` + cluster("") + `}`, []string{"unknown_field u[0].alias"}},
		"negative ttl":            {`{"name": "web", "ttl": "-1s", "resource": ` + cluster("") + `}`, []string{"invalid_resource u[0].ttl"}},
		"an alias that is none":   {`{"name": "web", "aliases": ["a", ""], "resource": ` + cluster("") + `}`, []string{"invalid_name u[0].aliases[1]"}},
		"only the form has it":    {`{"name": "l", "resource": {"@type": "` + fsm.TypeListener + `", "address": {"socket_address": {"address": "::1", "port_value": 1}}}}`, []string{"invalid_name u[0].name"}},
		"neither has it":          {`{"resource": {"@type": "` + fsm.TypeListener + `", "address": {"socket_address": {"address": "::1", "port_value": 1}}}}`, []string{"invalid_name u[0].resource.name"}},
		"a type without names":    {`{"resource": {"@type": "type.googleapis.com/envoy.config.core.v3.Node"}}`, []string{"invalid_name u[0].name"}},
		"a filter alone":          {`{"@type": "type.googleapis.com/envoy.extensions.filters.http.buffer.v3.Buffer", "name": "late"}`, []string{"invalid_name u[0].name"}},
		"another host":            {`{"name": "r/other", "resource": ` + vh + `}`, []string{"invalid_name u[0].name"}},
		"a strange unknown key":   {cluster(`, "a.b": 1`), []string{`unknown_field u[0]["a.b"]`}},
		"a key in a map of Anys":  {cluster(`, "typed_extension_protocol_options": {"a[x]": {"@type": "type.googleapis.com/envoy.extensions.upstreams.http.v3.HttpProtocolOptions"}}`), []string{`invalid_resource u[0].typed_extension_protocol_options["a[x]"].upstream_protocol_options`}},
		"rules beside the walk's": {cluster(`, "connect_timeout": "-1s", "nonsense": 1, "health_checks": [{"timeout": "soon", "interval": "1s", "healthy_threshold": 1}]`), []string{"invalid_resource u[0].connect_timeout", "invalid_resource u[0].health_checks[0].health_checker", "invalid_resource u[0].health_checks[0].timeout", "invalid_resource u[0].health_checks[0].unhealthy_threshold", "unknown_field u[0].nonsense"}},
		"one mistake, told once":  {listener(`"rds": 5`, ""), []string{"invalid_resource u[0].filter_chains[0].filters[0].typed_config.rds"}},
	} {
		t.Run(name, func(t *testing.T) {
			if tc.want == nil {
				roundTrip(t, decode(t, tc.raw))
			} else if got := mistakes(t, tc.raw); !slices.Equal(got, tc.want) {
				t.Errorf("got  %q\nwant %q", got, tc.want)
			}
		})
	}
}

// TestManyMistakes: an answer is bounded, and says that there were more.
func TestManyMistakes(t *testing.T) {
	var raw strings.Builder
	for i := range 150 {
		fmt.Fprintf(&raw, `, "x%d%s": 1`, i, strings.Repeat("y", 10_000))
	}
	_, problems := resource.New().Decode(t.Context(), "", []byte(cluster(raw.String())))
	if len(problems) != 100 || !strings.Contains(problems[99].Detail, "at least 50 more") {
		t.Fatalf("%d problems, the last %+v", len(problems), problems[len(problems)-1])
	}
	for _, p := range problems {
		if p.Code != wire.CodeUnknownField || len(p.Path)+len(p.Detail) > 500 {
			t.Fatalf("%+v", p)
		}
	}
}

func TestEndpointsEdges(t *testing.T) {
	d := resource.New()
	for raw, want := range map[string]string{
		`{"@type": "envoy.config.endpoint.v3.ClusterLoadAssignment", "cluster_name": null}`: "",
		`{"clusterName": "web"}`:                        "",
		`{"cluster_name": 5}`:                           "invalid_resource cluster_name",
		`{"cluster_name": "web", "clusterName": "web"}`: "invalid_resource cluster_name",
		`{"endpoints": [], "endpoints": []}`:            "invalid_resource endpoints",
		`{"policy": {}} {}`:                             "malformed_json ",
		`{"@type": 5}`:                                  "unknown_type @type",
	} {
		body, _, problems := d.DecodeEndpoints(t.Context(), "web", []byte(raw))
		got := ""
		for _, p := range problems {
			got += string(p.Code) + " " + p.Path
		}
		if got != want || want == "" && string(body) != "\n\x03web" {
			t.Errorf("%s: %q, %q", raw, got, body)
		}
	}
}

// TestNotations: what Envoy takes in several notations is the same in all of them. That
// Envoy reads them so is shown by the corpus (deploy/examples).
func TestNotations(t *testing.T) {
	check := `{"timeout": "1s", "interval": "1s", "unhealthy_threshold": 1, "healthy_threshold": 1, "tcp_health_check": {}}`
	for want, others := range map[string][]string{
		`"type": "STRICT_DNS"`:                                                               {`"type": "strict_dns"`, `"type": 1`, `"type": "1"`, `"type": 1.0`},
		`"connect_timeout": "5.000000001s"`:                                                  {`"connect_timeout": {"seconds": "5", "nanos": 1}`},
		`"ignore_health_on_host_removal": true`:                                              {`"ignore_health_on_host_removal": "Yes"`, `"ignoreHealthOnHostRemoval": "1"`},
		`"per_connection_buffer_limit_bytes": 256`:                                           {`"per_connection_buffer_limit_bytes": {"value": 256}`, `"per_connection_buffer_limit_bytes": "0x100"`, `"per_connection_buffer_limit_bytes": "+2.56e2"`, `"per_connection_buffer_limit_bytes": 256.0`},
		`"health_checks": [` + check + `]`:                                                   {`"health_checks": ` + check, `"health_checks": [[` + check + `]]`},
		`"common_lb_config": {"healthy_panic_threshold": {"value": 8}}`:                      {`"common_lb_config": {"healthy_panic_threshold": {"value": " 0x1p3"}}`},
		`"metadata": {"filter_metadata": {"a": {}}, "typed_filter_metadata": {"b": {}}}`:     {`"metadata": {"filter_metadata": {"a": null}, "typed_filter_metadata": {"b": null}}`},
		`"metadata": {"typed_filter_metadata": {"a": {"@type": "a/google.protobuf.Empty"}}}`: {`"metadata": {"typed_filter_metadata": {"a": {"@type": "a/google.protobuf.Empty", "value": {}}}}`},
	} {
		for _, other := range others {
			if a, b := decode(t, cluster(", "+want)), decode(t, cluster(", "+other)); string(a.Hash) != string(b.Hash) {
				t.Errorf("%s is not %s", other, want)
			}
		}
	}
	for _, bad := range []string{
		`"type": "strictdns"`, `"type": true`, `"connect_timeout": 5`, `"connect_timeout": "5"`, `"ignore_health_on_host_removal": 1`, `"alt_stat_name": 5`,
		`"per_connection_buffer_limit_bytes": 5.5`, `"per_connection_buffer_limit_bytes": " 5"`, `"per_connection_buffer_limit_bytes": ""`, `"per_connection_buffer_limit_bytes": true`,
		`"per_connection_buffer_limit_bytes": 4294967296`, `"per_connection_buffer_limit_bytes": "inf"`, `"lb_subset_config": {"subset_selectors": {"keys": ["a", null]}}`,
	} {
		mistakes(t, cluster(", "+bad))
	}
}

// TestUnknownTypes: who misses one of Envoy's types is told which one is meant.
func TestUnknownTypes(t *testing.T) {
	const filters = "envoy.extensions.filters.http."
	for name, want := range map[string]string{
		filters + "cors.v3.CORS":                    filters + "cors.v3.Cors",
		filters + "ruoter.v3.Router":                filters + "router.v3.Router",
		"envoy.config.filter.http.router.v2.Router": filters + "router.v3.Router",
		"envoy.api.v2.auth.UpstreamTlsContext":      "envoy.extensions.transport_sockets.tls.v3.UpstreamTlsContext",
		"xds.type.v3.TypedStruct2":                  "xds.type.v3.TypedStruct",
	} {
		for _, raw := range []string{extension(`{"@type": "type.googleapis.com/` + name + `", "a": 1}`), `{"@type": "` + name + `", "name": "a"}`} {
			r, problems := resource.New().Decode(t.Context(), "", []byte(raw))
			if r != nil || len(problems) != 1 || problems[0].Code != wire.CodeUnknownType || !strings.HasSuffix(problems[0].Detail, " "+want) {
				t.Errorf("%s: %+v", raw, problems)
			}
		}
	}
}
