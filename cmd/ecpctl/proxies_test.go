package main

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/test/pty"
)

// proxiesTest is a node whose proxies a test connects and disconnects.
type proxiesTest struct {
	t      *testing.T
	server string
	node   *singleNode
	// streams has the number of each proxy's stream.
	streams map[string]uint64
	batch   uint64
}

func newProxiesTest(t *testing.T) *proxiesTest {
	t.Helper()
	server, node := startAPI(t, "")
	x := &proxiesTest{t: t, server: server, node: node, streams: map[string]uint64{}}
	x.run("fleets create edge").exits(cli.ExitDone)
	x.run("fleets create mesh").exits(cli.ExitDone)
	return x
}

func (x *proxiesTest) run(line string) *result {
	x.t.Helper()
	return ecpctl(x.t, x.server, "", strings.Fields(line)...)
}

func (x *proxiesTest) report(r *fsmpb.ProxyReport) {
	x.t.Helper()
	x.batch++
	r.Tenant = "default"
	r.Stream = x.streams[r.Id]
	x.node.apply(x.t, &fsmpb.Command{Op: &fsmpb.Command_ReportProxies{ReportProxies: &fsmpb.ReportProxies{
		Node: "cp-0", NodeStart: 1, Batch: x.batch, Reports: []*fsmpb.ProxyReport{r},
	}}})
}

func (x *proxiesTest) connect(id, fleet, zone, build string, labels map[string]string) {
	x.t.Helper()
	x.streams[id] = x.batch + 1
	locality := &fsmpb.Locality{Region: map[string]string{"a": "eu", "b": "us"}[zone], Zone: zone}
	x.report(&fsmpb.ProxyReport{Id: id, Report: &fsmpb.ProxyReport_Connected_{Connected: &fsmpb.ProxyReport_Connected{
		Fleet: fleet, Peer: "10.0.0.9:1", Protocol: "delta", Build: build, Locality: locality, Labels: labels,
	}}})
}

// disconnect ends the stream of a proxy that was offered a revision.
func (x *proxiesTest) disconnect(id string, offered uint64) {
	x.t.Helper()
	x.report(&fsmpb.ProxyReport{Id: id, Report: &fsmpb.ProxyReport_Disconnected_{
		Disconnected: &fsmpb.ProxyReport_Disconnected{Offered: offered},
	}})
}

// populate adds four connected and three disconnected proxies.
func (x *proxiesTest) populate() {
	x.connect("a1", "edge", "a", "envoy/1.39.3", map[string]string{"rack": "r7", "tier": "x,y"})
	x.connect("a2", "edge", "a", "envoy/1.37.2", map[string]string{"rack": "r70"})
	x.connect("b1", "edge", "b", "envoy/1.39.3", map[string]string{"rack": "r7"})
	x.connect("b2", "edge", "b", "envoy/1.39.3", nil)
	x.connect("b3", "edge", "b", "envoy/1.39.3", nil)
	x.connect("m1", "mesh", "b", "envoy/1.39.3", nil)
	x.connect("n1", "mesh", "", "envoy/1.39.3", nil)
	for _, id := range []string{"b2", "b3", "m1"} {
		x.disconnect(id, 0)
	}
}

func (x *proxiesTest) lists(flags, want string) {
	x.t.Helper()
	runCSV(x.t, x.server, "proxies "+flags).exits(cli.ExitDone).hasColumn("id", strings.Fields(want)...)
}

func TestProxyFilters(t *testing.T) {
	t.Parallel()
	x := newProxiesTest(t)
	x.populate()
	for flags, want := range map[string]string{
		"--zone a":                              "a1 a2",
		"list --zone a":                         "a1 a2",
		"--region eu":                           "a1 a2",
		"--region=":                             "n1",
		"--region eu --zone b":                  "",
		"--zone=":                               "n1",
		"--build envoy/1.37.2":                  "a2",
		"--node cp-0 --zone b":                  "b1",
		"--label rack=r7":                       "a1 b1",
		"--label rack=r7 --label tier=x,y":      "a1",
		"--label rack= --fleet edge":            "b2 b3",
		"--search rack=r7":                      "a1 a2 b1",
		"--status pending --zone b":             "b1",
		"--status synced":                       "",
		"--revision 9":                          "",
		"--revision= --status disconnected":     "b2 b3 m1",
		"list --status disconnected --limit 2":  "b2 b3",
		"list --status disconnected --limit 10": "b2 b3 m1",
	} {
		x.lists(flags, want)
	}
	x.run("proxies --limit 6").exits(cli.ExitDone).complains("there are more rows")
	x.run("proxies --limit 7").exits(cli.ExitDone).keepsQuiet("there are more rows")
}

func TestProxyGroups(t *testing.T) {
	t.Parallel()
	x := newProxiesTest(t)
	x.populate()
	const table = `ZONE  PROXIES  SYNCED  PENDING  REJECTED  DISCONNECTED  NEWEST
-     1        0       1        0         0             0
a     2        0       2        0         0             0
b     4        0       1        0         3             0
`
	for _, line := range []string{"proxies", "proxies list", "get proxies"} {
		x.run(line + " --group zone").exits(cli.ExitDone).prints(table)
	}
	for flags, want := range map[string][]string{
		"build":                 {"envoy/1.37.2", "envoy/1.39.3"},
		"region":                {"", "eu", "us"},
		"zone --region us":      {"b"},
		"node":                  {"", "cp-0"},
		"fleet":                 {"edge", "mesh"},
		"fleet --limit 1":       {"edge"},
		"label:rack --zone a":   {"r7", "r70"},
		"revision --node=":      {""},
		"zone --fleet nonesuch": nil,
	} {
		runCSV(t, x.server, "proxies list --group "+flags).exits(cli.ExitDone).hasColumn("value", want...)
	}
	runCSV(t, x.server, "proxies --group fleet").hasColumn("proxies", "5", "2").hasColumn("disconnected", "2", "1")
	x.run("proxies --group label:rack").exits(cli.ExitDone).prints("RACK  PROXIES")
	x.run("proxies --group fleet -o yaml").exits(cli.ExitDone).prints("value: mesh")
	got := decode[wire.List[wire.ProxyGroup]](x.run("proxies --group fleet --zone b -o json").exits(cli.ExitDone))
	want := []wire.ProxyGroup{
		{Value: "edge", Proxies: 3, Pending: 1, Disconnected: 2},
		{Value: "mesh", Proxies: 1, Disconnected: 1},
	}
	if !slices.Equal(got.Items, want) {
		t.Errorf("the groups are %+v, want %+v", got.Items, want)
	}
}

func TestProxyFlagsAreChecked(t *testing.T) {
	t.Parallel()
	x := newProxiesTest(t)
	x.populate()
	for line, want := range map[string]string{
		"proxies --group rack":                       "--group must be",
		"proxies list --group label:":                "--group must be",
		"proxies --status stuck":                     "--status must be",
		"proxies --label rack":                       "NAME=VALUE",
		"proxies --revision newest":                  "must be a number",
		"proxies --limit -1":                         "must not be negative",
		"proxies a1 --group zone":                    "either a proxy ID or --group",
		"proxies get a1 --zone a":                    "either a proxy ID or --zone",
		"proxies get a1 --region eu":                 "either a proxy ID or --region",
		"proxies delete b2 --region us":              "either a proxy ID or --region",
		"proxies delete --yes --region=":             "--region has an empty value",
		"proxies delete":                             "or a filter",
		"proxies delete --yes":                       "or a filter",
		"delete proxies --yes":                       "or a filter",
		"proxies delete b2 b3":                       "at most 1 argument",
		"proxies delete b2 --zone b":                 "either a proxy ID or --zone",
		"proxies delete --yes --fleet= --zone b":     "--fleet has an empty value",
		"proxies delete --yes --fleet edge --zone=":  "--zone has an empty value",
		"proxies delete --yes --search=":             "--search has an empty value",
		"proxies delete --yes --label rack=":         "--label has an empty value",
		"proxies delete --yes --node cp-0":           "they have no node",
		"proxies delete --zone b --status connected": "--status cannot be connected",
	} {
		x.run(line).exits(cli.ExitUsage).complains(want)
	}
	x.lists("", "a1 a2 b1 b2 b3 m1 n1")
}

func TestNumberOfLabelFiltersIsLimited(t *testing.T) {
	t.Parallel()
	x := newProxiesTest(t)
	x.populate()
	most := strings.Repeat(" --label rack=r7", 32)
	x.lists(most, "a1 b1")
	for _, command := range []string{"proxies", "proxies --group zone", "proxies delete --yes"} {
		x.run(command + most + " --label rack=r7").exits(cli.ExitUsage).complains("--label can be given at most 32 times")
	}
}

func TestDeleteProxiesByFilter(t *testing.T) {
	t.Parallel()
	x := newProxiesTest(t)
	x.populate()
	x.run("proxies delete --fleet edge --zone b").exits(cli.ExitFailed).
		complains("2 disconnected proxies in fleet edge: b2, b3", "Nothing was written", "--yes")
	x.lists("--status disconnected", "b2 b3 m1")
	x.run("proxies delete --region eu --yes").exits(cli.ExitDone).complains("No disconnected proxy matches")
	x.run("proxies delete --zone a").exits(cli.ExitDone).complains("No disconnected proxy matches")
	x.run("proxies delete --fleet edge --zone b --yes").exits(cli.ExitDone).prints("2 proxies deleted")
	x.lists("", "a1 a2 b1 m1 n1")
	x.run("proxies delete m1").exits(cli.ExitDone).prints("proxy m1 deleted")

	// These need more than one page.
	for i := range 520 {
		x.connect(fmt.Sprint("c", i), "mesh", "c", "", nil)
		x.disconnect(fmt.Sprint("c", i), 0)
	}
	r := x.run("delete proxies --status disconnected --yes -o json").exits(cli.ExitDone).
		complains("520 disconnected proxies in fleet mesh: c0, c1, c10, ...\n")
	got := decode[map[string][]string](r)
	if len(got["deleted"]) != 520 {
		t.Errorf("deleted %d proxies, want 520", len(got["deleted"]))
	}
	x.lists("", "a1 a2 b1 n1")
}

// loseCanary starts a rollout in the fleet edge, and disconnects its canary, whose ID it returns.
func (x *proxiesTest) loseCanary() string {
	x.t.Helper()
	ecpctl(x.t, x.server, quickstart(x.t), "apply", "-f", "-", "--fleet", "edge", "--strategy", "now").exits(cli.ExitDone)
	x.node.verdict(x.t, fsmpb.RolloutVerdict_ADVANCE, "")
	slower := strings.Replace(quickstart(x.t), "connect_timeout: 1s", "connect_timeout: 2s", 1)
	ecpctl(x.t, x.server, slower, "apply", "-f", "-", "--fleet", "edge", "--strategy", "canary").exits(cli.ExitDone)
	rollout, _ := x.node.State().Rollout("default", "edge", 2)
	canary := rollout.GetTrial().GetCanaries()[0]
	x.disconnect(canary, 2)
	return canary
}

func TestDeleteProxiesSkipsLostOnes(t *testing.T) {
	t.Parallel()
	x := newProxiesTest(t)
	x.populate()
	canary := x.loseCanary()
	x.run("proxies delete --fleet edge --yes").exits(cli.ExitDone).
		prints("2 proxies deleted", "1 proxy skipped, counted as lost by a rollout: "+canary)
	x.lists("--fleet edge --status disconnected", canary)
	x.run("proxies delete " + canary).exits(cli.ExitDone)
}

func TestDeleteProxiesAsks(t *testing.T) {
	t.Setenv("CI", "")
	x := newProxiesTest(t)
	x.populate()
	ask := func(answer string, meanwhile func()) *result {
		tty := pty.Open(t)
		var out strings.Builder
		codes := make(chan int, 1)
		go func() {
			codes <- run(t.Context(), strings.Fields("proxies delete --zone b --server "+x.server), tty.File, &out, tty.File)
		}()
		tty.Await("Delete 3 proxies? [y/N] ")
		meanwhile()
		tty.Type(answer)
		code := <-codes
		return &result{t: t, code: code, out: out.String(), stderr: tty.Screen()}
	}
	ask("n\n", func() {}).exits(cli.ExitFailed).complains("not confirmed")
	ask("y\n", func() {
		x.connect("b2", "edge", "b", "", nil)
		x.run("proxies delete b3").exits(cli.ExitDone)
		x.disconnect("b1", 0) // the question did not include this one
	}).exits(cli.ExitDone).prints("1 proxy deleted", "reconnected in the meantime: b2", "already deleted: b3")
	x.lists("--zone b", "b1 b2")
}

func TestDeleteProxiesStopsAtAnError(t *testing.T) {
	t.Parallel()
	x := newProxiesTest(t)
	x.populate()
	x.run("cluster read-only on").exits(cli.ExitDone)
	x.run("proxies delete --zone b --yes").exits(cli.ExitFailed).prints("0 proxies deleted").complains("read_only", "incomplete")
}
