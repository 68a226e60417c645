package api_test

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/org/envoy-control-plane/api"
	"github.com/org/envoy-control-plane/api/internal/sitelist"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/diagnosis"
	"github.com/org/envoy-control-plane/internal/traffic/trafficpb"
)

// problemCase raises a code in a healthy installation.
type problemCase struct {
	// severity is that of the entry, and next begins its command after "ecpctl".
	severity, next string
	raise          func(*installation)
}

var problemCases = map[diagnosis.Code]problemCase{
	diagnosis.ArchiveBaseFailing:  nodeFinding("warning", diagnosis.ArchiveBaseFailing),
	diagnosis.AuditEntriesWaiting: nodeFinding("warning", diagnosis.AuditEntriesWaiting),
	diagnosis.ClockSkew:           nodeFinding("warning", diagnosis.ClockSkew),
	diagnosis.DiskSpaceLow:        nodeFinding("warning", diagnosis.DiskSpaceLow),
	diagnosis.FormerMemberRunning: nodeFinding("warning", diagnosis.FormerMemberRunning),
	diagnosis.ProviderKeysMissing: nodeFinding("warning", diagnosis.ProviderKeysMissing),
	diagnosis.SecretsUnreadable:   nodeFinding("critical", diagnosis.SecretsUnreadable),
	diagnosis.StateDiffers:        nodeFinding("critical", diagnosis.StateDiffers),
	diagnosis.StorageFull:         nodeFinding("critical", diagnosis.StorageFull),
	diagnosis.UnsafeSetting:       nodeFinding("note", diagnosis.UnsafeSetting),
	diagnosis.WritesStalled:       nodeFinding("critical", diagnosis.WritesStalled),

	diagnosis.NoLeader: {"critical", "cluster", func(x *installation) {
		x.report.Nodes[0].Leader = false
	}},
	diagnosis.NodeDown: {"warning", "cluster", func(x *installation) {
		x.report.Nodes[1] = &fsmpb.NodeReport{Id: "n2", Reason: "no response"}
	}},
	diagnosis.NodeNotReady: {"warning", "cluster", func(x *installation) {
		x.report.Nodes[1] = &fsmpb.NodeReport{Id: "n2", Reachable: true, Reason: "catching up"}
	}},
	diagnosis.TwoVoters: {"note", "cluster", func(x *installation) {
		x.report.Nodes = append(x.report.Nodes, &fsmpb.NodeReport{Id: "n3", Healthy: true, SupportedLevel: fsm.SupportedLevel})
		x.report.Nodes[0].Voter = true
		x.get(problemsPath).lists()
		x.report.Nodes[1].Voter = true
		x.report.Nodes[2].Voter = true
		x.get(problemsPath).lists()
		x.report.Nodes[2].Voter = false
	}},
	diagnosis.QuorumInOneLocation: {"note", "cluster", func(x *installation) {
		x.report.Nodes[0].Voter = true
		x.report.Nodes[0].Region = "eu"
		x.report.Nodes[1].Region = "eu"
		x.get(problemsPath).lists()
		x.report.Nodes[1].Region = "us"
	}},
	diagnosis.NodesWithoutRegion: {"note", "cluster", func(x *installation) {
		x.report.Nodes[0].Region = "eu"
		x.report.Nodes[1].Reachable = true
	}},
	diagnosis.NotChecked: {"note", "cluster", func(x *installation) {
		x.report.Nodes[1].Healthy = false
		x.nodes["n2"] = diagnosis.Node{Restarting: true}
	}},
	diagnosis.CertificateExpires: nodeFinding("warning", diagnosis.CertificateExpires),
	diagnosis.UpgradeUnfinished: {"warning", "cluster", func(x *installation) {
		x.report.Nodes[1].Build = "v1.0.0"
	}},
	diagnosis.ReadOnlyForLong: {"warning", "cluster read-only off", func(x *installation) {
		x.put(readOnlyPath, `{"read_only":true}`).is(200)
		time.Sleep(2 * time.Hour)
	}},
	diagnosis.BackupFailed: {"warning", "cluster", func(x *installation) {
		x.report.Backup = &fsmpb.BackupReport{State: fsmpb.BackupReport_OK, Reason: "cannot delete old backups"}
	}},
	diagnosis.BackupCleanupSkipped: {"note", "cluster", func(x *installation) {
		x.report.Backup = &fsmpb.BackupReport{State: fsmpb.BackupReport_OK, Skipped: "cannot list incomplete uploads"}
	}},
	diagnosis.BackupSettingsDiffer: {"note", "cluster", func(x *installation) {
		x.setBackups(new("/backups"), new(""))
	}},
	diagnosis.BackupsStopped: {"warning", "cluster", func(x *installation) {
		x.setBackups(new(""), new("/backups"))
	}},
	diagnosis.BackupTooOld: {"warning", "cluster", func(x *installation) {
		x.report.Backup = &fsmpb.BackupReport{State: fsmpb.BackupReport_OVERDUE, Reason: "overdue"}
	}},
	diagnosis.CheckFailed: {"warning", "cluster", func(x *installation) {
		x.enrol("a")
		x.node.set(func(n *node) {
			n.gather = func(*fsmpb.Query) ([]*fsmpb.Answer, map[string]error) {
				return nil, map[string]error{"n2": errNoLeader}
			}
		})
	}},
	diagnosis.ArchiveDown: {"warning", "archive status", func(x *installation) {
		x.report.Archive = &fsmpb.ArchiveReport{Reason: "connection refused"}
	}},
	diagnosis.ArchiveGap: {"critical", "archive status", func(x *installation) {
		x.archive.inventory.LastGapAt = new(time.Now())
	}},
	diagnosis.ArchiveIndexesMissing: {"note", "archive status", func(x *installation) {
		x.archive.inventory.MissingIndexes = []string{"idx_history_kind"}
	}},
	diagnosis.RevocationsReplayed: {"note", "audit --by archive", func(x *installation) {
		x.archive.inventory.ReplayedRevocations = 2
	}},
	diagnosis.ArchiveLag: {"warning", "archive status", func(x *installation) {
		x.change(web)
		x.archive.status.State = wire.ArchiveLagging
		time.Sleep(10 * time.Minute)
	}},
	diagnosis.DefaultPartitionHasRows: {"warning", "archive status", func(x *installation) {
		x.archive.inventory.Tables[0].DefaultRows = 1
	}},
	diagnosis.EventsSetAside: {"warning", "archive status", func(x *installation) {
		x.archive.inventory.Quarantined = 1
	}},
	diagnosis.OutboxNearBound: {"warning", "archive status", func(x *installation) {
		x.change(web)
		x.limitOutbox(x.ledger.state().OutboxBytes())
	}},
	diagnosis.PartitionsOverdue: {"warning", "archive status", func(x *installation) {
		x.report.Archive = &fsmpb.ArchiveReport{MonthsAhead: 3}
	}},
	diagnosis.CertificateFailing: {"warning", "certificates get app.example.com", func(x *installation) {
		x.patchSite("?create=true", secureSite).is(200)
		x.failOrder("app.example.com")
	}},
	diagnosis.CertificatesNotRenewed: {"warning", "certificates expiries", func(x *installation) {
		x.patchSite("?create=true", secureSite).is(200)
		x.putExpiring("app.example.com")
	}},
	diagnosis.CertificatesUnused: {"note", "certificates expiries", func(x *installation) {
		x.putExpiring("old.example.com")
	}},
	diagnosis.SourceFailing: {"warning", "sources get inventory", func(x *installation) {
		x.reportSource(&fsmpb.SourceStatus{State: fsmpb.SourceStatus_FAILING, Detail: "connection refused"})
	}},
	diagnosis.SourceHeld: {"warning", "sources get inventory", func(x *installation) {
		x.reportSource(&fsmpb.SourceStatus{State: fsmpb.SourceStatus_HELD, Detail: "the registry is empty"})
	}},
	diagnosis.SourceServiceEmpty: {"warning", "sources get inventory", func(x *installation) {
		empty := []*fsmpb.SourceServiceStatus{{Name: "web", State: fsmpb.SourceServiceStatus_EMPTY}}
		x.reportSource(&fsmpb.SourceStatus{State: fsmpb.SourceStatus_FOLLOWING, Services: empty})
	}},
	diagnosis.AgentsDown: {"warning", "agents get a", func(x *installation) {
		x.enrol("a")
		time.Sleep(time.Hour)
	}},
	diagnosis.EnvoyCrashed: {"warning", "agents get a", func(x *installation) {
		x.enrol("a")
		x.reportAgent("2.0.0", &fsmpb.UpgradeReport{CrashedAt: time.Now().UnixNano()})
	}},
	diagnosis.EnvoyUnresponsive: {"warning", "proxies get hung", func(x *installation) {
		x.enrol("hung")
		report(x.t, x.ledger, 1, &fsmpb.ProxyReport{Tenant: "default", Id: "hung", Stream: 1, Report: &fsmpb.ProxyReport_Connected_{
			Connected: &fsmpb.ProxyReport_Connected{Fleet: "edge", Enrolment: "of hung"},
		}})
		x.reportUpgrades(map[string]*fsmpb.UpgradeReport{"hung": nil})
	}},
	diagnosis.UpgradeStopped: {"warning", "upgrades status", func(x *installation) {
		x.connectProxy()
		x.enrol("a")
		x.reportUpgrades(map[string]*fsmpb.UpgradeReport{"a": {Orders: true, InstalledVersion: "1.40.2"}})
		x.post(upgradePath, `{"to":"1.40.2"}`).is(200)
		time.Sleep(24 * time.Hour)
	}},
	diagnosis.NoProxies: {"note", "sites --fleet edge", func(x *installation) {
		x.change(web, rawSites("shop"))
	}},
	diagnosis.PreferenceIneffective: {"note", "sites app.example.com --fleet edge", func(x *installation) {
		x.exposeWeb(endpointsIn("/"))
		x.patchSite("", `{"prefer":"zone"}`).is(200)
	}},
	diagnosis.ZoneOverloaded: {"note", "sites app.example.com --fleet edge", func(x *installation) {
		x.exposeWeb(endpointsIn("eu/1", "eu/2", "eu/2"), "eu/1")
		x.patchSite("", `{"prefer":"zone"}`).is(200)
	}},
	diagnosis.StandbyUnchecked: {"note", "sites app.example.com --fleet edge", func(x *installation) {
		x.exposeWeb(endpointsIn("eu/1", "us/1/1"))
	}},
	diagnosis.ProxiesLagging: {"warning", "proxies get p", func(x *installation) {
		x.connectProxy()
		x.reportOverdue(fsmpb.ProxySync_PENDING, "p")
	}},
	diagnosis.ProxiesLost: {"critical", "proxies list --fleet edge", func(x *installation) {
		x.connectProxy()
		report(x.t, x.ledger, 2, &fsmpb.ProxyReport{Tenant: "default", Id: "p", Stream: 1, Report: &fsmpb.ProxyReport_Disconnected_{
			Disconnected: &fsmpb.ProxyReport_Disconnected{},
		}})
		time.Sleep(time.Minute)
	}},
	diagnosis.ProxiesMisconfigured: {"warning", "proxies get p", func(x *installation) {
		connect(x.t, x.ledger, "default", "unknown", "p", "10.0.0.1:1", 1)
	}},
	diagnosis.ProxiesRefused: {"critical", "bootstrap p --fleet edge", func(x *installation) {
		x.refuseProxy("n2", "p")
	}},
	diagnosis.ProxiesReject: {"critical", "proxies get p", func(x *installation) {
		x.change(web)
		x.connectProxy()
		report(x.t, x.ledger, 2, &fsmpb.ProxyReport{Tenant: "default", Id: "p", Stream: 1, Report: &fsmpb.ProxyReport_Rejected_{
			Rejected: &fsmpb.ProxyReport_Rejected{TypeUrl: fsm.TypeCluster, Version: "1-ab", Revision: 1, Detail: "invalid"},
		}})
	}},
	diagnosis.StateNearBound: {"warning", "proxies list", func(x *installation) {
		x.exhaustProxyQuota()
	}},
	diagnosis.GRPCTargetFailing: {"critical", "resources get --fleet edge --type listener greeter", func(x *installation) {
		x.change(listenerWithoutHosts)
		x.connectGRPC("app", "10.0.0.1:1", 1)
	}},
	diagnosis.ProtectionRemoved: {"warning", "rollout list --fleet edge", func(x *installation) {
		x.removeProtection()
	}},
	diagnosis.ProxiesRestarting: {"warning", "proxies get p", func(x *installation) {
		x.connectProxy()
		x.deliverClusters(2)
		x.giveRole(fsmpb.Experiment_Subject_HELD, 2, 2, "p")
	}},
	diagnosis.RolledBack: {"note", "rollout list --fleet edge", func(x *installation) {
		x.connectProxy()
		x.deliverClusters(2)
		x.rollBackAfterRestarts()
	}},
	diagnosis.RolloutStarved: {"note", "create fleet edge --changes independent", func(x *installation) {
		x.starve()
	}},
	diagnosis.RolloutStopped: {"warning", "rollout status", func(x *installation) {
		x.change(web)
		x.connectProxy()
		x.post(fleetPath+"/rollout/pause", "").is(200)
	}},
	diagnosis.FeatureNotEnabled: {"note", "retranslate --fleet edge --enable", func(x *installation) {
		x.storeOlderFleet(withDocuments("", gatewayWith(plainListener), httpRoute("shop", toWeb)))
	}},
	diagnosis.SiteFailing: {"critical", "sites shop.test --fleet edge", func(x *installation) {
		x.putWebEndpoint()
		x.change(web, rawSites("shop"))
		x.connectProxy()
		f, _ := x.ledger.state().Fleet("default", "edge")
		x.server.ExchangeJudgements(&trafficpb.Query{Tenant: "default", Judgements: []*trafficpb.Judgement{{
			Fleet: "edge", CreatedIndex: f.GetCreatedIndex(),
			Outages: []*trafficpb.Outage{{Site: "shop.test", Cause: "the backend refused the connection"}},
		}}})
	}},
	diagnosis.BackendUnreachable: siteNote("sites probe shop.test", sitelist.BackendUnreachable),
	diagnosis.SiteDegraded:       siteNote("sites shop.test", sitelist.SiteDegraded),
	diagnosis.SiteSlow:           siteNote("sites probe shop.test", sitelist.SiteSlow),
	diagnosis.TrafficErrors:      siteNote("sites shop.test", sitelist.SiteErrors),
	diagnosis.StreamRouteFailing: {"critical", "explain", func(x *installation) {
		x.change(web, postgresListener)
		x.connectProxy()
	}},
}

// siteNote returns the case of a note in the leader's judgement.
func siteNote(next string, kind sitelist.ProblemKind) problemCase {
	return problemCase{"note", next, func(x *installation) {
		x.connectProxy()
		f, _ := x.ledger.state().Fleet("default", "edge")
		x.server.ExchangeJudgements(&trafficpb.Query{Tenant: "default", Judgements: []*trafficpb.Judgement{{
			Fleet: "edge", CreatedIndex: f.GetCreatedIndex(),
			Notes: []*trafficpb.Note{{Site: "shop.test", Kind: uint32(kind), Cause: "the cause"}},
		}}})
	}}
}

// nodeFinding returns the case of a code that a node reports about itself.
func nodeFinding(severity string, code diagnosis.Code) problemCase {
	return problemCase{severity, "cluster", func(x *installation) {
		x.nodes["n2"] = diagnosis.Node{Findings: []diagnosis.Finding{{Code: code, Cause: "the cause"}}}
	}}
}

func TestProblemCodes(t *testing.T) {
	t.Parallel()
	for _, code := range diagnosis.Codes() {
		t.Run(string(code), func(t *testing.T) {
			c, found := problemCases[code]
			if !found {
				t.Fatal("add a row to problemCases")
			}
			synctest.Test(t, func(t *testing.T) {
				x := newInstallation(t)
				x.get(problemsPath).lists()
				c.raise(x)
				status := decoded[wire.Status](x.get(problemsPath), 200)
				entries := slices.Concat(status.Problems, status.Notes)
				i := slices.IndexFunc(entries, func(p wire.StatusProblem) bool { return p.Code == string(code) })
				if i < 0 {
					t.Fatalf("it is not listed: %+v", status)
				}
				if p := entries[i]; p.Severity != c.severity || p.Cause == "" || !strings.HasPrefix(p.Next, "ecpctl "+c.next) {
					t.Errorf("got %+v, want a %s with the command %q", p, c.severity, c.next)
				}
				if rest := x.get(problemsPath + "?ignore=" + string(code)).is(200).raw; strings.Contains(string(rest), string(code)) {
					t.Errorf("it is not ignored: %s", rest)
				}
			})
		})
	}
}

// installation is a healthy cluster with an archive and the empty fleet edge.
type installation struct {
	*rig
	diagnosed

	archive *reports
}

func newInstallation(t *testing.T) *installation {
	x := &installation{}
	l := newLedger()
	x.archive = &reports{inventory: stored(), status: wire.ArchiveStatus{State: wire.ArchiveOK}}
	x.rig = newRigOn(t, newNode(l), withoutNetwork, withEnvoy, withSealer, withDirectory, withEnrolment, x.install,
		func(_ *rig, _ *api.Config, d *api.Deps) { d.Archive = x.archive }).withFleet()
	x.limitOutbox(1 << 30)
	l.apply(&fsmpb.Command{Op: &fsmpb.Command_AckArchived{AckArchived: &fsmpb.AckArchived{
		Epoch: l.state().Identity().GetEpoch(), ThroughSeq: l.state().Seq(),
	}}})
	return x
}

func (x *installation) limitOutbox(size uint64) {
	x.ledger.apply(&fsmpb.Command{Op: &fsmpb.Command_ConfigureArchive{ConfigureArchive: &fsmpb.ConfigureArchive{
		Settings: &fsmpb.ArchiveSettings{Enabled: true, MaxOutboxBytes: size},
	}}})
}

func (x *installation) connectProxy() {
	connect(x.t, x.ledger, "default", "edge", "p", "10.0.0.1:1", 1)
}

func (x *installation) enrol(id string) {
	x.join(decoded[wire.JoinTokenCreated](x.put(joinTokenPath+"k", ""), 201).Token, id)
}

func (x *installation) putExpiring(host string) {
	if r := x.put(secretsPath+"/"+host, tlsSecret(issued(x.t, host, "ca", 20*time.Minute, host))); r.status != 200 {
		r.is(201)
	}
}

func (x *installation) failOrder(name string) {
	row, _ := x.ledger.state().Certificate("default", name)
	x.ledger.apply(&fsmpb.Command{By: fsm.ByCertificates, Op: &fsmpb.Command_RecordCertificate{RecordCertificate: &fsmpb.RecordCertificate{
		Tenant: "default", Name: name, Index: row.GetIndex(), Progress: &fsmpb.CertificateProgress{Detail: "the CA refuses", Failures: 1},
	}}})
}

func (x *installation) reportSource(status *fsmpb.SourceStatus) {
	x.put(sourcesPath+"/inventory", inventory).is(201)
	row, _ := x.ledger.state().Source("default", "inventory")
	x.ledger.apply(&fsmpb.Command{By: fsm.BySources, Op: &fsmpb.Command_ReportSource{ReportSource: &fsmpb.ReportSource{
		Tenant: "default", Name: "inventory", Touched: row.GetTouched(), Status: status,
	}}})
}

// refuseProxy makes a node report that it refuses a proxy of the fleet edge.
func (c *diagnosed) refuseProxy(node, id string) {
	proxy := diagnosis.Subject{Tenant: "default", Fleet: "edge", Name: id}
	c.nodes[node] = diagnosis.Node{Findings: []diagnosis.Finding{{Code: diagnosis.ProxiesRefused, Cause: "it expired", Proxy: proxy}}}
}
