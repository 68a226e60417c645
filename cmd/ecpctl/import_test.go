package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
)

func TestImportAppliesWhatIsInABootstrap(t *testing.T) {
	t.Parallel()
	s := newCanned(t)
	fleetEdge(s)
	in := "stats_sinks: []\nstatic_resources: {clusters: [{name: web}, {name: api}]}\n"
	ecpctl(t, s.url, in, "import", "-f", "-", "--fleet", "edge", "-m", "why").exits(cli.ExitDone).
		prints("fleet edge: revision 13, 1 change\n").
		complains("stats_sinks: these settings belong in each Envoy's bootstrap file; use --bootstrap FILE to write a bootstrap file that includes them\n")
	if set := changeSetOf(t, s, applyRequest); strings.Join(set.Names, " ") != "web api" || set.Message != "why" {
		t.Errorf("sent %s, %+v", set.Names, set.ChangeSet)
	}
}

func TestImportRefusesOtherFiles(t *testing.T) {
	t.Parallel()
	for in, want := range map[string]string{
		"static_resources: {}": "stdin (document 1): found no resources to import",
		"name: web":            "stdin (document 1): this is neither an Envoy bootstrap file nor a /config_dump",
		"---\n---\na: b: c":    "stdin:3: mapping values",
		"cluster_manager: {}":  "stdin (document 1): this file uses the v1 API",
		"{apiVersion: v1, kind: ConfigMap, data: {a.yaml: 'static_resources: [{{ .Values.x }}]'}}": "stdin, a.yaml:1: this is a template: render it first",
		"- 1": "stdin (document 1): this is neither an Envoy bootstrap file nor a /config_dump",
	} {
		ecpctl(t, deadServer(t), in, "import", "-f", "-", "--fleet", "edge").exits(cli.ExitFailed).complains(want)
	}
}

// TestImportTakesFilesAsPeopleHaveThem: without -f, within a ConfigMap, and with what Envoy forgives.
func TestImportTakesFilesAsPeopleHaveThem(t *testing.T) {
	t.Parallel()
	const web = "static_resources:\n  clusters:\n  - name: web\n"
	configMap := "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: envoy}\ndata:\n  README: |\n    {{ no YAML }}\n  envoy.yaml: |\n    " + strings.ReplaceAll(web, "\n", "\n    ") + "\n"
	for name, c := range map[string]struct{ file, says string }{
		"as it is":            {web, ""},
		"from Windows":        {"\ufeff" + strings.ReplaceAll(web, "\n", "\r\n"), ""},
		"a key that is twice": {"static_resources: {clusters: [{name: old}]}\n" + web, `:2: duplicate key "static_resources", first defined on line 1; using the last value` + "\n"},
		"a ConfigMap":         {"---\n---\n" + configMap + "---\napiVersion: v1\nkind: Service\nmetadata: {name: envoy}\n", "skipping Service envoy"},
		"a list of objects":   {"apiVersion: v1\nkind: List\nitems:\n- " + strings.ReplaceAll(strings.TrimSpace(configMap), "\n", "\n  "), ""},
	} {
		t.Run(name, func(t *testing.T) {
			s := newCanned(t)
			fleetEdge(s)
			file := filepath.Join(t.TempDir(), "ENVOY.YAML")
			if err := os.WriteFile(file, []byte(c.file), 0o600); err != nil {
				t.Fatal(err)
			}
			ecpctl(t, s.url, "", "import", file, "--fleet", "edge").exits(cli.ExitDone).complains(c.says)
			if set := changeSetOf(t, s, applyRequest); strings.Join(set.Names, " ") != "web" {
				t.Errorf("sent %s", set.Names)
			}
		})
	}
}

func TestImportKnowsTheTimeOfWait(t *testing.T) {
	t.Parallel()
	ecpctl(t, deadServer(t), "", "import", "envoy.yaml", "--fleet", "edge", "--wait", "30s").exits(cli.ExitUsage).complains("use --wait=30s")
}

// TestImportValidatesBeforeWriting: a failed import leaves neither a fleet nor a file.
func TestImportValidatesBeforeWriting(t *testing.T) {
	t.Parallel()
	s, _ := startAPI(t, "")
	dir := t.TempDir()
	out := filepath.Join(dir, "edge-1.yaml")
	const (
		web    = "static_resources: {clusters: [{name: web}]}\n"
		statsd = "stats_sinks: [{name: envoy.statsd, config: {tcp_cluster_name: stats}}]\n"
	)
	for _, c := range []struct {
		file, want string
		flags      []string
	}{
		{web + "stats_flush_intervall: 5s", "stats_flush_intervall: envoy.config.bootstrap.v3.Bootstrap has no such field", nil},
		{web + "stats_flush_intervall: 5s", "stats_flush_intervall", []string{"--dry-run"}},
		{web + "stats_flush_interval: 600s", "stats_flush_interval: value must be", nil},
		{web + "admin: {address: {socket_address: {address: 127.0.0.1, port_value: 99010}}}", "admin.address.socket_address.port_value", nil},
		{web + "stats_sinks: [{name: envoy.statsd, config: {prefx: a}}]", "stats_sinks[0].typed_config.prefx", nil},
		{web + statsd, `Envoy needs cluster "stats"`, nil},
		{statsd + "static_resources: {clusters: [{name: web}, {name: stats, typ: STATIC}]}", "static_resources.clusters[1].typ", nil},
		{"static_resources: {listener: [], clusters: [{name: web}]}", "static_resources.listener", nil},
		{
			"static_resources: {clusters: [{name: web, eds_cluster_config: {eds_config: {api_config_source: {cluster_names: [sds]}}}}]}",
			`(cluster "web"): server "sds" uses the v1 API`, nil,
		},
		{`resources: [{"@type": type.googleapis.com/envoy.config.cluster.v3.Cluster, name: web}]`, "contains no Envoy bootstrap", nil},
		{web, "no such file or directory", []string{"--bootstrap", filepath.Join(dir, "missing", "a.yaml")}},
		{web, "is a directory", []string{"--bootstrap", dir}},
	} {
		args := append([]string{"import", "-", "--fleet", "edge", "--bootstrap", out}, c.flags...)
		ecpctl(t, s, c.file, args...).exits(cli.ExitFailed).complains(c.want)
	}
	ecpctl(t, s, web, "import", "-", "--fleet", "edge", "--bootstrap", out, "--pki", dir).exits(cli.ExitUsage).complains("--pki")
	ecpctl(t, s, "", "get", "resources", "--fleet", "edge").exits(cli.ExitFailed).complains("fleet_not_found")
	if files, err := os.ReadDir(dir); err != nil || len(files) > 0 {
		t.Errorf("the directory contains %v (%v)", files, err)
	}

	ecpctl(t, s, web+"stats_flush_intervall: 5s", "import", "-", "--fleet", "edge").exits(cli.ExitDone).
		complains("notice: stdin", "stats_flush_intervall: envoy.config.bootstrap.v3.Bootstrap has no such field")

	// Unlike a fleet, a bootstrap may contain a private key.
	withKey := statsd + `static_resources: {clusters: [{name: web}, {name: stats, tls_context: {common_tls_context: {
  tls_certificates: [{private_key: {inline_string: "-----BEGIN PRIVATE KEY-----"}}]}}}]}`
	ecpctl(t, s, withKey, "import", "-", "--fleet", "edge", "--bootstrap", out, "--xds", "cp.example.com:18000").exits(cli.ExitDone)
	text, err := os.ReadFile(out)
	if err != nil || !strings.Contains(string(text), "BEGIN PRIVATE KEY") || !strings.Contains(string(text), "cp.example.com") {
		t.Errorf("%v\n%s", err, text)
	}
}

// failsOpen has a v2 authorization filter that allows requests while its server is unavailable.
const failsOpen = `static_resources:
  clusters: [{name: app}]
  listeners:
  - name: http
    address: {socket_address: {address: 127.0.0.1, port_value: 10000}}
    filter_chains:
    - filters:
      - name: envoy.http_connection_manager
        config:
          stat_prefix: http
          route_config: {}
          http_filters:
          - {name: envoy.ext_authz, config: {failure_mode_allow: true, grpc_service: {envoy_grpc: {cluster_name: app}}}}
          - {name: envoy.router}
`

func TestImportStrict(t *testing.T) {
	t.Parallel()
	s, _ := startAPI(t, "")
	ecpctl(t, s, failsOpen, "import", "-", "--fleet", "edge", "--force", "--strict").exits(cli.ExitFailed).
		complains("nothing was written: there is 1 warning")
	ecpctl(t, s, failsOpen, "import", "-", "--fleet", "edge", "--force").exits(cli.ExitDone).
		prints("fleet edge created").complains("fails open")
}

func TestImportRefusesAuthorizationThatMayFailOpen(t *testing.T) {
	t.Parallel()
	s, _ := startAPI(t, "")
	for _, flag := range []string{"--dry-run=false", "--dry-run"} {
		ecpctl(t, s, failsOpen, "import", "-", "--fleet", "edge", flag).exits(cli.ExitFailed).
			complains("nothing was imported", `"app"`, "transport_api_version: V3").omits("--force")
	}
	ecpctl(t, s, "", "get", "fleets").exits(cli.ExitDone).omits("edge")

	for fleet, setting := range map[string]string{
		"closed":   "failure_mode_allow: false",
		"upgraded": "failure_mode_allow: true, transport_api_version: V3",
	} {
		file := strings.Replace(failsOpen, "failure_mode_allow: true", setting, 1)
		ecpctl(t, s, file, "import", "-", "--fleet", fleet).exits(cli.ExitDone).withholds("fails open")
	}
}
