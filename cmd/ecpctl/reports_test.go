package main

import (
	"encoding/json"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
)

func TestReports(t *testing.T) {
	t.Parallel()
	s, _ := startAPI(t, "")
	ecpctl(t, s, "", "create", "fleet", "edge").exits(cli.ExitDone)
	for name, want := range map[string]string{
		"changes":      `alice  edge   revision_created  2 changes, revision 7, "why"`,
		"convergence":  "3/5     0         2         0        12ms  250ms  1.25s  p1 (1.25s)  why",
		"rejections":   "9      4        edge   listener  3-7",
		"proxies":      "envoy/1.40.0  12.2       1.0",
		"metrics":      "2026-11-01T00:00:00Z  edge   -      class=5  12       72     90     1.50",
		"availability": "2026-11  0001-01-01T00:00:00Z  edge   99.950 %      1999.0     1.0",
	} {
		t.Run(name, func(t *testing.T) {
			report := []string{"reports", name}
			if name == "metrics" {
				ecpctl(t, s, "", report...).exits(cli.ExitUsage)
				report = append(report, "cluster.upstream_rq_xx", "--labels", "class=5", "--group", "fleet", "--interval", "minute", "--proxy", "p1")
			}
			ecpctl(t, s, "", append(report, "--limit", "0")...).exits(cli.ExitDone).prints(want)
			ecpctl(t, s, "", append(report, "--limit", "1")...).exits(cli.ExitDone).prints(want).complains("there are more rows")
			r := ecpctl(t, s, "", append(report, "--limit", "2", "-o", "json")...).exits(cli.ExitDone)
			if got := decode[wire.Report[json.RawMessage]](r); len(got.Items) != 2 || got.Next != "" {
				t.Errorf("printed %s", r.out)
			}
			ecpctl(t, s, "", append(report, "--since", "soon")...).exits(cli.ExitUsage).complains("--since must be a time")
		})
	}
}

func TestAvailabilityByDay(t *testing.T) {
	t.Parallel()
	s := newCanned(t)
	s.onFunc("GET /tenants/default/reports/availability", func(w http.ResponseWriter, r *http.Request, _ []byte) {
		from := time.Date(2026, 11, 5, 0, 0, 0, 0, time.UTC)
		row := wire.ReportedAvailability{From: from, To: from.AddDate(0, 0, 1), Fleet: "by-" + r.URL.Query().Get("interval")}
		reply(w, 200, wire.Report[wire.ReportedAvailability]{Items: []wire.ReportedAvailability{row}})
	})
	ecpctl(t, s.url, "", "reports", "availability", "--interval", "day").exits(cli.ExitDone).
		prints("DAY ", "2026-11-05  2026-11-06T00:00:00Z  by-day")
	ecpctl(t, s.url, "", "reports", "availability").exits(cli.ExitDone).
		prints("MONTH ", "2026-11  2026-11-06T00:00:00Z  by- ")
}

// Each restore is shown once and in its place, although every subject's pages list it.
func TestReportedRestores(t *testing.T) {
	t.Parallel()
	type report = wire.Report[wire.ReportedChange]
	restores := []wire.ReportedRestore{{Seq: 9, By: "user9"}, {Seq: 5, By: "user5"}, {Seq: 1, By: "user1"}}
	s := newCanned(t)
	s.onFunc("GET /tenants/default/reports/changes", func(w http.ResponseWriter, r *http.Request, _ []byte) {
		switch q := r.URL.Query(); {
		case q.Get("by") != "bob":
			reply(w, 200, report{Restores: restores})
		case q.Get("cursor") == "":
			reply(w, 200, report{Items: []wire.ReportedChange{{Seq: 7, By: "user7"}}, Restores: restores[:1], Next: "more"})
		default:
			reply(w, 200, report{Items: []wire.ReportedChange{{Seq: 3, By: "user3"}}, Restores: restores[1:]})
		}
	})
	for limit, want := range map[string]string{"0": "user9 user7 user5 user3 user1", "1": "user9 user7"} {
		r := ecpctl(t, s.url, "", "reports", "changes", "--by", "bob", "--limit", limit).exits(cli.ExitDone)
		r.prints("state_restored  restored a backup")
		if got := regexp.MustCompile(`user\d`).FindAllString(r.out, -1); strings.Join(got, " ") != want {
			t.Errorf("--limit %s shows %v, want %s", limit, got, want)
		}
	}
	r := ecpctl(t, s.url, "", "reports", "changes", "--by", "bob", "-o", "json").exits(cli.ExitDone)
	if got := decode[report](r); len(got.Items) != 2 || len(got.Restores) != 3 {
		t.Errorf("printed %s", r.out)
	}
}

func TestReportedChangesNameTheirSubjects(t *testing.T) {
	t.Parallel()
	s := newCanned(t)
	s.on("GET /tenants/default/reports/changes", 200, wire.Report[wire.ReportedChange]{Items: []wire.ReportedChange{
		{Kind: "source_changed", Data: []byte(`{"name": "inventory", "state": "following"}`)},
		{Kind: "secret_put", Data: []byte(`{"name": "edge-tls"}`)},
		{Kind: "upgrade_moved", Data: []byte(`{"version": "1.40.2", "wave": 2}`)},
		{Kind: "revision_created", Changes: 2, Data: []byte(`{}`)},
	}})
	want := []string{"following, source inventory", "secret edge-tls", "Envoy 1.40.2, wave 2"}
	ecpctl(t, s.url, "", "reports", "changes").exits(cli.ExitDone).prints(want...).prints("2 changes\n")
	ecpctl(t, s.url, "", "reports", "changes", "-o", "csv").exits(cli.ExitDone).prints(want...)
}
