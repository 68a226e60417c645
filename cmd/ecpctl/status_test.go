package main

import (
	"net/http"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
)

func TestStatusCommand(t *testing.T) {
	t.Parallel()
	s := newCanned(t)
	s.on("GET /cluster", http.StatusOK, wire.Cluster{Leader: "cp-0"})
	ecpctl(t, s.url, "", "status").exits(cli.ExitFailed) // the request fails
	ecpctl(t, s.url, "", "cluster").exits(cli.ExitDone)

	status := wire.Status{
		Notes:   []wire.StatusProblem{{Code: "FeatureNotEnabled", Severity: wire.SeverityNote, Subject: "edge"}},
		Checked: wire.StatusChecked{Nodes: 3, Proxies: 2, Sites: 1},
	}
	s.on("GET /status", http.StatusOK, status)
	ecpctl(t, s.url, "", "status").exits(cli.ExitDone).prints("FeatureNotEnabled", "no problems; checked 3 nodes, 2 proxies and 1 site; 1 note")

	status.Problems = []wire.StatusProblem{{
		Code: "UpgradeUnfinished", Severity: wire.SeverityWarning, Subject: "cluster", Cause: "why", Next: "ecpctl cluster finalize",
	}}
	s.on("POST /status", http.StatusOK, status)
	ecpctl(t, s.url, "", "status", "--probe").exits(cli.ExitProblems).prints("1 problem;")
	s.on("GET /status", http.StatusOK, status)
	ecpctl(t, s.url, "", "status", "-o", "json").exits(cli.ExitProblems).prints(`"code": "UpgradeUnfinished"`)
	ecpctl(t, s.url, "", "cluster").exits(cli.ExitDone).
		prints("warning   UpgradeUnfinished  cluster  why\n          next: ecpctl cluster finalize\n")

	ecpctl(t, s.url, "", "status", "--ignore", "shop.example.com").exits(cli.ExitUsage)
	ecpctl(t, s.url, "", "status", "--probe", "--watch").exits(cli.ExitUsage)
}

func TestStatusWarnsOfUnknownCodes(t *testing.T) {
	t.Parallel()
	s := newCanned(t)
	s.on("GET /status", http.StatusOK, wire.Status{UnknownCodes: []string{"SiteDown"}})
	for _, format := range []string{"table", "json"} {
		ecpctl(t, s.url, "", "status", "--ignore", "SiteDown", "-o", format).exits(cli.ExitDone).complains(`unknown code "SiteDown"`)
	}
}

func TestNextCommandsShowTheCause(t *testing.T) {
	t.Parallel()
	s := newCanned(t)
	s.on("GET /cluster", http.StatusOK, wire.Cluster{Nodes: []wire.Node{{ID: "cp-0", Healthy: true, Problem: "the disk is full"}}})
	ecpctl(t, s.url, "", "cluster").exits(cli.ExitDone).prints(" healthy", "problem: cp-0: the disk is full")
	s.on("GET /cluster/archive", http.StatusOK, wire.Archive{Database: &wire.ArchiveDatabase{MissingIndexes: []string{"idx_a"}}})
	ecpctl(t, s.url, "", "archive", "status").exits(cli.ExitDone).prints("idx_a", "migrate --indexes")
}
