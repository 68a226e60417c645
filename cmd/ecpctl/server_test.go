package main

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"log/slog"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"
	"github.com/prometheus/client_golang/prometheus"
	"sigs.k8s.io/yaml"

	"github.com/org/envoy-control-plane/api"
	"github.com/org/envoy-control-plane/api/apitest"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
	"github.com/org/envoy-control-plane/cmd/internal/manifest"
	"github.com/org/envoy-control-plane/deploy/examples"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/envoy/envoyfile"
	"github.com/org/envoy-control-plane/internal/envoy/resource"
	"github.com/org/envoy-control-plane/internal/keys/keyring"
	"github.com/org/envoy-control-plane/internal/pki"
	"github.com/org/envoy-control-plane/internal/test/checker"
)

// singleNode is a cluster of one node, whose answers about proxies come from proxies.
type singleNode struct {
	*apitest.Cluster
	// demoted means that cp-0 is no voter, keepsVote that it ignores a demotion.
	demoted, keepsVote atomic.Bool
	// lacksSecret means that proxies are pending unless a query is about a revision.
	lacksSecret atomic.Bool
	// rejects means that proxy p1 is rejected unless a query is about a revision.
	rejects atomic.Bool
	// outsideStep is the number of proxies that the current step of a rollout does not reach.
	outsideStep atomic.Uint32

	mu      sync.Mutex
	proxies []*fsmpb.ProxySync
	config  *fsmpb.ConfigAnswer
	agents  []*fsmpb.AgentReport
}

func (l *singleNode) Gather(_ context.Context, q *fsmpb.Query) ([]*fsmpb.Answer, map[string]error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case q.GetConfig() != nil:
		return []*fsmpb.Answer{{Node: "cp-0", Answer: &fsmpb.Answer_Config{Config: l.config}}}, nil
	case q.GetAgents() != nil:
		return []*fsmpb.Answer{{Node: "cp-0", Answer: &fsmpb.Answer_Agents{Agents: &fsmpb.AgentsAnswer{Agents: l.agents}}}}, nil
	case q.GetRetry() != nil:
		return []*fsmpb.Answer{{Node: "cp-0", Answer: &fsmpb.Answer_Retry{Retry: &fsmpb.RetryAnswer{Retried: 2}}}},
			map[string]error{"cp-1": errors.New("no answer")}
	case q.GetRollout() != nil:
		step := &fsmpb.RolloutAnswer{Proxies: uint32(len(l.proxies)) - l.outsideStep.Load()}
		return []*fsmpb.Answer{{Answer: &fsmpb.Answer_Rollout{Rollout: step}}}, nil
	case q.GetFleet() == nil, l.lacksSecret.Load() && q.GetFleet().GetRevision() == 0:
		return nil, nil
	case l.rejects.Load() && q.GetFleet().GetRevision() == 0:
		rejected := []*fsmpb.ProxySync{{Proxy: "p1", State: fsmpb.ProxySync_REJECTED}}
		return []*fsmpb.Answer{{Answer: &fsmpb.Answer_Fleet{Fleet: &fsmpb.FleetAnswer{Proxies: rejected}}}}, nil
	}
	return []*fsmpb.Answer{{Answer: &fsmpb.Answer_Fleet{Fleet: &fsmpb.FleetAnswer{Proxies: l.proxies}}}}, nil
}

func (l *singleNode) Report(context.Context) (*fsmpb.ClusterReport, error) {
	return &fsmpb.ClusterReport{
		ClusterId: "c1", Epoch: "e1", Leader: "cp-0", Plan: "one more node is missing for 3 voters", Term: 2, Index: l.State().Index(),
		Archive: &fsmpb.ArchiveReport{RetentionMs: 86_400_000, MonthsAhead: 3, LastError: "out of connections", LastErrorAt: 1e18},
		Backup: &fsmpb.BackupReport{
			State: fsmpb.BackupReport_FAILING, Reason: "no space left", Target: "s3://backups/", Name: "ecp-c1-x.snap", At: 1e18, Index: 4, Bytes: 99,
		},
		Nodes: []*fsmpb.NodeReport{
			{
				Id: "cp-0", Address: "cp-0:7000", Voter: !l.demoted.Load(), Leader: true, Healthy: true, Applied: 5, Streams: 2,
				Build: "v1", XdsAddress: "cp-0:18000",
			},
			{Id: "cp-1", Address: "cp-1:7000", Zone: "b", Reason: "no heartbeat", XdsAddress: "cp-1:18000"},
		},
	}, nil
}

func (l *singleNode) SetVoting(_ context.Context, _ string, willing bool) error {
	l.demoted.Store(!willing && !l.keepsVote.Load())
	return nil
}

func (l *singleNode) LeaderID() string { return "cp-0" }

func (l *singleNode) NodeID() string { return "cp-0" }

// openAPIDocument is loaded and validated once, because that is slow. Checkers are safe for
// concurrent use.
var openAPIDocument = sync.OnceValues(func() (*checker.Checker, error) { return checker.New(context.Background()) })

// reconcileRenewals stops and resumes renewals, as the leader does after a revision.
func (l *singleNode) reconcileRenewals(t *testing.T) {
	t.Helper()
	if r, err := l.Propose(t.Context(), apitest.ReconcileRenewals(l.State(), "default")); err != nil || r.GetCode() != "" {
		t.Fatal(r, err)
	}
}

// startAPI serves the real API. Every request and answer is checked against the
// OpenAPI document.
func startAPI(t *testing.T, secret string) (string, *singleNode) {
	t.Helper()
	c, err := apitest.NewCluster()
	if err != nil {
		t.Fatal(err)
	}
	l := &singleNode{Cluster: c}
	keys, err := keyring.Parse([]byte(base64.StdEncoding.EncodeToString(make([]byte, keyring.KeyBytes))))
	if err != nil {
		t.Fatal(err)
	}
	var signed api.Signed
	if secret != "" {
		signed.Secrets = [][]byte{[]byte(secret)}
	}
	server, err := api.New(api.Config{Version: "v1", Commit: "abc", Signed: signed}, api.Deps{
		Log: slog.New(slog.DiscardHandler), Registry: prometheus.NewRegistry(), Cluster: l, Resources: resource.New(), Secrets: keys, Signer: keys,
		Archive: apitest.FakeArchive{Cluster: c},
		Enrolment: func() (api.Enrolment, error) {
			return api.Enrolment{Addresses: []string{"cp-0:18000"}, TrustDomain: "ecp", Pin: make([]byte, 32)}, nil
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	doc, err := openAPIDocument()
	if err != nil {
		t.Fatal(err)
	}
	s := httptest.NewServer(doc.Handler(server.Handler(), func(err error) { t.Error(err) }))
	t.Cleanup(s.Close)
	return s.URL, l
}

// quickstart is the sample fleet: a listener, a route, a cluster and its
// endpoints.
func quickstart(t *testing.T) string {
	t.Helper()
	text, err := examples.Quickstart()
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// TestATour runs the usual commands of an operator against the real API.
func TestATour(t *testing.T) {
	t.Parallel()
	s, _ := startAPI(t, "")
	quickstart := quickstart(t)
	ecpctl(t, s, quickstart, "apply", "-f", "-", "--fleet", "edge", "-m", "first").exits(cli.ExitDone).
		prints("fleet edge created", "endpoints web put", "fleet edge: revision 1, 3 changes", "  added  cluster   web")
	ecpctl(t, s, quickstart, "apply", "-f", "-", "--fleet", "edge").exits(cli.ExitDone).
		prints("endpoints web: no difference", "fleet edge: no difference, revision 1 stays")

	changed := strings.Replace(quickstart, "connect_timeout: 1s", "connect_timeout: 2s", 1)
	ecpctl(t, s, changed, "diff", "-f", "-", "--fleet", "edge").exits(cli.ExitDone).
		prints("updated cluster web", "  -connect_timeout: 1s", "  +connect_timeout: 2s")
	ecpctl(t, s, changed, "apply", "-f", "-", "--fleet", "edge", "-m", "slower", "--expect-revision", "1").exits(cli.ExitDone).
		prints("revision 2, 1 change")
	ecpctl(t, s, quickstart, "apply", "-f", "-", "--fleet", "edge", "--expect-revision", "1").exits(cli.ExitFailed).
		complains("ecpctl: revision_conflict: ")
	ecpctl(t, s, "", "diff", "--fleet", "edge").exits(cli.ExitDone).
		prints("fleet edge: 1 change from revision 1 to 2", "  +connect_timeout: 2s")
	ecpctl(t, s, "", "diff", "--fleet", "edge", "0", "1").exits(cli.ExitDone).prints("3 changes from revision 0 to 1")
	ecpctl(t, s, "", "rollback", "--fleet", "edge", "--to", "1", "--dry-run").exits(cli.ExitDone).prints("  +connect_timeout: 1s")
	ecpctl(t, s, "", "rollback", "--fleet", "edge", "--to", "1", "--wait").exits(cli.ExitDone).
		prints("fleet edge: revision 3, 1 change", "no proxy is connected")
	ecpctl(t, s, "", "rollback", "--fleet", "edge", "--to", "9").exits(cli.ExitFailed).complains("revision_not_found")

	ecpctl(t, s, "", "get", "fleets").exits(cli.ExitDone).prints("NAME  REVISION", "edge  3")
	ecpctl(t, s, "", "get", "revisions", "--fleet", "edge").exits(cli.ExitDone).prints("slower", "first", "rollback to 1")
	ecpctl(t, s, "", "get", "revisions", "--fleet", "edge", "2", "-o", "yaml").exits(cli.ExitDone).prints("message: slower")
	ecpctl(t, s, "", "get", "resources", "--fleet", "edge").exits(cli.ExitDone).prints("listener  edge")
	ecpctl(t, s, "", "get", "resources", "--fleet", "edge", "web").exits(cli.ExitDone).prints("cluster  web")
	ecpctl(t, s, "", "get", "resources", "--fleet", "edge", "gone").exits(cli.ExitFailed).complains("resource_not_found")
	r := ecpctl(t, s, "", "get", "resources", "--fleet", "edge", "--type", "cluster", "web", "--revision", "2", "-o", "json")
	if got := decode[wire.Resource](r.exits(cli.ExitDone)); !strings.Contains(string(got.Resource), `"2s"`) {
		t.Errorf("printed %s", r.out)
	}
	ecpctl(t, s, "", "history", "--fleet", "edge", "--kind", "revision_created", "--since", "1h").exits(cli.ExitDone).
		prints(`revision 2, 1 change, "slower"`).complains("no archive is configured")
	r = ecpctl(t, s, "", "history", "--limit", "2", "-o", "json").exits(cli.ExitDone)
	if got := decode[wire.History](r); len(got.Items) != 2 || got.Next == "" {
		t.Errorf("printed %s", r.out)
	}

	password := "\"@type\": " + envoyfile.TypeSecret + "\nname: db/password\ngeneric_secret: {secret: {inline_string: hunter2}}\n"
	ecpctl(t, s, password, "apply", "-f", "-", "--dry-run").exits(cli.ExitDone).prints("secret db/password would be put")
	ecpctl(t, s, password+"---\n"+quickstart, "apply", "-f", "-", "--fleet", "edge").exits(cli.ExitDone).prints("secret db/password put")
	ecpctl(t, s, password, "secrets", "put", "-f", "-").exits(cli.ExitDone).prints("secret db/password: no difference")
	ecpctl(t, s, quickstart, "secrets", "put", "-f", "-").exits(cli.ExitFailed).complains("is not a Secret")
	ecpctl(t, s, "", "secrets", "list").exits(cli.ExitDone).prints("db/password  generic_secret")
	r = ecpctl(t, s, "", "secrets", "get", "db/password", "-o", "json")
	if got := decode[wire.Secret](r.exits(cli.ExitDone)); got.Kind != "generic_secret" || strings.Contains(r.out, "hunter2") {
		t.Errorf("printed %s", r.out)
	}
	cert, key := filepath.Join(t.TempDir(), "cert.pem"), filepath.Join(t.TempDir(), "key.pem")
	for path, text := range map[string]string{cert: "no", key: "PEM"} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	ecpctl(t, s, "", "secrets", "put", "tls", "--cert", cert, "--key", key).exits(cli.ExitFailed).
		complains("secret tls: tls_certificate.certificate_chain: no PEM-encoded certificate found")
	ecpctl(t, s, "", "secrets", "delete", "db/password").exits(cli.ExitDone).prints("secret db/password deleted")
	ecpctl(t, s, "", "secrets", "get", "db/password").exits(cli.ExitFailed).complains("secret_not_found")

	ecpctl(t, s, "", "endpoints", "put", "api/v1", "10.0.0.1:80", "[::1]:81").exits(cli.ExitDone).prints("endpoints api/v1 put")
	ecpctl(t, s, "", "endpoints", "get", "api/v1").exits(cli.ExitDone).prints("10.0.0.1:80", "[::1]:81")
	ecpctl(t, s, "", "endpoints", "get", "api/v1", "-o", "yaml").exits(cli.ExitDone).prints("  - lb_endpoints:", "load_balancing_weight: 1", "locality: {}")
	ecpctl(t, s, "", "endpoints", "list").exits(cli.ExitDone).prints("api/v1   2", "web      1")
	ecpctl(t, s, quickstart, "endpoints", "put", "-f", "-").exits(cli.ExitFailed).complains("is not a ClusterLoadAssignment")
	ecpctl(t, s, "", "endpoints", "delete", "api/v1").exits(cli.ExitDone).prints("endpoints of api/v1 deleted")
	ecpctl(t, s, "", "endpoints", "delete", "api/v1").exits(cli.ExitFailed).complains("endpoints_not_found")

	ecpctl(t, s, "", "delete", "resource", "--fleet", "edge", "listener", "edge").exits(cli.ExitFailed).complains("would_empty", "--force")
	ecpctl(t, s, "", "delete", "resource", "--fleet", "edge", "listener", "edge", "--force").exits(cli.ExitDone).
		prints("fleet edge: revision 4, 1 change", "removed  listener  edge")
	ecpctl(t, s, "", "delete", "fleet", "edge").exits(cli.ExitDone).prints("fleet edge deleted")
	ecpctl(t, s, "", "delete", "proxy", "p").exits(cli.ExitFailed).complains("proxy_not_found")
	ecpctl(t, s, quickstart, "--tenant", "acme", "apply", "-f", "-", "--fleet", "edge").exits(cli.ExitFailed).
		complains("tenant_not_found")
	ecpctl(t, s, "", "create", "tenant", "acme", "--label", "plan=gold").exits(cli.ExitDone).prints("tenant acme put")
	ecpctl(t, s, "", "create", "tenant", "acme", "--label", "plan=gold").exits(cli.ExitDone).prints("tenant acme is unchanged")
	ecpctl(t, s, "", "get", "tenants").exits(cli.ExitDone).prints("acme     plan=gold", "default  -")
	ecpctl(t, s, "", "--tenant", "acme", "create", "fleet", "mesh", "--revision-history-limit", "7").exits(cli.ExitDone)
	ecpctl(t, s, "", "--tenant", "acme", "get", "fleets", "mesh", "-o", "yaml").exits(cli.ExitDone).prints("revision_history_limit: 7")

	ecpctl(t, s, "", "cluster").exits(cli.ExitDone).
		prints("cluster c1, leader cp-0, term 2", "membership: one more node is missing for 3 voters", "archive off",
			"backups failing, to s3://backups/, last 2001-09-09T01:46:40Z, index 4, 99 bytes: no space left", "cp-0", "unhealthy: no heartbeat")
	ecpctl(t, s, "", "cluster", "transfer").exits(cli.ExitDone).prints("the leader is cp-0")
	ecpctl(t, s, "", "cluster", "remove", "cp-1").exits(cli.ExitDone).prints("node cp-1 removed")
	ecpctl(t, s, "", "cluster", "read-only").exits(cli.ExitDone).prints("writes are allowed")
	ecpctl(t, s, "", "cluster", "read-only", "on", "-m", "a move").exits(cli.ExitDone).prints("read-only since 20", "Z by anonymous: a move (index ")
	ecpctl(t, s, "", "cluster").exits(cli.ExitDone).prints("read-only since 20", "by anonymous: a move (index ")
	ecpctl(t, s, "", "--timeout", "1m", "create", "tenant", "late").exits(cli.ExitFailed).
		complains("read_only: the cluster is read-only since 20", "by anonymous: a move", "ecpctl cluster read-only off")
	ecpctl(t, s, "", "cluster", "read-only", "off").exits(cli.ExitDone).prints("writes are allowed")
	ecpctl(t, s, "", "create", "tenant", "late").exits(cli.ExitDone)
	ecpctl(t, s, "", "cluster", "finalize").exits(cli.ExitDone).prints(fmt.Sprintf("feature level %d (index ", fsm.SupportedLevel))
	ecpctl(t, s, "", "cluster", "rewind-time").exits(cli.ExitDone).prints("nothing changed")
	ecpctl(t, s, "", "version").exits(cli.ExitDone).prints("node", "abc")
	ecpctl(t, deadServer(t)+","+s, "", "--strong", "get", "fleets").exits(cli.ExitDone)
}

// TestMistakesOfTheAPIAreFoundInTheFiles checks that nothing is stored, and that
// every error names the file, line and path.
func TestMistakesOfTheAPIAreFoundInTheFiles(t *testing.T) {
	t.Parallel()
	s, _ := startAPI(t, "")
	listener := `"@type": type.googleapis.com/envoy.config.listener.v3.Listener
name: http
filter_chains:
- filters:
  - name: hcm
    typed_config: {"@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager, stat_prefx: x}
`
	dir := write(t, map[string]string{
		"listener.yaml":  listener,
		"cluster.yaml":   "\"@type\": " + envoyfile.TypeCluster + "\nname: web\n---\n\"@type\": type.googleapis.com/x.Y\n",
		"endpoints.yaml": "\"@type\": " + envoyfile.TypeEndpoints + "\ncluster_name: web\nendpoint: []\n",
	})
	at := func(name string) string { return filepath.Join(dir, name) }
	ecpctl(t, s, "", "apply", "-f", dir, "--fleet", "edge").exits(cli.ExitFailed).complains(
		"\n  "+at("cluster.yaml")+":4: @type: ",
		"\n  "+at("listener.yaml")+":6: filter_chains[0].filters[0].typed_config.stat_prefx: ",
	)
	ecpctl(t, s, "", "apply", "-f", at("endpoints.yaml")).exits(cli.ExitFailed).
		complains(at("endpoints.yaml") + ":3: endpoint: ")
	ecpctl(t, s, "", "get", "resources", "--fleet", "edge").exits(cli.ExitFailed).complains("fleet_not_found")
	ecpctl(t, s, "", "endpoints", "list", "-o", "json").exits(cli.ExitDone).prints(`"items": []`)
}

// TestWhatGetPrintsCanBeApplied also checks resources that need a wrapper.
func TestWhatGetPrintsCanBeApplied(t *testing.T) {
	t.Parallel()
	s, _ := startAPI(t, "")
	in := quickstart(t) + `---
"@type": ` + manifest.WrapperType + `
name: main/all
resource: {"@type": type.googleapis.com/envoy.config.route.v3.VirtualHost, name: all, domains: [example.com]}
---
"@type": type.googleapis.com/envoy.config.route.v3.VirtualHost
route_config: main
name: more
domains: [example.org]
---
# without @type
name: layer
ttl: 90s
resource: {"@type": type.googleapis.com/envoy.service.runtime.v3.Runtime, name: layer, layer: {a: 1, b: 2.5}}
`
	ecpctl(t, s, in, "apply", "-f", "-", "--fleet", "edge").exits(cli.ExitDone)
	for _, format := range []string{"yaml", "json"} {
		all := ecpctl(t, s, "", "get", "resources", "--fleet", "edge", "-o", format).exits(cli.ExitDone)
		ecpctl(t, s, all.out, "apply", "-f", "-", "--fleet", "edge", "--prune").exits(cli.ExitDone).prints("no difference")
		one := ecpctl(t, s, "", "get", "resources", "--fleet", "edge", "--type", "virtual_host", "main/all", "-o", format)
		ecpctl(t, s, one.exits(cli.ExitDone).out, "apply", "-f", "-", "--fleet", "edge").exits(cli.ExitDone).prints("no difference")
		services := ecpctl(t, s, "", "endpoints", "list", "-o", format).exits(cli.ExitDone)
		ecpctl(t, s, services.out, "apply", "-f", "-").exits(cli.ExitDone).prints("endpoints web: no difference")
	}
}

func TestProxies(t *testing.T) {
	t.Parallel()
	s, l := startAPI(t, "")
	quickstart := quickstart(t)
	ecpctl(t, s, quickstart, "apply", "-f", "-", "--fleet", "edge").exits(cli.ExitDone)
	report := &fsmpb.ProxyReport{
		Tenant: "default", Id: "edge-1", Stream: 1, Report: &fsmpb.ProxyReport_Connected_{Connected: &fsmpb.ProxyReport_Connected{
			Fleet: "edge", Peer: "10.0.0.9:1", Protocol: "delta", Build: "1.40.0", Labels: map[string]string{"stage": "canary"},
			Credential: &fsmpb.Certificate{NotAfter: time.Date(2020, 1, 2, 3, 4, 5, 0, time.UTC).UnixNano()},
		}},
	}
	if _, err := l.Propose(t.Context(), &fsmpb.Command{Op: &fsmpb.Command_ReportProxies{ReportProxies: &fsmpb.ReportProxies{
		Node: "cp-0", NodeStart: 1, Batch: 1, Reports: []*fsmpb.ProxyReport{report},
	}}}); err != nil {
		t.Fatal(err)
	}
	ecpctl(t, s, "", "proxies").exits(cli.ExitDone).prints("ID      FLEET", "edge-1  edge   connected", "cp-0", "1.40.0", "2020-01-02T03:04:05Z  it has connected with a certificate")
	ecpctl(t, s, "", "proxies", "--fleet", "edge", "--status", "disconnected").exits(cli.ExitDone)
	ecpctl(t, s, "", "proxies", "--search", "stage=canary 10.0.0.9").exits(cli.ExitDone).prints("edge-1")
	if out := ecpctl(t, s, "", "proxies", "--search", "other").exits(cli.ExitDone).out; strings.Contains(out, "edge-1") {
		t.Error(out)
	}
	many := ""
	for n := range 120 {
		many += fmt.Sprintf("---\n{\"@type\": type.googleapis.com/envoy.config.cluster.v3.Cluster, name: c%d}\n", n)
	}
	if out := ecpctl(t, s, many, "apply", "-f", "-", "--fleet", "many").exits(cli.ExitDone).prints("120 changes", "  and 20 more").out; strings.Count(out, "\n") > 105 {
		t.Errorf("%d lines", strings.Count(out, "\n"))
	}
	ecpctl(t, s, "", "proxies", "edge-1").exits(cli.ExitDone).
		prints("Proxy:", "Problem:", "issue a new certificate for the proxy: ecpctl bootstrap edge-1 --fleet edge", "stage=canary", "TYPE  SENT", "NODE  PEER        PROTOCOL", "cp-0  10.0.0.9:1")
	ecpctl(t, s, "", "certificates", "expiries").exits(cli.ExitDone).prints("2020-01-02T03:04:05Z  soon  proxy  edge-1  edge", "edge-1 has already expired\n")
	ecpctl(t, s, "", "proxies", "edge-2").exits(cli.ExitFailed).complains("proxy_not_found")
	ecpctl(t, s, "", "delete", "proxy", "edge-1").exits(cli.ExitFailed).complains("proxy_connected")
	ecpctl(t, s, "", "delete", "fleet", "edge").exits(cli.ExitFailed).complains("fleet_has_proxies")

	ecpctl(t, s, "", "proxies", "config", "edge-1").exits(cli.ExitDone).
		prints("proxy edge-1 of fleet edge, connected; it should have revision 1", "TYPE ", "endpoints  web", "unknown")
	l.config = &fsmpb.ConfigAnswer{Streams: []*fsmpb.StreamConfig{{
		Stream: &fsmpb.StreamReport{Peer: "10.0.0.9:1", Protocol: "delta", Revision: 1, WaitingFor: "cluster"},
		Types: []*fsmpb.TypeConfig{{
			TypeUrl: fsm.TypeCluster, Wildcard: true, RejectedDetail: "no such filter", Resources: []*fsmpb.ResourceConfig{
				{Name: "api", Status: fsmpb.ResourceConfig_NOT_SENT, Should: "9-aa"},
				{Name: "web", Status: fsmpb.ResourceConfig_REJECTED, Should: "9-bb", Acked: "7-cc", Rejected: "9-bb"},
			},
		}},
	}}}
	ecpctl(t, s, "", "proxies", "config", "edge-1").exits(cli.ExitDone).prints(
		"node cp-0, delta from 10.0.0.9:1", "at revision 1, waits for cluster",
		"TYPE     NAME  SHOULD  HAS   STATUS\ncluster  api   9-aa    -     not_sent\ncluster  web   9-bb    7-cc  rejected\n",
		"The proxy rejects cluster: no such filter")
	ecpctl(t, s, "", "proxies", "retry", "edge-1", "--type", "cluster", "-o", "table").exits(cli.ExitDone).
		prints("2 rejected responses sent again").complains("node cp-1 is unreachable")

	say := func(state fsmpb.ProxySync_State) {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.proxies = []*fsmpb.ProxySync{{
			Proxy: "edge-1", State: state, Revision: 1, WaitingFor: "listener",
			RejectedType: fsm.TypeListener, RejectedDetail: "Didn't find a registered implementation",
		}}
	}
	slower := func(to string) string {
		return strings.Replace(quickstart, "connect_timeout: 1s", "connect_timeout: "+to, 1)
	}
	apply := []string{"apply", "-f", "-", "--fleet", "edge", "--wait=400ms"}
	say(fsmpb.ProxySync_SYNCED)
	ecpctl(t, s, slower("2s"), apply...).exits(cli.ExitDone).prints("revision 2: 1 connected proxy, all synced")
	say(fsmpb.ProxySync_PENDING)
	ecpctl(t, s, slower("3s"), apply...).exits(cli.ExitWait).prints("edge-1  pending  -     has revision 1, waiting for listener").
		complains("revision 3 after 400ms")
	say(fsmpb.ProxySync_REJECTED)
	ecpctl(t, s, slower("4s"), apply...).exits(cli.ExitRejected).
		prints("edge-1  rejected  listener  Didn't find a registered implementation").complains("1 proxy rejected revision 4")
	ecpctl(t, s, "", "rollback", "--fleet", "edge", "--to", "1", "--wait=1s", "-o", "json").exits(cli.ExitRejected)
}

func TestProxyDetailHasARowForEachType(t *testing.T) {
	t.Parallel()
	s := newCanned(t)
	at := time.Date(2026, 11, 24, 10, 0, 0, 0, time.FixedZone("", 3600))
	s.on("GET /tenants/default/proxies/edge-1", 200, wire.Proxy{
		ID: "edge-1", Sync: wire.SyncPending, WaitingFor: "route", DuplicateID: true, FirstSeen: at,
		Locality: &wire.Locality{Region: "eu", Zone: "eu-1a"},
		Streams:  []wire.Stream{{Node: "cp-0", Peer: "p", Protocol: "delta", Types: []string{"cluster", "listener"}}},
		Types: map[string]wire.TypeStatus{
			"listener": {Sent: "9-bb", Acked: "7-aa", Rejected: &wire.Rejected{Version: "9-bb", Detail: "no filter", At: at}},
			"cluster":  {Sent: "9-cc", Acked: "9-cc"},
		},
	})
	ecpctl(t, s.url, "", "proxies", "edge-1").exits(cli.ExitDone).prints(
		"pending, waiting for route", "eu/eu-1a", "several Envoys use this id", "2026-11-24T09:00:00Z",
		"TYPE      SENT  ACKED  REJECTED  AT\ncluster   9-cc  9-cc   -         -\nlistener  9-bb  7-aa   9-bb      2026-11-24T09:00:00Z\n",
		"\nThe proxy rejects listener: no filter\n", "delta     cluster,listener",
	)
}

func TestDemote(t *testing.T) {
	t.Parallel()
	s, l := startAPI(t, "")
	// cp-1 is silent and does not vote anyway.
	ecpctl(t, s, "", "cluster", "demote", "cp-1", "--wait").exits(cli.ExitDone).prints("no node to demote")
	ecpctl(t, s, "", "cluster", "drain", "cp-0").exits(cli.ExitDone).complains("no other node accepts xDS streams")
	if said := ecpctl(t, s, "", "cluster", "drain", "cp-1").exits(cli.ExitDone).stderr; said != "" {
		t.Errorf("it warns: %s", said)
	}
	ecpctl(t, s, "", "cluster", "demote", "cp-0", "cp-3").exits(cli.ExitFailed).complains("node_not_found", "cp-3")
	ecpctl(t, s, "", "cluster", "promote", "cp-0").exits(cli.ExitDone).prints("node cp-0 may vote again")
	ecpctl(t, s, "", "cluster", "demote", "cp-0", "cp-3", "--ignore-not-found", "--wait").exits(cli.ExitDone).prints("node cp-0 gives up its vote")
	ecpctl(t, s, "", "cluster", "promote", "cp-0").exits(cli.ExitDone)
	l.keepsVote.Store(true)
	ecpctl(t, s, "", "cluster", "demote", "cp-0", "--wait=300ms").exits(cli.ExitWait).complains("cp-0 is still a voter after 300ms", "one more node is missing")
}

// TestDemoteWithoutNodes: an upgrade goes on where no node answers, as before the first installation.
func TestDemoteWithoutNodes(t *testing.T) {
	gone := deadServer(t)
	ecpctl(t, gone, "", "cluster", "demote", "cp-3").exits(cli.ExitFailed)
	ecpctl(t, gone, "", "cluster", "demote", "cp-3", "--if-running").exits(cli.ExitDone).complains("no node is reachable")
	t.Setenv("ECP_IF_RUNNING", "true")
	ecpctl(t, gone, "", "cluster", "demote", "cp-3").exits(cli.ExitDone)
	s, _ := startAPI(t, "") // this one answers, and refuses
	ecpctl(t, s, "", "cluster", "demote", "cp-3").exits(cli.ExitFailed).complains("node_not_found")
}

func TestTokensOpenTheAPI(t *testing.T) {
	const secret = "0123456789abcdef0123456789abcdef"
	s, _ := startAPI(t, secret)
	ecpctl(t, s, "", "get", "fleets").exits(cli.ExitFailed).complains("unauthenticated", "ECP_TOKEN")
	file := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(file, []byte(secret+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	token := func(args ...string) string {
		r := ecpctl(t, s, "", append([]string{"token", "create", "--secret-file", file, "--subject", "alice"}, args...)...).exits(cli.ExitDone)
		if r.stderr != "" {
			t.Errorf("said %s", r.stderr)
		}
		return strings.TrimSpace(r.out)
	}
	admin := token("--role", "admin")
	ecpctl(t, s, "", "--token", admin, "create", "tenant", "acme").exits(cli.ExitDone)
	bound := token("--role", "admin", "--tenant", "acme")
	ecpctl(t, s, "", "--token", bound, "--tenant", "acme", "create", "fleet", "edge").exits(cli.ExitDone)
	ecpctl(t, s, "", "--token", bound, "create", "tenant", "other").exits(cli.ExitFailed).complains("forbidden")
	viewer := token("--role", "viewer")
	ecpctl(t, s, "", "--token", viewer, "get", "fleets").exits(cli.ExitDone)
	ecpctl(t, s, "", "--token", viewer, "create", "fleet", "edge").exits(cli.ExitFailed).complains("forbidden")
	ecpctl(t, s, "", "--token", viewer, "--tenant", "acme", "get", "fleets").exits(cli.ExitFailed).complains("tenant_not_found")
	kept := filepath.Join(t.TempDir(), "token")
	if said := token("--role", "viewer", "--to", kept); said != "" {
		t.Errorf("printed %s", said)
	}
	ecpctl(t, s, "", "--token-file", kept, "get", "fleets").exits(cli.ExitDone)
	ecpctl(t, s, "", "--token-file", kept+"x", "get", "fleets").exits(cli.ExitUsage).complains("--token-file")
	ecpctl(t, s, "", "--token-file", kept, "--token", admin, "get", "fleets").exits(cli.ExitUsage).complains("either --token or --token-file")
	all := token("--role", "viewer", "--all-tenants")
	ecpctl(t, s, "", "--token", all, "--tenant", "acme", "history").exits(cli.ExitDone).prints("alice")

	t.Setenv("JWT_SECRET", "short")
	r := ecpctl(t, "", "", "token", "create", "--subject", "a", "--role", "viewer", "-o", "json").exits(cli.ExitDone)
	if got := decode[map[string]string](r); got["tenant"] != "default" || got["expires"] == "" {
		t.Errorf("printed %s", r.out)
	}
	r.complains("the JWT secret is only 5 bytes")
}

// TestTokensForNodesWithAnIssuer: nodes that ask for an issuer and an audience ask them of ecpctl's tokens too.
func TestTokensForNodesWithAnIssuer(t *testing.T) {
	t.Setenv("JWT_SECRET", "0123456789abcdef0123456789abcdef")
	t.Setenv("JWT_ISSUER", "https://id.example.com")
	t.Setenv("JWT_AUDIENCE", "ecp")
	token := strings.TrimSpace(ecpctl(t, "", "", "token", "create", "--subject", "alice", "--role", "admin").exits(cli.ExitDone).out)
	claims := jwt.MapClaims{}
	if _, _, err := jwt.NewParser().ParseUnverified(token, claims); err != nil || claims["iss"] != "https://id.example.com" || claims["aud"] != "ecp" {
		t.Errorf("%v, %v", claims, err)
	}
}

func TestAccess(t *testing.T) {
	t.Parallel()
	const secret = "0123456789abcdef0123456789abcdef"
	s, _ := startAPI(t, secret)
	file := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(file, []byte(secret), 0o600); err != nil {
		t.Fatal(err)
	}
	root := strings.TrimSpace(ecpctl(t, s, "", "token", "create", "--secret-file", file, "--subject", "root", "--role", "admin", "--all-tenants").exits(cli.ExitDone).out)
	asRoot := func(args ...string) *result {
		t.Helper()
		return ecpctl(t, s, "", append([]string{"--token", root}, args...)...)
	}
	asRoot("whoami").exits(cli.ExitDone).prints("root", "admin")
	ci := strings.TrimSpace(asRoot("token", "create", "--subject", "ci", "--role", "operator", "--fleet", "edge", "--ttl", "0").exits(cli.ExitDone).out)
	ecpctl(t, s, "", "--token", ci, "create", "fleet", "edge").exits(cli.ExitDone)
	ecpctl(t, s, "", "--token", ci, "create", "fleet", "mesh").exits(cli.ExitFailed).complains("fleet_not_found")
	// The endpoints of a new service come after the cluster that makes it this fleet's own.
	const shop = `{"@type": type.googleapis.com/envoy.config.cluster.v3.Cluster, name: shop, type: EDS, eds_cluster_config: {eds_config: {ads: {}}}}
---
{"@type": type.googleapis.com/envoy.config.endpoint.v3.ClusterLoadAssignment, cluster_name: shop}
`
	ecpctl(t, s, shop, "--token", ci, "apply", "-f", "-", "--fleet", "edge").exits(cli.ExitDone).prints("revision 1", "endpoints shop put")
	asRoot("endpoints", "put", "other", "10.0.0.1:80").exits(cli.ExitDone)
	ecpctl(t, s, "", "--token", ci, "endpoints", "put", "other", "10.0.0.2:80").exits(cli.ExitFailed).complains("no cluster in your fleets uses")
	asRoot("token", "list").exits(cli.ExitDone).prints("ci", "operator", "edge")
	asRoot("token", "revoke", "ci").exits(cli.ExitDone)
	asRoot("token", "revoke", "ci").exits(cli.ExitFailed).complains("no token", "--signed")
	leaked := strings.TrimSpace(ecpctl(t, s, "", "token", "create", "--secret-file", file, "--subject", "eve", "--role", "viewer").exits(cli.ExitDone).out)
	asRoot("token", "revoke", leaked).exits(cli.ExitDone).prints("token sha256:", "is revoked")
	ecpctl(t, s, "", "--token", leaked, "whoami").exits(cli.ExitFailed).complains("was revoked")
	ecpctl(t, s, "", "--token", ci, "whoami").exits(cli.ExitFailed).complains("unauthenticated")

	asRoot("bindings", "put", "ops", "--group", "ops", "--role", "admin").exits(cli.ExitDone).prints("binding ops put").complains("whole cluster", "--all-tenants")
	if said := asRoot("bindings", "put", "ops", "--group", "ops", "--role", "admin", "--all-tenants").exits(cli.ExitDone).stderr; said != "" {
		t.Errorf("it warns: %s", said)
	}
	asRoot("--tenant", "default", "bindings", "put", "ops", "--group", "ops", "--role", "admin", "--all-tenants").exits(cli.ExitUsage)
	asRoot("--tenant", "default", "bindings", "put", "ann", "--subject", "ann", "--role", "viewer").exits(cli.ExitDone)
	asRoot("bindings", "put", "x", "--role", "viewer").exits(cli.ExitFailed).complains(`exactly one of "subject", "email" and "group"`)
	rows := strings.Split(asRoot("bindings", "list").exits(cli.ExitDone).out, "\n")
	if len(rows) != 4 || !strings.Contains(rows[1], "default") || strings.Contains(rows[2], "default") {
		t.Errorf("bindings: %q", rows)
	}
	if strings.Contains(rows[0], "EMAIL") {
		t.Errorf("the columns have changed: %s", rows[0])
	}
	asRoot("bindings", "put", "bo", "--subject", "bo@example.com", "--role", "viewer").exits(cli.ExitDone).complains("use --email")
	asRoot("bindings", "put", "bo", "--subject", "repo:acme/*", "--role", "viewer").exits(cli.ExitDone).complains("never matches")
	const job = "repo:acme@1/shop@2:ref:refs/heads/main"
	if said := asRoot("bindings", "put", "bo", "--subject", job, "--role", "viewer", "--all-tenants").exits(cli.ExitDone).stderr; said != "" {
		t.Errorf("it warns: %s", said)
	}
	asRoot("bindings", "put", "bo", "--email", "b\u043e@example.com", "--role", "viewer").exits(cli.ExitDone).complains(`b\u043e@example.com`)
	asRoot("bindings", "put", "bo", "--email", "*@example.com", "--role", "viewer").exits(cli.ExitFailed).complains("use a group")
	asRoot("bindings", "put", "bo", "--email", "bo@example.com", "--role", "viewer").exits(cli.ExitDone)
	asRoot("bindings", "list").exits(cli.ExitDone).prints("EMAIL", "bo@example.com")
	asRoot("bindings", "delete", "ops").exits(cli.ExitDone)
	asRoot("audit", "--refused").exits(cli.ExitDone).prints("192.0.2.7", "eve")

	dir := t.TempDir()
	if err := pki.Init(dir, "ecp.internal"); err != nil {
		t.Fatal(err)
	}
	out := filepath.Join(dir, "edge-1")
	asRoot("bootstrap", "edge-1", "--fleet", "edge", "--pki", dir, "--out", out).exits(cli.ExitDone).prints("envoy -c " + out + "/bootstrap.yaml").
		complains("envoy -c portable.yaml")
	for file, want := range map[string]string{"bootstrap.yaml": out + "/certificate.yaml", "portable.yaml": "path: ./certificate.yaml", "certificate.yaml": "PRIVATE KEY", "authority.yaml": "spiffe://ecp.internal/node/"} {
		raw, err := os.ReadFile(filepath.Join(out, file))
		if err != nil || !strings.Contains(string(raw), want) {
			t.Errorf("%s: %v", file, err)
		}
	}
	// A new certificate leaves what people have changed.
	path := filepath.Join(out, "bootstrap.yaml")
	before, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, append(before, "watchdogs: {}\n"...), 0o600); err != nil {
		t.Fatal(err)
	}
	asRoot("bootstrap", "edge-1", "--fleet", "edge", "--pki", dir, "--out", out).exits(cli.ExitDone)
	if after, err := os.ReadFile(path); err != nil || string(after) != string(before)+"watchdogs: {}\n" {
		t.Errorf("%v\n%s", err, after)
	}
	asRoot("bootstrap", "edge-1", "--fleet", "edge", "--pki", dir, "--out", out, "--grpc").exits(cli.ExitDone).
		prints("export GRPC_XDS_BOOTSTRAP=" + out + "/bootstrap.json").complains("GRPC_XDS_BOOTSTRAP=portable.json")
	asRoot("bootstrap", "p", "--fleet", "edge", "--pki", "/nowhere", "--out", out).exits(cli.ExitUsage).
		complains("Set --pki to the directory of the cluster's existing CAs").keepsQuiet("ca init")
	asRoot("certificates", "revoke", filepath.Join(dir, "proxies.crt"), "-m", "stolen").exits(cli.ExitDone).prints("is revoked")
	asRoot("certificates", "revoke", strings.Repeat("AB:", 31)+"AB").exits(cli.ExitDone)
	asRoot("certificates", "revoke", "nonsense").exits(cli.ExitUsage).complains("neither a file nor")
	asRoot("certificates", "revoked").exits(cli.ExitDone).prints("stolen", strings.Repeat("ab", 32))
}

func TestBootstrap(t *testing.T) {
	t.Parallel()
	s, _ := startAPI(t, "")
	r := ecpctl(t, s, "", "--tenant", "acme", "bootstrap", "edge-1", "--fleet", "edge", "--zone", "z", "--label", "a=b").exits(cli.ExitDone)
	var got struct {
		Node struct {
			ID, Cluster string
			Metadata    struct{ Tenant string }
		}
	}
	if err := yaml.Unmarshal([]byte(r.out), &got); err != nil {
		t.Fatal(err)
	}
	if got.Node.ID != "edge-1" || got.Node.Cluster != "edge" || got.Node.Metadata.Tenant != "acme" {
		t.Errorf("node is %+v", got.Node)
	}
	r.prints("address: cp-0", "address: cp-1", "DELTA_GRPC")
	r = ecpctl(t, deadServer(t), "", "bootstrap", "p", "--fleet", "f", "--xds", "cp:1", "--sotw", "--live-metrics=false", "-o", "json").exits(cli.ExitDone)
	decode[map[string]any](r)
	if strings.Contains(r.out, "stats") {
		t.Errorf("sends metrics: %s", r.out)
	}
	application := decode[struct {
		Servers []struct {
			URI string `json:"server_uri"`
		} `json:"xds_servers"`
	}](ecpctl(t, s, "", "--tenant", "acme", "bootstrap", "shop-2", "--fleet", "shop", "--grpc").exits(cli.ExitDone).prints(`"tenant": "acme"`, `"insecure"`))
	if len(application.Servers) != 2 || application.Servers[0] == application.Servers[1] {
		t.Errorf("the servers are %v", application.Servers)
	}
	ecpctl(t, s, "", "bootstrap", "p", "--fleet", "f", "--metrics-interval", "10s").exits(cli.ExitDone).
		prints("stats_flush_interval: 10s", "envoy.stat_sinks.metrics_service", "emit_tags_as_labels: true")
	if strings.Contains(r.out, "tenant") || strings.Contains(r.out, "DELTA_GRPC") {
		t.Errorf("printed %s", r.out)
	}
}
