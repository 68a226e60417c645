//go:build full

package monitoring_test

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm/spiffe"
	"github.com/org/envoy-control-plane/internal/agent/agentapi"
	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/pki"
	"github.com/org/envoy-control-plane/internal/test/local"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// TestEveryExpressionHasSeries runs three nodes with an archive, backups and
// load, and a Prometheus that scrapes them. Each selector in rules and dashboards
// must find series, and each panel must have data.
func TestEveryExpressionHasSeries(t *testing.T) {
	t.Parallel()
	backups, authorities := t.TempDir(), t.TempDir()
	if err := pki.Init(authorities, pki.DefaultTrustDomain); err != nil {
		t.Fatal(err)
	}
	c := local.TestCluster(t, local.ClusterOptions{
		Bin: nodeBinary, Nodes: 3, Dir: t.TempDir(), DatabaseURL: local.TestDatabase(t),
		Each: func(_ int, o *launch.NodeOptions) {
			o.Args = append(certified(t, authorities, o.ID), "--backup-to", backups, "--backup-every", "3s",
				"--pki-dir", withoutNodeKey(t, authorities))
		},
	})
	s := startPrometheus(t, liveConfig(t, c))
	startLoad(t, c)
	stranger(t, c.XDS()[0])
	unknownAgent(t, authorities, c.XDS()[0])
	testkit.Eventually(t, "scrapes", func() error { return s.up(t.Context()) })
	// Some series exist only after a node has been leader and follower, and after it
	// has refused writes with a 5xx status.
	admin, err := client.New(client.Options{Servers: c.URLs()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(admin.Close)
	time.Sleep(5 * time.Second)
	readOnly := func(on bool) {
		if _, err := admin.SetReadOnly(t.Context(), wire.ReadOnlySet{ReadOnly: on, Message: "to be refused"}); err != nil {
			t.Fatal(err)
		}
	}
	readOnly(true)
	_, err = admin.PutFleet(t.Context(), "refused", wire.FleetPut{})
	if refused, ok := errors.AsType[*client.Error](err); !ok || refused.Code != wire.CodeReadOnly {
		t.Fatalf("a write to the read-only cluster: %v", err)
	}
	readOnly(false)
	pauseRollout(t, admin)
	drainedAgent(t, admin, c.XDS()[0])
	source := wire.SourceDefinition{HTTP: &wire.SourceHTTP{URL: "http://" + serveSamples(t)}, Services: map[string]wire.SourceService{"web": {}}}
	if _, err := admin.PutSource(t.Context(), "inventory", source, client.SourceOptions{}); err != nil {
		t.Fatal(err)
	}

	missing := wanted(t)
	testkit.Eventually(t, "series", func() error {
		for _, what := range slices.Sorted(maps.Keys(missing)) {
			if missing[what](s) == nil {
				delete(missing, what)
			}
		}
		if len(missing) > 0 {
			return fmt.Errorf("no series for\n%s", strings.Join(slices.Sorted(maps.Keys(missing)), "\n"))
		}
		return nil
	})
	// A scrape that takes over a second drops the node's series and makes NodeDown pending, until
	// the next scrape succeeds.
	testkit.Eventually(t, "alerts", func() error { return checkAlerts(t, s) })
}

// pauseRollout makes a fleet with a change that waits for somebody.
func pauseRollout(t *testing.T, admin *client.Client) {
	t.Helper()
	const cluster = `{"@type": "type.googleapis.com/envoy.config.cluster.v3.Cluster", "name": "a"}`
	_, err := admin.PutFleet(t.Context(), "paused", wire.FleetPut{})
	if err == nil {
		_, err = admin.Change(t.Context(), "paused", wire.ChangeSet{Upsert: []json.RawMessage{json.RawMessage(cluster)}}, client.ChangeOptions{})
	}
	if err == nil {
		_, err = admin.PauseRollout(t.Context(), "paused")
	}
	if err != nil {
		t.Fatal(err)
	}
}

// drainedAgent enrols a machine, which syncs once and is then drained.
func drainedAgent(t *testing.T, admin *client.Client, xds string) {
	t.Helper()
	created, err := admin.CreateJoinToken(t.Context(), "machines", "k", wire.JoinTokenPut{XDS: []string{xds}})
	if err != nil {
		t.Fatal(err)
	}
	token, err := agentapi.ParseJoinToken(created.Token)
	key, keyErr := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err := errors.Join(err, keyErr); err != nil {
		t.Fatal(err)
	}
	agent, err := token.Client(key)
	if err != nil {
		t.Fatal(err)
	}
	testkit.Eventually(t, "the machine is drained", func() error {
		_, joinErr := agent.Join(t.Context(), agentapi.JoinRequest{Secret: token.Secret, ID: "drained"})
		_, syncErr := agent.Sync(t.Context(), agentapi.SyncRequest{Instance: "1"})
		_, drainErr := admin.DrainAgent(t.Context(), "drained", "kernel update", true)
		return errors.Join(joinErr, syncErr, drainErr)
	})
}

// certified makes a certificate of a node and returns the flags with which the node shows it to proxies.
func certified(t *testing.T, authorities, node string) []string {
	t.Helper()
	nodes, err := pki.Open(authorities, pki.Nodes)
	if err != nil {
		t.Fatal(err)
	}
	pair, err := nodes.Issue(pki.Request{Who: spiffe.Name{Node: node}, For: 30 * 24 * time.Hour})
	if err != nil {
		t.Fatal(err)
	}
	at := filepath.Join(authorities, node)
	if err := pair.Write(at); err != nil {
		t.Fatal(err)
	}
	return []string{"--xds-tls", "accept", "--xds-cert", at + ".crt", "--xds-key", at + ".key", "--xds-client-ca", filepath.Join(authorities, pki.Proxies+".crt")}
}

// stranger connects without a certificate, and is refused.
func stranger(t *testing.T, xds string) {
	t.Helper()
	conn, err := tls.Dial("tcp", xds, &tls.Config{InsecureSkipVerify: true, NextProtos: []string{"h2"}})
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if _, err := conn.Read(make([]byte, 1)); err == nil {
		t.Error("a stranger is not refused")
	}
}

// withoutNodeKey returns a copy of the CAs with which a node enrols proxies, but does not issue its
// own certificate.
func withoutNodeKey(t *testing.T, authorities string) string {
	t.Helper()
	dir := t.TempDir()
	for _, name := range []string{"nodes.crt", "proxies.crt", "proxies.key"} {
		if err := os.Link(filepath.Join(authorities, name), filepath.Join(dir, name)); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

// unknownAgent makes an agent request that the node rejects.
func unknownAgent(t *testing.T, authorities, xds string) {
	t.Helper()
	ca, err := tls.LoadX509KeyPair(filepath.Join(authorities, "nodes.crt"), filepath.Join(authorities, "nodes.key"))
	key, keyErr := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err := errors.Join(err, keyErr); err != nil {
		t.Fatal(err)
	}
	token := agentapi.Token{Addresses: []string{xds}, TrustDomain: pki.DefaultTrustDomain, Pin: agentapi.KeyHash(ca.Leaf)}
	agent, err := token.Client(key)
	if err != nil {
		t.Fatal(err)
	}
	testkit.Eventually(t, "the agent is rejected", func() error {
		if _, err := agent.Sync(t.Context(), agentapi.SyncRequest{}); agentapi.CodeOf(err) != agentapi.CodeNotEnrolled {
			return fmt.Errorf("got %w", err)
		}
		return nil
	})
}

// liveConfig returns the static configuration with the addresses of the cluster
// and of the samples.
func liveConfig(t *testing.T, c *local.Cluster) object {
	t.Helper()
	config := readConfig(t, "prometheus/static.yml")
	eachSecond(config)
	var nodes []string
	for _, o := range c.Options {
		nodes = append(nodes, launch.Loopback(o.Ports.Metrics))
	}
	samples := serveSamples(t)
	jobOf(t, config, job)["static_configs"] = targets(nodes...)
	foreign := func(j object, file string) object {
		j["static_configs"], j["metrics_path"] = targets(samples), "/"+file
		return j
	}
	foreign(jobOf(t, config, "node"), "node.prom")
	foreign(jobOf(t, config, "postgres"), "postgres.prom")
	config["scrape_configs"] = append(config["scrape_configs"].([]any),
		foreign(object{"job_name": "kubelet"}, "kubelet.prom"), foreign(object{"job_name": "cadvisor"}, "cadvisor.prom"),
		foreign(object{"job_name": "ecp-gateway-controller"}, "controller.prom"))
	return config
}

// wanted returns the checks of all rules and panels, by name.
func wanted(t *testing.T) map[string]func(*server) error {
	t.Helper()
	checks := map[string]func(*server) error{}
	add := func(from, expr string, whole bool) {
		for _, selector := range selectors(expr) {
			// The labels of problems and alerts exist only during each outage; testdata/rules/problems.yaml has those.
			name, _, _ := strings.Cut(selector, "{")
			if strings.Contains(name, "ecp_problem") || strings.Contains(strings.ToLower(name), "alerts") {
				selector = name
			}
			checks[from+": "+selector] = func(s *server) error { return s.seen(selector) }
		}
		checks[from+": "+expr] = func(s *server) error {
			n, err := s.ask(expr)
			if err == nil && n == 0 && whole {
				err = errors.New("empty")
			}
			return err
		}
	}
	for _, r := range rules(t) {
		add("rule "+r.Alert+r.Record, r.Expr, r.Record != "") // an alert that does not fire has no series
	}
	for name, d := range dashboards(t) {
		for _, p := range d.Panels {
			for _, target := range p.Targets {
				add("panel "+name+"/"+p.Title, filled(target.Expr), true)
			}
		}
		for _, v := range d.Templating.List {
			if inner, ok := strings.CutPrefix(v.Query, "label_values("); ok {
				series, label, _ := strings.Cut(strings.TrimSuffix(filled(inner), ")"), ", ")
				if at := strings.LastIndex(inner, ", "); at >= 0 { // the selector contains commas, too
					series, label = filled(inner[:at]), strings.TrimSuffix(inner[at+2:], ")")
				}
				add("variable "+name+"/"+v.Name, "count by ("+label+") ("+series+")", true)
			}
		}
	}
	return checks
}

// checkAlerts: Prometheus shows an alert for the rejecting proxy, all alert texts
// are complete, and a healthy cluster has no other alerts. An incomplete text fails
// the test immediately, because waiting cannot fix it.
func checkAlerts(t *testing.T, s *server) error {
	t.Helper()
	var answer struct {
		Alerts []struct {
			Labels, Annotations map[string]string
		}
	}
	if err := s.get("/api/v1/alerts", url.Values{}, &answer); err != nil {
		t.Fatal(err)
	}
	found := map[string]bool{}
	for _, a := range answer.Alerts {
		name := a.Labels["alertname"]
		if name == "ProblemReported" {
			name += " " + a.Labels["code"]
		}
		found[name] = true
		if text := fmt.Sprint(a.Annotations); strings.Contains(text, "<error") || strings.Contains(text, "<no value>") {
			t.Fatalf("%s: %s", name, text)
		}
	}
	if !found["ProxiesReject"] {
		return errors.New("a proxy rejects its configuration, but there is no alert")
	}
	delete(found, "ProxiesReject")
	delete(found, "RolloutStopped") // of the fleet that is paused
	delete(found, "AgentsDown")     // of the drained machine, two minutes after its sync
	delete(found, "SourceFailing")  // of the source that the nodes may not ask
	for _, mine := range []string{"HighErrorRate", "ProxiesLagging", "SlowCommits", "HighLatency", "EventSubscribersCut"} {
		delete(found, mine) // caused by the load or by a slow machine
	}
	// These depend on the machine's disk and speed. The alerts with the same names must still be absent.
	for _, code := range []string{"DiskSpaceLow", "CheckFailed", "BackupTooOld", "ArchiveLag"} {
		delete(found, "ProblemReported "+code)
	}
	if len(found) > 0 {
		return fmt.Errorf("a healthy cluster has alerts: %v", slices.Sorted(maps.Keys(found)))
	}
	var value struct {
		Result []struct{ Value [2]json.RawMessage }
	}
	if err := s.get("/api/v1/query", url.Values{"query": {"sum(job:ecp_xds_streams:sum)"}}, &value); err != nil {
		t.Fatal(err)
	}
	if len(value.Result) != 1 {
		return fmt.Errorf("streams: %+v", value)
	}
	if streams := string(value.Result[0].Value[1]); streams != `"2"` {
		return fmt.Errorf("%s streams, want 2", streams)
	}
	return nil
}
