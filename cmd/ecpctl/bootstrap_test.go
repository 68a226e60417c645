package main

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
	"github.com/org/envoy-control-plane/internal/pki"
)

const (
	lookaheadInStats = `static_resources: {clusters: []}
stats_config: {stats_matcher: {exclusion_list: {patterns: [{regex: "a(?!b)"}]}}}`
	lookaheadInListener = `static_resources:
  clusters: [{name: web}]
  listeners:
    - name: http
      filter_chains: [{filters: [{name: envoy.http_connection_manager, config: {route_config: {virtual_hosts: [
        {name: all, routes: [{match: {regex: "/(?!a).*"}}]}]}}}]}]
`
)

func TestMergeRejectsWhatEnvoyWouldReject(t *testing.T) {
	t.Parallel()
	s, _ := startAPI(t, "")
	merge := func(file string) *result {
		path := filepath.Join(write(t, map[string]string{"envoy.yaml": file}), "envoy.yaml")
		return ecpctl(t, s, "", "bootstrap", "edge-1", "--fleet", "edge", "--xds", "cp:18000", "--merge", path)
	}
	const statsd = "stats_sinks: [{name: envoy.statsd, config: {tcp_cluster_name: stats}}]\n"
	const v1 = "eds_cluster_config: {eds_config: {api_config_source: {cluster_names: [sds]}}}"
	merge(lookaheadInStats).exits(cli.ExitFailed).complains("no bootstrap was written", "RE2 rejects").omits("dynamic_resources")
	merge(statsd + "static_resources: {clusters: [{name: web}]}").exits(cli.ExitFailed).complains(`Envoy needs cluster "stats"`)
	merge(statsd + "static_resources: {clusters: [{name: stats, " + v1 + "}]}").exits(cli.ExitFailed).complains("uses the v1 API")

	merge("static_resources: {clusters: []}\n" +
		"cluster_manager: {load_stats_config: {api_type: GRPC, grpc_services: [{envoy_grpc: {cluster_name: envoy_control_plane}}]}}").
		exits(cli.ExitDone)

	// Listeners and other clusters are dropped.
	merge(lookaheadInListener).exits(cli.ExitDone).omits("RE2")
	merge("static_resources: {clusters: [{name: web, " + v1 + "}]}").exits(cli.ExitDone)
}

func TestMergeAcceptsSettingsAlone(t *testing.T) {
	t.Parallel()
	merge := func(file string) *result {
		return ecpctl(t, deadServer(t), file, "bootstrap", "edge-1", "--fleet", "edge", "--xds", "cp:18000", "--merge", "-")
	}
	for file, want := range map[string]string{
		"overload_manager: {refresh_interval: 7s}":                                                  "refresh_interval: 7s",
		"statsFlushInterval: 7s":                                                                    "stats_flush_interval: 7s",
		"admin: {profile_path: /tmp/a}":                                                             "profile_path: /tmp/a",
		"cluster_manager: {local_cluster_name: envoy_control_plane}":                                "local_cluster_name",
		`{"@type": type.googleapis.com/envoy.config.bootstrap.v3.Bootstrap, header_prefix: x-edge}`: "x-edge",
	} {
		merge(file).exits(cli.ExitDone).prints(want).omits("v3.Bootstrap")
	}
	merge("{name: web, admin: {}}").exits(cli.ExitFailed).complains("neither an Envoy bootstrap")
	merge("cluster_manager: {clusters: []}").exits(cli.ExitFailed).complains("v1 API")
}

func TestRenewalOnlyNotesProblems(t *testing.T) {
	t.Parallel()
	ca, out := t.TempDir(), write(t, map[string]string{"bootstrap.yaml": lookaheadInStats})
	if err := pki.Init(ca, pki.DefaultTrustDomain); err != nil {
		t.Fatal(err)
	}
	s, _ := startAPI(t, "")
	ecpctl(t, s, "", "bootstrap", "edge-1", "--fleet", "edge", "--xds", "cp:18000", "--pki", ca, "--out", out).
		exits(cli.ExitDone).complains("notice: ", "RE2 rejects")
	if _, err := os.Stat(filepath.Join(out, "certificate.yaml")); err != nil {
		t.Error(err)
	}
}

func TestImportLocatesProblems(t *testing.T) {
	t.Parallel()
	s, _ := startAPI(t, "")
	ecpctl(t, s, lookaheadInListener, "import", "-", "--fleet", "edge").exits(cli.ExitFailed).
		complains(`stdin:4 (listener "http"): RE2 rejects`)
}
