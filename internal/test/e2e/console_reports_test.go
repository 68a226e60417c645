//go:build full

package e2e

import (
	"encoding/csv"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	cdpbrowser "github.com/chromedp/cdproto/browser"
	"github.com/chromedp/chromedp"
	"github.com/jackc/pgx/v5"

	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
	"github.com/org/envoy-control-plane/internal/test/local"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// pastDays gives the archive 70 days of sums. The fleet edge moves to a new build, and has an outage
// on the 10th of each month, while it is larger than usual. So the mean of its days is not its month's
// availability. The 20 tiny builds of mesh need a second page, and numbers with many zeros.
const pastDays = `
UPDATE archive_digests SET first_at = first_at - interval '71 days';
INSERT INTO fleet_days
SELECT cluster, epoch, 'default', day, fleet, build, 86400e6 * proxies * (1 - down), 86400e6 * proxies * down
FROM archive_digests, generate_series(1, 70) ago,
    LATERAL (SELECT (first_at AT TIME ZONE 'UTC')::date + 71 - ago AS day) d,
    LATERAL (SELECT extract(day FROM day) = 10 AS outage, least(1, greatest(0, (ago - 8) / 12.0)) AS old) o,
    LATERAL (
        SELECT 'edge', build, share * CASE WHEN outage THEN 1500 ELSE 1000 END, CASE WHEN outage THEN 0.05 ELSE 0.00004 * (ago % 7) END
        FROM (VALUES ('envoy/1.39.2', old), ('envoy/1.40.0', 1 - old)) b (build, share) WHERE share > 0
        UNION ALL SELECT 'mesh', 'envoy/1.38.1', 120, 0.0001
        UNION ALL SELECT 'mesh', 'test/' || n, 0.0000002, 0 FROM generate_series(1, 20) n
    ) f (fleet, build, proxies, down)`

// awaitReports waits until the reports have every event.
func (c *cluster) awaitReports() {
	c.t.Helper()
	c.awaitArchive()
	c.reported(c.database, "SELECT count(*) FROM archive_digests JOIN archive_cursor USING (cluster, epoch, seq)")
}

func reportSection(title string) string {
	return fmt.Sprintf("section[aria-label=%q]", title)
}

// download presses the download button of a report, and returns the content of the saved file.
func (b *browser) download(title string) string {
	b.t.Helper()
	dir := b.t.TempDir()
	_, err := chromedp.CallBrowser(b.ctx, cdpbrowser.SetDownloadBehavior, cdpbrowser.SetDownloadBehaviorParams{
		Behavior: cdpbrowser.SetDownloadBehaviorBehaviorAllow, DownloadPath: dir,
	})
	if err != nil {
		b.t.Fatal(err)
	}
	b.does("download "+title, fmt.Sprintf(`(() => {
		const button = document.querySelector(%q);
		button?.click();
		return button ? "" : "not in " + document.body.innerText;
	})()`, reportSection(title)+" > .row button:enabled"))
	var content []byte
	testkit.Until(b.t, "the file is saved", func() bool {
		// Chromium reserves the name with an empty file.
		files, _ := filepath.Glob(filepath.Join(dir, "*.csv"))
		if len(files) == 1 {
			content, _ = os.ReadFile(files[0])
		}
		return len(content) > 0
	})
	text, hasMark := strings.CutPrefix(string(content), "\uFEFF")
	if !hasMark {
		b.t.Errorf("the file of %s has no byte order mark, which Excel needs", title)
	}
	return text
}

// downloadBoth returns a report's file, and the CSV of the command that the page shows below it.
func downloadBoth(c *cluster, b *browser, title string) (file, printed string) {
	c.t.Helper()
	file = b.download(title)
	command, err := b.eval(fmt.Sprintf("document.querySelector(%q).innerText", reportSection(title)+" .command code"))
	if err != nil {
		c.t.Fatal(err)
	}
	return file, c.ecpctl(0, "", append(strings.Fields(command)[1:], "--limit", "0", "-o", "csv")...)
}

func wantSameCSV(c *cluster, b *browser, title, part string) {
	c.t.Helper()
	file, printed := downloadBoth(c, b, title)
	if file != printed || !strings.Contains(file, part) {
		c.t.Errorf("%s must have %q. The console saved\n%.2000q\nand ecpctl printed\n%.2000q", title, part, file, printed)
	}
}

// withoutLastColumn drops the sentence about a change, which ecpctl and the console word differently.
func withoutLastColumn(t *testing.T, text string) []string {
	t.Helper()
	records, err := csv.NewReader(strings.NewReader(text)).ReadAll()
	if err != nil {
		t.Fatal(err)
	}
	var lines []string
	for _, record := range records {
		lines = append(lines, strings.Join(record[:len(record)-1], ","))
	}
	return lines
}

// pointAtLastBar moves the mouse to the right end of a report's chart.
func (b *browser) pointAtLastBar(title string) {
	b.t.Helper()
	b.does("point at the last bar", fmt.Sprintf(`(() => {
		const plot = document.querySelector(%q);
		if (!plot) return "there is no chart";
		const {right, top} = plot.getBoundingClientRect();
		for (const type of ["mouseenter", "mousemove"]) {
			plot.dispatchEvent(new MouseEvent(type, {clientX: right - 3, clientY: top + 20, movementX: 1}));
		}
		return "";
	})()`, reportSection(title)+" .u-over"))
}

// makeReportedHistory makes some revisions, of which the proxy "=1+1" rejects the last one.
func makeReportedHistory(c *cluster) {
	t := c.t
	c.ecpctl(0, "", "create", "fleet", "mesh")
	c.ecpctl(0, fleetYAML(t, freePorts(t, 1)[0], startUpstream(t, "up")), "apply", "-f", "-", "--fleet", "edge")
	c.startEnvoy(bootstrap.Options{Proxy: "=1+1", Fleet: "edge"})
	c.proven("edge")
	for i, message := range []string{
		"add a backend", "-1", `@a; "+b", c`, "x\t=1\r+2\r\n3", "\u3000\u200b＝1", " a\x1b[2J\u202e", "raise the timeout",
	} {
		resource := fmt.Sprintf(`{"@type": type.googleapis.com/envoy.config.cluster.v3.Cluster, name: extra-%d}`, i)
		c.ecpctl(0, resource, "apply", "-f", "-", "--fleet", "edge", "--message="+message, "--wait=3m", "--no-probe")
	}
	// Envoy cannot bind the port of an upstream.
	busy := fleetYAML(t, startUpstream(t, "busy"), startUpstream(t, "other"))
	c.ecpctl(4, busy, "apply", "-f", "-", "--fleet", "edge", "-m", "move the listener", "--wait=3m", "--no-probe")
	c.reported(c.database, "SELECT count(*) FROM revision_convergence WHERE revision = 9 AND rejected = 1")
	c.awaitReports()

	conn, err := pgx.Connect(t.Context(), c.database)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close(t.Context())
	if _, err := conn.Exec(t.Context(), pastDays); err != nil {
		t.Fatal(err)
	}
}

func TestConsoleReports(t *testing.T) {
	t.Parallel()
	now := time.Now().UTC()
	thisMonth := time.Date(now.Year(), now.Month(), 1, 0, 0, 0, 0, time.UTC)
	lastMonth := thisMonth.AddDate(0, -1, 0)
	c := startCluster(t, 1, local.TestDatabase(t))
	c.awaitReports()
	b := openConsole(t, c.nodes[0].URL())
	b.press("Reports")
	b.sees("No proxies were recorded", "No revisions were recorded", "No rejections were recorded")
	b.accessible()
	b.picture("console-reports-empty")
	b.fitsPhone()

	makeReportedHistory(c)
	b.choose("90d")
	b.shows(reportSection("Availability")+" tbody", `^edge 99\.\d+ % .* mesh 99\.990 % `)
	b.sees("envoy/1.40.0", "other builds", "move the listener", "1 proxy rejected revision 9 (listener)", "cannot bind")
	b.accessible()
	b.picture("console-reports-all")
	b.fitsPhone()

	b.press("edge")
	b.sees("reports convergence --fleet edge", "reports rejections --fleet edge")
	b.sees("revisions reached all proxies, typically in")
	b.picture("console-reports")
	b.does("open the tables", `document.querySelectorAll("details").forEach((d) => { d.open = true; }), ""`)
	b.sees("reached 0 of 1 proxy, rejected by 1", "1 proxy in ")
	b.accessible()
	b.picture("console-reports-tables")
	b.fitsPhone()

	wantSameCSV(c, b, "Newest rejections", ",'=1+1,")
	// The summary of the rollback may arrive between the two reads.
	testkit.Eventually(t, "the console and ecpctl have the same revisions", func() error {
		file, printed := downloadBoth(c, b, "Time to converge")
		if file != printed || !strings.Contains(file, ",'=1+1,,'-1\r\n") {
			return fmt.Errorf("the console saved\n%q\nand ecpctl printed\n%q", file, printed)
		}
		file, printed = downloadBoth(c, b, "Newest changes")
		if saved := withoutLastColumn(t, file); len(saved) <= 11 || !slices.Equal(saved, withoutLastColumn(t, printed)) {
			return fmt.Errorf("the console saved\n%s\nand ecpctl printed\n%s", file, printed)
		}
		return nil
	})

	// One command and one choice give the same figure for last month, even if a month ends during the test.
	printed := c.ecpctl(0, "", "reports", "availability")
	row := regexp.MustCompile(lastMonth.Format("2006-01") + ` +\S+ +edge +(99\.\d+) %`).FindStringSubmatch(printed)
	if row == nil {
		t.Fatalf("ecpctl does not show last month:\n%s", printed)
	}
	b.does("set the clock", fmt.Sprintf(`Date.now = () => %d + Math.round(performance.now()), ""`, thisMonth.UnixMilli()))
	b.choose("last-month")
	b.shows(".figures", "^Whole period "+row[1]+` % below 99.9 % .* Days below 99.9 % 1 .* Worst day 95.000 % \w+ 10$`)
	b.shows(reportSection("Availability")+" .command code", "--since "+lastMonth.Format(time.DateOnly)+" --until "+thisMonth.Format(time.DateOnly))
	b.does("keep the choices", `location.hash.endsWith("/reports?fleet=edge&period=last-month") ? "" : location.hash`)
	b.pointAtLastBar("Availability")
	b.sees(thisMonth.AddDate(0, 0, -1).Format("Jan 2") + ": ")
	b.picture("console-reports-last-month")
	wantSameCSV(c, b, "Availability", lastMonth.AddDate(0, 0, 10).Format(time.RFC3339)+",edge,0.95,1425,75\r\n")

	// These days have more than one page of builds.
	b.does("set the clock back", fmt.Sprintf(`Date.now = () => %d + Math.round(performance.now()), ""`, now.AddDate(0, 0, -2).UnixMilli()))
	b.does("open a link", `location.hash = "#/default/reports?fleet=mesh&period=60d", ""`)
	b.sees("meets 99.9 %", "reports proxies --fleet mesh")
	wantSameCSV(c, b, "Proxies by build", ",test/20,0.0000002,0\r\n")

	// Downtime does not depend on the part of the day in which a fleet had proxies.
	b.does("report fleets that exist for a part of the day", `(() => {
		const real = fetch;
		const day = new Date(Date.now() - 864e5).toISOString().slice(0, 10);
		const row = (fleet, proxyHours, downSeconds) => ({
			fleet, from: day + "T00:00:00Z", to: day + "T24:00:00Z",
			connected: proxyHours / 24 - downSeconds / 86400, disconnected: downSeconds / 86400,
		});
		const items = [row("brief", 1, 62), row("evening", 6, 62), row("large", 1000 * 24, 3600)];
		window.fetch = async (url, init) => /reports.availability/.test(url) ? Response.json({items}) : real(url, init);
		location.hash = "#/default/reports?period=30d";
		return "";
	})()`)
	b.shows(reportSection("Availability")+" tbody", `^brief 98\.278 % 62 s evening 99\.713 % 62 s large 99\.996 % 1 h$`)
	b.shows(".figures", "Error budget used 4 % 1 h down in total over all proxies, 24 h allowed")

	b.does("open a bad link", `location.hash = "#/default/reports?period=soon", ""`)
	b.sees("unknown period")
}

// Without Postgres, a proxy's past comes from the nodes' memory, and outlives its record.
func TestConsoleWithoutArchive(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1, "")
	c.ecpctl(0, fleetYAML(t, freePorts(t, 1)[0], startUpstream(t, "up")), "apply", "-f", "-", "--fleet", "edge")
	envoy := c.startEnvoy(bootstrap.Options{Proxy: "p1", Fleet: "edge"})
	c.startEnvoy(bootstrap.Options{Proxy: "p10", Fleet: "edge"})

	b := openConsole(t, c.nodes[0].URL())
	b.press("Reports")
	b.sees("Reports need Postgres", "--database-url")
	b.accessible()
	b.picture("console-reports-no-archive")
	b.fitsPhone()
	b.press("Events")
	b.sees("p1 connected", "p10 connected")
	b.paste(`input[name="proxy"]`, "p1")
	b.sees("history --proxy p1", "p1 connected")
	b.lacks("p10 connected")

	b.does("open the proxy", `location.hash = "#/default/proxies/p1", ""`)
	b.sees("First seen", "p1 connected to node-0", "There is no archive")
	envoy.Kill()
	b.sees("p1 disconnected from node-0")
	b.lacks("p10")
	b.accessible()
	b.picture("console-proxy-history")
	b.fitsPhone()
	c.ecpctl(0, "", "proxies", "delete", "p1")
	b.sees("proxy p1 deleted")
	b.lacks("First seen")
	b.sees("p1 connected to node-0")
}

// A bidirectional override in a message would reverse the console's own text after it.
func TestConsoleReplacesOverrides(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1, "")
	fleet := fleetYAML(t, freePorts(t, 1)[0], startUpstream(t, "up"))
	c.ecpctl(0, fleet, "apply", "-f", "-", "--fleet", "edge", "-m", "one\u202etwo\u2067three")

	b := openConsole(t, c.nodes[0].URL())
	b.press("Events")
	b.sees("revision 1 “one\ufffdtwo\ufffdthree”: ")
	b.does("open the revisions", `location.hash = "#/default/fleets/edge/history", ""`)
	b.lacks("revision 1 “")
	b.sees("one\ufffdtwo\ufffdthree")
}

// The API refuses a viewer of one fleet any report or history that does not name it.
func TestConsoleReportsOfOwnFleet(t *testing.T) {
	t.Parallel()
	key := secretsKey(t)
	c := startCluster(t, 1, local.TestDatabase(t), "--jwt-secret-file", key)
	mint := func(args ...string) string {
		return strings.TrimSpace(c.ecpctl(0, "", append([]string{"token", "create", "--secret-file", key, "--subject", "ann"}, args...)...))
	}
	root := mint("--role", "admin")
	c.ecpctl(0, "", "--token", root, "create", "fleet", "hidden")
	c.ecpctl(0, fleetYAML(t, freePorts(t, 1)[0], startUpstream(t, "up")), "--token", root, "apply", "-f", "-", "--fleet", "edge", "-m", "first")
	c.startEnvoy(bootstrap.Options{Proxy: "p1", Fleet: "edge"})
	c.reported(c.database, "SELECT count(*) FROM proxy_status")

	b := openConsole(t, c.nodes[0].URL()+"/#/default/reports")
	b.paste("input", mint("--role", "viewer", "--tenant", "default", "--fleet", "edge"))
	b.press("Sign in")
	b.sees("reports availability --fleet edge", "Whole period", "revision 1 “first”")
	b.lacks("hidden")
	b.lacks("All fleets")
	b.does("open the proxy", `location.hash = "#/default/proxies/p1", ""`)
	b.sees("p1 connected to node-0", "history --proxy p1 --fleet edge")
}
