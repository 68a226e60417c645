package api_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/org/envoy-control-plane/api"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/diagnosis"
)

const problemsPath = "/api/v1/status"

// diagnosed is a cluster of two nodes, which are healthy until the test changes them.
type diagnosed struct {
	report *fsmpb.ClusterReport
	nodes  map[string]diagnosis.Node
}

func (c *diagnosed) install(_ *rig, cfg *api.Config, d *api.Deps) {
	cfg.Version = "v2.0.0"
	c.nodes = map[string]diagnosis.Node{}
	c.report = &fsmpb.ClusterReport{Leader: "n1", Nodes: []*fsmpb.NodeReport{
		{Id: "n1", Healthy: true, SupportedLevel: fsm.SupportedLevel, Leader: true},
		{Id: "n2", Healthy: true, SupportedLevel: fsm.SupportedLevel},
	}}
	d.Diagnose = func(context.Context) (*fsmpb.ClusterReport, map[string]diagnosis.Node) { return c.report, c.nodes }
}

// lists checks the severity, code and subject of all problems and notes.
func (r *reply) lists(want ...string) wire.Status {
	r.t.Helper()
	status := decoded[wire.Status](r, 200)
	var got []string
	for _, p := range slices.Concat(status.Problems, status.Notes) {
		got = append(got, p.Severity+" "+p.Code+" "+p.Subject)
	}
	if !slices.Equal(got, want) {
		r.t.Errorf("want %q, got %s", want, r.raw)
	}
	return status
}

func TestProblemsOfCluster(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var c diagnosed
		r := newRig(t, withoutNetwork, c.install)
		r.get(problemsPath).lists()
		c.report.Nodes[1] = &fsmpb.NodeReport{Id: "n2", Reason: "it does not answer"}
		c.nodes["n2"] = diagnosis.Node{Restarting: true}
		r.get(problemsPath).lists("note NotChecked n2")

		delete(c.nodes, "n2")
		c.report.Backup = &fsmpb.BackupReport{State: fsmpb.BackupReport_FAILING, Reason: "read-only file system"}
		c.report.Archive = &fsmpb.ArchiveReport{Reason: "connection refused"}
		r.get(problemsPath).lists("warning ArchiveDown cluster", "warning BackupTooOld cluster", "warning NodeDown n2")
		r.get(problemsPath + "?ignore=ArchiveDown&ignore=BackupTooOld=cluster&ignore=NodeDown=n1").lists("warning NodeDown n2")
		r.get(problemsPath + "?only=upgrade").lists()

		c.report.Nodes[0].Leader = false
		r.get(problemsPath).lists("critical NoLeader cluster", "note NotChecked cluster")
	})
}

func TestArchiveDownIncludesWaitingAuditEntries(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var c diagnosed
		r := newRig(t, withoutNetwork, c.install)
		c.nodes["n2"] = diagnosis.Node{Findings: []diagnosis.Finding{{Code: diagnosis.AuditEntriesWaiting, Cause: "wrong password"}}}
		r.get(problemsPath).lists("warning AuditEntriesWaiting n2")

		c.report.Archive = &fsmpb.ArchiveReport{Reason: "connection refused"}
		status := r.get(problemsPath).lists("warning ArchiveDown cluster")
		if cause := status.Problems[0].Cause; !strings.Contains(cause, "audit entries are waiting on n2") {
			t.Errorf("the cause is %q", cause)
		}
	})
}

func TestProblemsOfProxies(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, withoutNetwork, withEnvoy, new(diagnosed).install).withFleet()
		r.putWebEndpoint()
		r.change(web, rawSites("shop", "blog"))
		r.get(problemsPath).lists("note NoProxies edge")
		connect(t, r.ledger, "default", "edge", "p1", "10.0.0.1:1", 1)
		connect(t, r.ledger, "default", "edge", "p2", "10.0.0.2:1", 2)
		r.get(problemsPath).lists() // a running rollout
		r.post(fleetPath+"/rollout/pause", "").is(200)
		r.get(problemsPath).lists("warning RolloutStopped edge")
		r.post(fleetPath+"/rollout/resume", "").is(200)

		disconnect := func(n uint64) {
			report(t, r.ledger, 2+n, &fsmpb.ProxyReport{
				Tenant: "default", Id: fmt.Sprint("p", n), Stream: n,
				Report: &fsmpb.ProxyReport_Disconnected_{Disconnected: &fsmpb.ProxyReport_Disconnected{}},
			})
		}
		disconnect(1)
		r.get(problemsPath).lists() // it may be restarting
		time.Sleep(45 * time.Second)
		r.get(problemsPath).lists("warning ProxiesLost edge")
		disconnect(2)
		time.Sleep(45 * time.Second)
		r.get(problemsPath).lists("critical ProxiesLost edge")

		leading, resign := context.WithCancel(t.Context())
		defer resign()
		go r.server.WatchProblems(leading)
		for _, want := range []bool{true, false} {
			time.Sleep(30 * time.Second)
			families, err := r.reg.Gather()
			if got := strings.Contains(fmt.Sprint(families), "ProxiesLost"); err != nil || got != want {
				t.Errorf("the metric has the problem: %t, want %t (%v)", got, want, err)
			}
			resign()
		}
	})
}

func TestProblemsOfDepartedProxies(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, withoutNetwork, new(diagnosed).install).withFleet()
		var batch uint64
		streams := map[string]uint64{}
		arrive := func(ids ...string) {
			for _, id := range ids {
				batch++
				streams[id] = batch
				connect(t, r.ledger, "default", "edge", id, "10.0.0.1:1", batch)
			}
		}
		depart := func(ids ...string) {
			for _, id := range ids {
				batch++
				report(t, r.ledger, batch, &fsmpb.ProxyReport{
					Tenant: "default", Id: id, Stream: streams[id],
					Report: &fsmpb.ProxyReport_Disconnected_{Disconnected: &fsmpb.ProxyReport_Disconnected{}},
				})
			}
			time.Sleep(time.Minute)
		}
		arrive("a1", "a2")
		time.Sleep(time.Hour)
		arrive("b1", "b2")
		depart("a1", "a2")
		r.get(problemsPath).lists() // a redeployment

		depart("b1")
		contains(t, r.get(problemsPath).lists("warning ProxiesLost edge"), "proxy b1:")
		time.Sleep(15 * time.Minute)
		r.get(problemsPath).lists("note ProxiesLost edge") // a scale-down
		arrive("c1")
		depart("b2")
		r.get(problemsPath).lists("note ProxiesLost edge")

		depart("c1")
		time.Sleep(time.Hour)
		r.get(problemsPath).lists("critical ProxiesLost edge")
	})
}

func TestProblemsOfProxyQuota(t *testing.T) {
	t.Parallel()
	r := newRig(t, withoutNetwork, new(diagnosed).install)
	r.exhaustProxyQuota()
	r.get(problemsPath + "?ignore=ProxiesMisconfigured").lists("warning StateNearBound default")
}

func TestProblemsRespectRoles(t *testing.T) {
	t.Parallel()
	var c diagnosed
	r := newRig(t, withoutNetwork, withSecret, c.install)
	c.nodes["n2"] = diagnosis.Node{Findings: []diagnosis.Finding{{Code: diagnosis.DiskSpaceLow, Cause: "/private is full"}}}
	root := mint(t, "root", "", "admin")
	r.put("/api/v1/tenants/acme", "", "Authorization", root).is(201)
	connect(t, r.ledger, "default", "edge", "p1", "10.0.0.1:1", 1)
	connect(t, r.ledger, "default", "private", "p2", "10.0.0.2:1", 2)
	connect(t, r.ledger, "acme", "edge", "private", "10.0.0.3:1", 3)
	const disk, edge = "warning DiskSpaceLow n2", "warning ProxiesMisconfigured edge"
	r.get(problemsPath, "Authorization", root).lists(disk, edge, edge, "warning ProxiesMisconfigured private")
	contains(t, r.get(problemsPath+"?tenant=acme", "Authorization", root).lists(disk, edge), "/private", "ecpctl --tenant acme ")

	ann := mint(t, "ann", "default", "viewer", func(c *api.Claims) { c.Fleet = "edge" })
	got := r.get(problemsPath, "Authorization", ann).lists(disk, edge)
	if got.Checked.Proxies != 1 || strings.Contains(fmt.Sprint(got), "private") {
		t.Errorf("a viewer of one fleet sees %+v", got)
	}
	r.get(problemsPath+"?tenant=acme", "Authorization", ann).refused(wire.CodeTenantNotFound)
}

func TestProblemsOfUpgrade(t *testing.T) {
	t.Parallel()
	const unserved = "note NoProxies edge"
	r := newRigOn(t, newNode(newLedgerAt(fsm.LevelCanaries-1)), withEnvoy, withEnrolment, new(diagnosed).install).withFleet()
	r.storeOlderFleet(withDocuments("", gatewayWith(plainListener), httpRoute("shop", toWeb)))
	r.ledger.apply(&fsmpb.Command{Op: &fsmpb.Command_RaiseLevel{RaiseLevel: &fsmpb.RaiseLevel{Level: fsm.FloorLevel}}})
	contains(t, r.get(problemsPath).lists("warning UpgradeUnfinished cluster", "note FeatureNotEnabled edge", unserved), "prevents a downgrade")
	r.post("/api/v1/cluster/finalize", "").is(200)
	r.storeOlderTranslation()
	contains(t, r.get(problemsPath).lists("warning UpgradeUnfinished edge", "note FeatureNotEnabled edge", unserved), "--dry-run")
	r.post(changePath, `{"retranslate":true,"enable":["requests","policies","discovered-managers"]}`).is(201)
	r.get(problemsPath).lists(unserved)

	r.join(decoded[wire.JoinTokenCreated](r.put(joinTokenPath+"k", ""), 201).Token, "a")
	for version, want := range map[string][]string{"2.0.0": nil, "v1.0.0": {"warning UpgradeUnfinished edge"}} {
		r.reportAgent(version, nil)
		r.get(problemsPath + "?only=upgrade").lists(want...)
	}
}

// reportAgent makes the nodes return a current report from the agent "a".
func (r *rig) reportAgent(version string, upgrade *fsmpb.UpgradeReport) {
	agents := &fsmpb.AgentsAnswer{Agents: []*fsmpb.AgentReport{{
		Tenant: "default", Proxy: "a", Enrolment: "of a", At: time.Now().UnixNano(), Instance: "1",
		AgentVersion: version, Upgrade: upgrade,
	}}}
	r.node.set(func(n *node) {
		n.gather = func(*fsmpb.Query) ([]*fsmpb.Answer, map[string]error) {
			return []*fsmpb.Answer{{Answer: &fsmpb.Answer_Agents{Agents: agents}}}, nil
		}
	})
}

func TestProblemsOfCrashes(t *testing.T) {
	t.Parallel()
	r := newRig(t, withEnvoy, withEnrolment, new(diagnosed).install).withFleet()
	r.join(decoded[wire.JoinTokenCreated](r.put(joinTokenPath+"k", ""), 201).Token, "a")
	for age, want := range map[time.Duration][]string{time.Second: {"warning EnvoyCrashed edge"}, 2 * time.Minute: nil} {
		r.reportAgent("2.0.0", &fsmpb.UpgradeReport{CrashedAt: time.Now().Add(-age).UnixNano()})
		r.get(problemsPath).lists(want...)
	}
}

func TestProblemsAwaitTheReplayOfTheLog(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var replayed atomic.Bool
		r := newRig(t, withoutNetwork, new(diagnosed).install, func(_ *rig, _ *api.Config, d *api.Deps) {
			d.Stale = func() bool { return !replayed.Load() }
		})
		time.AfterFunc(time.Second/2, func() {
			connect(t, r.ledger, "default", "edge", "p1", "10.0.0.1:1", 1)
			replayed.Store(true)
		})
		r.get(problemsPath).lists("warning ProxiesMisconfigured edge")
	})
}

const postgresListener = `{"@type":"type.googleapis.com/envoy.config.listener.v3.Listener","name":"postgres",
	"address":{"socket_address":{"address":"127.0.0.1","port_value":5432}},
	"filter_chains":[{"filters":[{"name":"tcp","typed_config":{"stat_prefix":"postgres","cluster":"web",
		"@type":"type.googleapis.com/envoy.extensions.filters.network.tcp_proxy.v3.TcpProxy"}}]}]}`

func TestProblemsOfStreamRoutes(t *testing.T) {
	t.Parallel()
	r := newRig(t, withoutNetwork, withEnvoy, new(diagnosed).install).withFleet()
	r.change(web, postgresListener)
	connect(t, r.ledger, "default", "edge", "p1", "10.0.0.1:1", 1)
	// The service has no endpoints. "ecpctl sites" would not show the route.
	contains(t, r.get(problemsPath).lists("critical StreamRouteFailing postgres"), "ecpctl explain tcp://127.0.0.1:5432 --fleet edge")
}
