package main

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
	"github.com/org/envoy-control-plane/internal/agent/agentapi"
	"github.com/org/envoy-control-plane/internal/pki"
)

func TestBootstrapLiveMetrics(t *testing.T) {
	t.Parallel()
	run := func(file string, flags ...string) *result {
		args := []string{"bootstrap", "edge-1", "--fleet", "edge", "--xds", "127.0.0.1:1", "--merge", "-"}
		return ecpctl(t, deadServer(t), file, append(args, flags...)...)
	}
	live := func(file string, flags ...string) *result {
		r := run(file, append(flags, "--live-metrics")...).exits(cli.ExitDone).prints(agentapi.LiveMetricsOnlyKey + ": true")
		run(r.out, "--live-metrics").prints(r.out).withholds("stats_matcher")
		run(r.out).prints(r.out) // as in a renewal
		return r
	}
	const sink = `stats_sinks: [{name: envoy.stat_sinks.metrics_service, typed_config: {
  "@type": type.googleapis.com/envoy.config.metrics.v3.MetricsServiceConfig,
  grpc_service: {google_grpc: {target_uri: theirs, stat_prefix: a}}}}]`
	plain := live("admin: {}").prints("stats_flush_interval: 10s").withholds("warning")
	run(plain.out, "--metrics-interval", "5s").complains("not stored")
	run("admin: {}", "--metrics-interval", "5s").omits(agentapi.LiveMetricsOnlyKey)
	run("admin: {}", "--live-metrics", "--metrics-interval", "0").exits(cli.ExitUsage)
	run("admin: {}").prints(plain.out)
	run("admin: {}", "--live-metrics=false").omits("stats_sinks")
	run("admin: {}", "--metrics-interval", "0").omits("stats_sinks")
	stored := run("admin: {}", "--metrics-interval", "5s")
	run(stored.out).prints(stored.out)
	live(sink).prints("theirs", "HISTOGRAM").omits("stats_flush_interval")
	live(sink+"\nstats_flush_on_admin: true", "--metrics-interval", "2s").prints("theirs", "stats_flush_interval: 2s").omits("on_admin")
	live("statsFlushInterval: 60s").prints("stats_flush_interval: 60s").complains("too rarely")
	live("stats_flush_on_admin: true").complains("too rarely")

	matcher := func(text string) *result { return live("statsConfig: {statsMatcher: {" + text + "}}") }
	matcher("rejectAll: true").prints("prefix: vhost.").omits("reject")
	matcher("inclusion_list: {patterns: [{prefix: server.}]}").prints("prefix: server.", "prefix: vhost.").complains("added")
	for _, pattern := range []string{"prefix: vhost.shop.", "suffix: XX, ignoreCase: true", "contains: upstream_rq", "safe_regex: {regex: '^vh.*'}"} {
		matcher("exclusion_list: {patterns: [{" + pattern + "}]}").complains("removed").omits("exclusion_list")
	}
	matcher("exclusion_list: {patterns: [{prefix: cluster.}, {suffix: _ms}]}").prints("prefix: cluster.", "_ms").withholds("removed")
	for _, pattern := range []string{"contains: shop", "safe_regex: {regex: '.*shop.*'}", "safe_regex: {regex: 'vhost.shop.*'}"} {
		matcher("exclusion_list: {patterns: [{" + pattern + "}]}").prints("shop").complains("no automatic rollback")
	}
	matcher("exclusion_list: {patterns: [{safe_regex: {regex: '(sds|cluster).*'}}]}").withholds("hint")
}

func TestOnlyNewBootstrapsGetLiveMetrics(t *testing.T) {
	t.Parallel()
	ca, out := t.TempDir(), t.TempDir()
	if err := pki.Init(ca, pki.DefaultTrustDomain); err != nil {
		t.Fatal(err)
	}
	run := func(flags ...string) *result {
		args := []string{"bootstrap", "edge-1", "--fleet", "edge", "--xds", "127.0.0.1:1"}
		return ecpctl(t, deadServer(t), "", append(args, flags...)...).exits(cli.ExitDone)
	}
	run().prints("stats_flush_interval: 10s", agentapi.LiveMetricsOnlyKey+": true")
	run("--grpc").omits(agentapi.LiveMetricsOnlyKey)

	run("--pki", ca, "--out", out, "--live-metrics=false")
	run("--pki", ca, "--out", out)
	renewed, err := os.ReadFile(filepath.Join(out, "bootstrap.yaml"))
	if err != nil || strings.Contains(string(renewed), "stats_sinks") {
		t.Errorf("the renewal has turned the metrics on (%v):\n%s", err, renewed)
	}
}

func TestImportLiveMetrics(t *testing.T) {
	t.Parallel()
	const file = `static_resources:
  clusters: [{name: web}, {name: api}]
  listeners:
  - address: {socket_address: {address: 127.0.0.1, port_value: 10000}}
    filter_chains: &chains
    - filters:
      - name: envoy.http_connection_manager
        config:
          stat_prefix: http
          http_filters: [{name: envoy.router}]
          route_config: {virtual_hosts: [{name: all, domains: ["*"], routes: [%s
            {match: {prefix: /own}, name: named, statPrefix: counted, route: {cluster: web}},
            {match: {prefix: /api/v1}, route: {cluster: %s}}]}]}
  - address: {socket_address: {address: 127.0.0.1, port_value: 10001}}
    filter_chains: *chains
  - name: db
    address: {socket_address: {address: 127.0.0.1, port_value: 10002}}
    filter_chains: [{filters: [{name: envoy.tcp_proxy, config: {stat_prefix: db, cluster: web}}]}]
`
	s, _ := startAPI(t, "")
	run := func(text string, flags ...string) *result {
		return ecpctl(t, s, text, append([]string{"import", "-", "--fleet", "edge", "--strict"}, flags...)...)
	}
	stored := func() *result { return ecpctl(t, s, "", "get", "resources", "--fleet", "edge", "-o", "yaml") }
	prefixes := func() []string { return regexp.MustCompile(`stat_prefix: api_v1_\w+`).FindAllString(stored().out, -1) }

	first := fmt.Sprintf(file, "", "web")
	run(first, "--fail-on-notice", "--live-metrics=false").exits(cli.ExitDone)
	stored().omits("api_v1").omits("request-log")

	run(first, "--fail-on-notice").exits(cli.ExitDone).complains(`listener "db" has a TCP proxy`)
	stored().prints("name: named", "stat_prefix: counted", "name: api_v1_", "HttpGrpcAccessLogConfig")
	before := prefixes()
	if len(before) != 2 || before[0] == before[1] {
		t.Fatalf("the two listeners have %q", before)
	}
	run(first, "--live-metrics").exits(cli.ExitDone).prints("no difference")
	run(fmt.Sprintf(file, "{match: {prefix: /new}, route: {cluster: web}},", "api"), "--live-metrics").exits(cli.ExitDone)
	if after := prefixes(); !slices.Equal(after, before) {
		t.Errorf("a new route and backend have changed %q to %q", before, after)
	}

	run(first+"stats_flush_interval: 60s", "--live-metrics", "--xds", "127.0.0.1:1", "--bootstrap", filepath.Join(t.TempDir(), "a.yaml")).
		exits(cli.ExitFailed).complains("too rarely", "nothing was written")
}

func TestImportAddsTheDocumentedRequestLog(t *testing.T) {
	t.Parallel()
	guide, err := os.ReadFile("../../docs/operate/logs.md")
	if err != nil {
		t.Fatal(err)
	}
	example := strings.TrimPrefix(strings.Split(string(guide), "```")[1], "yaml")
	s, _ := startAPI(t, "")
	const mark = "metadata: {filter_metadata: {ecp.internal/site-check: {separate: true}}}"
	ecpctl(t, s, example+mark, "apply", "-f", "-", "--fleet", "edge").exits(cli.ExitDone)

	_, listener, _ := strings.Cut(example, "---\n")
	bare := regexp.MustCompile(`(?s)- name: ecp.internal.*?(- name: http)|access_log:.*`).ReplaceAllString(listener, "$1")
	for _, text := range []string{listener, bare} {
		file := "resources:\n- " + strings.ReplaceAll(text, "\n", "\n  ")
		ecpctl(t, s, file, "import", "-", "--fleet", "edge", "--live-metrics").exits(cli.ExitDone).prints("no difference")
	}
}
