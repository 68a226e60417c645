package main

import (
	"context"
	"encoding/csv"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
)

// records parses standard output as CSV, which must have a header and rows of the same length.
func (r *result) records() [][]string {
	r.t.Helper()
	records, err := csv.NewReader(strings.NewReader(r.out)).ReadAll()
	if err != nil || !strings.HasSuffix(r.out, "\r\n") {
		r.t.Fatalf("output is not CSV: %v\n%s", err, r.out)
	}
	return records
}

// hasColumn fails the test unless a column of the CSV output has exactly these cells.
func (r *result) hasColumn(name string, want ...string) *result {
	r.t.Helper()
	records := r.records()
	i := slices.Index(records[0], name)
	if i < 0 {
		r.t.Fatalf("output has no column %s:\n%s", name, r.out)
	}
	var got []string
	for _, record := range records[1:] {
		got = append(got, record[i])
	}
	if !slices.Equal(got, want) {
		r.t.Errorf("column %s has %q, want %q", name, got, want)
	}
	return r
}

// runCSV runs a command line with -o csv.
func runCSV(t *testing.T, server, line string) *result {
	t.Helper()
	return ecpctl(t, server, "", strings.Fields(line+" -o csv")...)
}

// commandLine returns the words that select a command.
func commandLine(cmd *cobra.Command) string {
	return strings.TrimSpace(strings.TrimPrefix(cmd.CommandPath(), "ecpctl"))
}

// isListOrReport recognises such a command by its name, place or description.
func isListOrReport(cmd *cobra.Command) bool {
	if !cmd.HasParent() || cmd.Annotations[cli.IsGroup] != "" {
		return false
	}
	isNamedList := cli.Verb(cmd.Parent(), "list") == cmd
	isDescribedAsList := strings.HasPrefix(cmd.Short, "List ")
	hasListFlags := cmd.Flag("limit") != nil || cmd.Flag("follow") != nil
	hasListParent := slices.Contains([]string{"get", "reports"}, cmd.Parent().Name())
	return isNamedList || isDescribedAsList || hasListFlags || hasListParent
}

// Columns are checked against the type of the rows, so an empty list also reveals a misspelt one.
func TestEveryListAndReportHasCSV(t *testing.T) {
	t.Parallel()
	x := newExposeTest(t)
	ecpctl(t, x.server, quickstart(t), "apply", "-f", "-", "--fleet", "edge").exits(cli.ExitDone)
	x.run("expose shop.test 10.0.0.5:8080 --no-tls --fleet edge").exits(cli.ExitDone)
	x.run("endpoints put shop 10.0.0.5:8080").exits(cli.ExitDone)
	arguments := map[string]string{
		"endpoints history": "shop",
		"reports metrics":   "cluster.upstream_rq_xx",
		"secrets history":   "key",
	}
	secrets := newCanned(t)
	secrets.on("GET /tenants/default/secrets/key/history", http.StatusOK, cli.AsList([]wire.PastSecret{{N: 1}}))
	everyCommand(newRoot(), func(cmd *cobra.Command) {
		line := commandLine(cmd)
		columns := strings.Fields(cmd.Annotations[cli.CSVColumns])
		switch {
		case len(columns) == 0 && isListOrReport(cmd):
			t.Errorf("ecpctl %s has no CSV output; declare its columns with Env.WithCSV", line)
			return
		case len(columns) == 0 || cmd.Name() == "get":
			return
		}
		server := x.server
		if line == "secrets history" {
			server = secrets.url
		}
		r := runCSV(t, server, line+" "+arguments[line])
		if r.code != cli.ExitDone && r.code != cli.ExitProblems {
			t.Errorf("ecpctl %s has exit code %d: %s", line, r.code, r.stderr)
		} else if header := r.records()[0]; !slices.Equal(header, columns) {
			t.Errorf("ecpctl %s has the header %q, want %q", line, header, columns)
		}
	})
	for _, line := range []string{"fleets get edge", "fleets edge", "get fleet edge"} {
		runCSV(t, x.server, line).exits(cli.ExitDone).hasColumn("name", "edge")
	}
	runCSV(t, x.server, "endpoints get shop").exits(cli.ExitDone).hasColumn("endpoints", "1")
	runCSV(t, x.server, "documents get HTTPRoute/default/shop.test").exits(cli.ExitDone).hasColumn("kind", "HTTPRoute")
	runCSV(t, x.server, "sites get shop.test").exits(cli.ExitDone).hasColumn("backends.endpoints", "10.0.0.5:8080")
}

func TestOtherCommandsRefuseCSVBeforeAnyRequest(t *testing.T) {
	t.Parallel()
	s := newCanned(t)
	everyCommand(newRoot(), func(cmd *cobra.Command) {
		if cmd.Annotations[cli.CSVColumns] != "" {
			return
		}
		if cmd.Annotations[cli.IsGroup] != "" {
			runCSV(t, s.url, commandLine(cmd)).exits(cli.ExitUsage).complains("requires a subcommand")
			return
		}
		var args []string
		if len(cmd.ValidArgs) > 0 {
			args = cmd.ValidArgs[:1]
		}
		for len(args) < 5 && cmd.ValidateArgs(args) != nil {
			args = append(args, "x")
		}
		// Without "--", a verb could first be looked up as the name of an object.
		line := commandLine(cmd) + " -o csv -- " + strings.Join(args, " ")
		if cmd.ValidateArgs(args) != nil { // it needs a file instead
			line = commandLine(cmd) + " -o csv -f -"
		}
		r := ecpctl(t, s.url, "", strings.Fields(line)...)
		if r.code != cli.ExitUsage || r.out != "" || !strings.Contains(r.stderr, "only for lists and reports") {
			t.Errorf("ecpctl %s has exit code %d: %s%s", line, r.code, r.out, r.stderr)
		}
	})
	for _, line := range []string{"top --watch", "status -w", "sites list -w", "issuers get home --root"} {
		runCSV(t, s.url, line).exits(cli.ExitUsage).complains("cannot be combined with -o csv")
	}
	if len(s.asked) > 0 {
		t.Errorf("the server got %q", s.asked)
	}
}

func TestProxiesAsCSV(t *testing.T) {
	t.Parallel()
	at := time.Date(2026, 11, 1, 13, 0, 0, 5e8, time.FixedZone("CET", 3600))
	s := newCanned(t)
	s.onFunc("GET /tenants/default/proxies", func(w http.ResponseWriter, r *http.Request, _ []byte) {
		if r.URL.Query().Get("cursor") != "" {
			reply(w, http.StatusOK, cli.AsList([]wire.Proxy{{ID: "a,\"b\"\x1b[2J"}}))
			return
		}
		first := wire.Proxy{
			ID: "=1+1", Revision: 12345, ChangedAt: at, Locality: &wire.Locality{Zone: "eu-1a"},
			Labels: map[string]string{"rack": "r7", "os": "linux"},
		}
		missing := []wire.MissingNode{{Node: "n2", Reason: "timeout"}}
		reply(w, http.StatusOK, map[string]any{"items": []wire.Proxy{first}, "next": "more", "missing": missing})
	})
	runCSV(t, s.url, "proxies list").exits(cli.ExitDone).complains("node n2").
		hasColumn("id", "'=1+1", "a,\"b\"\uFFFD[2J").
		hasColumn("revision", "12345", "0").
		hasColumn("changed_at", "2026-11-01T12:00:00.5Z", "").
		hasColumn("locality.zone", "eu-1a", "").
		hasColumn("labels", "os=linux,rack=r7", "")
}

func TestReportsAsCSV(t *testing.T) {
	t.Parallel()
	s := newCanned(t)
	s.on("GET /tenants/default/reports/changes", http.StatusOK, wire.Report[wire.ReportedChange]{
		Items:    []wire.ReportedChange{{Seq: 7, Kind: "fleet_put"}, {Seq: 3, Kind: "secret_put"}},
		Restores: []wire.ReportedRestore{{Seq: 5}, {Seq: 1}},
	})
	runCSV(t, s.url, "reports changes").exits(cli.ExitDone).
		hasColumn("kind", "fleet_put", "state_restored", "secret_put", "state_restored")

	s.on("GET /tenants/default/reports/convergence", http.StatusOK, wire.Report[wire.ReportedConvergence]{
		Items: []wire.ReportedConvergence{
			{Expected: 2, Synced: 2, Converged: true, P50MS: 1250, MaxMS: 61000},
			{Expected: 2, Synced: 1, P50MS: 12, MaxMS: 12},
			{Converged: true},
		},
		Next: "more",
	})
	runCSV(t, s.url, "reports convergence --limit 3").exits(cli.ExitDone).complains("there are more rows").
		hasColumn("p50_ms", "1250", "12", "").
		hasColumn("max_ms", "61000", "", "")
}

func TestCSVWarnsOfIncompleteResults(t *testing.T) {
	t.Parallel()
	missing := []wire.MissingNode{{Node: "n2", Reason: "timeout"}}
	s := newCanned(t)
	s.on("GET /tenants/default/sites", http.StatusOK, wire.Sites{
		Items: []wire.Site{{Host: "a.test"}}, Total: 3, Truncated: []string{"big"}, Missing: missing,
	})
	runCSV(t, s.url, "sites --limit 1").exits(cli.ExitDone).
		complains("node n2", "fleet big", "2 more sites").
		hasColumn("host", "a.test")

	s.on("GET /tenants/default/fleets/edge/traffic", http.StatusOK, wire.FleetTraffic{
		Clusters: []wire.ClusterTraffic{{Name: "web"}}, Listeners: []wire.ListenerTraffic{{Name: "http"}},
		MoreClusters: 4, Missing: missing,
	})
	runCSV(t, s.url, "top --fleet edge").exits(cli.ExitDone).
		complains("node n2", "4 more").
		hasColumn("kind", "cluster", "listener").
		hasColumn("name", "web", "http")

	s.on("GET /status", http.StatusOK, wire.Status{
		Problems: []wire.StatusProblem{{Code: "NodeDown"}}, Notes: []wire.StatusProblem{{Code: "BackupsOff"}}, Omitted: 2,
	})
	runCSV(t, s.url, "status").exits(cli.ExitProblems).complains("2 more").hasColumn("code", "NodeDown", "BackupsOff")

	s.on("GET /tenants/default/fleets/edge/revisions", http.StatusOK, cli.AsList([]wire.Revision{{Revision: 2}, {Revision: 1}}))
	runCSV(t, s.url, "revisions --fleet edge --limit 1").exits(cli.ExitDone).complains("--limit 0").hasColumn("revision", "2")
}

func TestFailedListPrintsNoCSV(t *testing.T) {
	t.Parallel()
	s := newCanned(t)
	for _, line := range []string{"proxies", "events", "events --follow", "logs --fleet edge --follow", "cluster", "status", "top"} {
		if r := runCSV(t, s.url, line).exits(cli.ExitFailed); r.out != "" {
			t.Errorf("ecpctl %s printed %q", line, r.out)
		}
	}
}

func TestFollowedLogAsCSV(t *testing.T) {
	t.Parallel()
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	s := newCanned(t)
	s.onFunc("GET /tenants/default/fleets/edge/requests", func(w http.ResponseWriter, r *http.Request, _ []byte) {
		switch r.URL.Query().Get("cursor") {
		case "":
			reply(w, http.StatusOK, wire.RequestLog{Cursor: "a", Items: []wire.LoggedRequest{{Path: "/2"}, {Path: "/1"}}})
		case "a":
			reply(w, http.StatusOK, wire.RequestLog{Cursor: "b", Items: []wire.LoggedRequest{{Path: "/3"}}})
		default:
			interrupt()
		}
	})
	var out, notes strings.Builder
	args := []string{"--server", s.url, "logs", "--fleet", "edge", "--follow", "-o", "csv"}
	code := run(ctx, args, strings.NewReader(""), &out, &notes)
	r := &result{t, code, out.String(), notes.String()}
	r.exits(cli.ExitDone).hasColumn("path", "/1", "/2", "/3")
}

func TestEventsAsCSV(t *testing.T) {
	t.Parallel()
	x := newExposeTest(t)
	x.run("create fleet edge").exits(cli.ExitDone)
	x.run("create fleet mesh").exits(cli.ExitDone)
	runCSV(t, x.server, "events").exits(cli.ExitDone).hasColumn("fleet", "edge", "mesh")
	runCSV(t, x.server, "events --kind proxy_rejected").exits(cli.ExitDone).hasColumn("fleet")
}
