package main

import (
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
)

// actions are the top-level commands that are not nouns.
const actions = `apply backup bootstrap completion console create delete diff explain expose get import login logout logs
	restore retranslate revert rollback status top version whoami`

// missingVerbs lists the operations that do not exist. Every other noun must have list, get and delete.
var missingVerbs = map[string]string{
	"archive": "get delete", "audit": "get delete", "events": "get delete", "history": "get delete", "reports": "get delete",
	"revisions": "delete", "rollout": "delete", "upgrades": "delete",
}

// nouns returns the top-level commands that are not known to be something else.
func nouns(root *cobra.Command) []*cobra.Command {
	return slices.DeleteFunc(slices.Clone(root.Commands()), func(c *cobra.Command) bool {
		return slices.Contains(strings.Fields(actions), c.Name())
	})
}

// spellings returns the singular and plural of a noun, or one word if it cannot be counted.
func spellings(noun string) []string {
	irregular := map[string]string{
		"proxies": "proxy proxies", "cluster": "node nodes", "archive": "archive", "audit": "audit", "history": "history",
	}
	if words, ok := irregular[noun]; ok {
		return strings.Fields(words)
	}
	one := strings.TrimSuffix(noun, "s")
	return []string{one, one + "s"}
}

func TestGrammarOfNouns(t *testing.T) {
	t.Parallel()
	root := newRoot()
	find := func(words ...string) *cobra.Command {
		cmd, rest, err := root.Find(words)
		if err != nil || len(rest) > 0 {
			t.Fatalf("ecpctl %s is not a command", strings.Join(words, " "))
		}
		return cmd
	}
	for _, noun := range nouns(root) {
		words := spellings(noun.Name())
		for _, verb := range []string{"list", "get", "delete", "create"} {
			if cli.Verb(noun, verb) == nil && (verb == "create" || strings.Contains(missingVerbs[noun.Name()], verb)) {
				continue
			}
			cmd := find(noun.Name(), verb)
			if takesNone := cmd.ValidateArgs(nil) == nil; verb == "list" && !takesNone || verb == "delete" && takesNone {
				t.Errorf("%s: list must need no name, and delete must need one", cmd.CommandPath())
			}
			for _, word := range words {
				if find(word, verb) != cmd {
					t.Errorf("ecpctl %s %s is not %s", word, verb, cmd.CommandPath())
				}
				if len(words) == 2 && verb != "get" && find(verb, word).Annotations[cli.SameAs] != cmd.CommandPath() {
					t.Errorf("ecpctl %s %s is not the same as %s", verb, word, cmd.CommandPath())
				}
			}
		}
	}
}

func TestGrammarOfEveryCommand(t *testing.T) {
	t.Parallel()
	everyCommand(newRoot(), func(cmd *cobra.Command) {
		for _, sub := range cmd.Commands() {
			for _, word := range append([]string{sub.Name()}, sub.Aliases...) {
				if cli.Verb(cmd, word) != sub {
					t.Errorf("%s %s has two meanings", cmd.CommandPath(), word)
				}
			}
		}
		for name, short := range map[string]string{"watch": "w", "follow": "f", "message": "m", "filename": "f"} {
			if f := cmd.Flag(name); f != nil && f.Shorthand != short {
				t.Errorf("%s --%s lacks -%s", cmd.CommandPath(), name, short)
			}
		}
		for n := range 4 {
			if err := cmd.ValidateArgs(slices.Repeat([]string{"x"}, n)); err != nil && strings.Contains(err.Error(), "arg(s)") {
				t.Errorf("%s: %v", cmd.CommandPath(), err)
			}
		}
		if cmd.Flag("wait") == nil {
			return
		}
		for arg, want := range map[string]bool{"--wait": true, "--wait=5m": true, "--wait=true": true, "--wait=false": false, "--wait=0s": false} {
			err := cmd.ParseFlags([]string{arg})
			if wait, ok := cmd.Flag("wait").Value.(*cli.Wait); err != nil || !ok || wait.On != want {
				t.Errorf("%s %s: got %+v, %v", cmd.CommandPath(), arg, wait, err)
			}
		}
	})
}

func TestEveryNounLists(t *testing.T) {
	t.Parallel()
	x := newExposeTest(t)
	x.run("expose shop.test 10.0.0.5:8080 --no-tls").exits(cli.ExitDone)
	for _, noun := range nouns(newRoot()) {
		want := x.run(noun.Name() + " list").exits(cli.ExitDone).out
		lines := []string{noun.Name() + " ls"}
		if words := spellings(noun.Name()); len(words) == 2 {
			lines = append(lines, "get "+words[1])
		}
		for _, line := range lines {
			got := x.run(line).exits(cli.ExitDone).out
			if header, _, _ := strings.Cut(want, "\n"); !strings.HasPrefix(got, header) {
				t.Errorf("%s printed\n%swant\n%s", line, got, want)
			}
		}
	}
}

func TestCreateGetDelete(t *testing.T) {
	t.Parallel()
	x := newExposeTest(t)
	x.run("fleets create edge").exits(cli.ExitDone)
	for _, c := range []struct{ noun, create string }{
		{"tenant", "tenants create NAME"},
		{"fleet", "fleets create NAME --label a=b"},
		{"site", "sites create NAME 10.0.0.5:8080 --no-tls"},
		{"binding", "bindings put NAME --group web --role viewer"},
		{"join-token", "create join-token NAME --fleet edge"},
		{"issuer", "issuer put NAME --accept-terms"},
	} {
		// The names are also verbs, and the second object shows that only the named one is affected.
		x.run(strings.Replace(c.create, "NAME", "other", 1)).exits(cli.ExitDone)
		for _, remove := range []string{c.noun + "s delete list", "delete " + c.noun + " list"} {
			x.run(strings.Replace(c.create, "NAME", "list", 1)).exits(cli.ExitDone)
			for _, get := range []string{c.noun + "s get list", "get " + c.noun + " list"} {
				if out := x.run(get).exits(cli.ExitDone).prints("list").out; strings.Contains(out, "other") {
					t.Errorf("%s printed\n%s", get, out)
				}
			}
			x.run(remove).exits(cli.ExitDone)
			x.run(c.noun + "s get list").exits(cli.ExitFailed)
			x.run(remove).exits(cli.ExitFailed)
		}
		x.run(c.noun + "s list").exits(cli.ExitDone).prints("other")
		x.run(c.noun + " delete other").exits(cli.ExitDone)
	}
}

// TestVerbsHideNoObject checks the released form "NOUN NAME" with names that have since become verbs.
func TestVerbsHideNoObject(t *testing.T) {
	t.Parallel()
	x := newExposeTest(t)
	x.run("expose other.test 10.0.0.5:8080 --no-tls").exits(cli.ExitDone)
	x.run("sites list").exits(cli.ExitDone).prints("other.test")
	x.run("sites -- list").exits(cli.ExitDone).prints(`No site matches "list"`)
	x.run("logs list").exits(cli.ExitDone).complains("taken as a hostname")
	x.run("sites delete").exits(cli.ExitUsage).complains("ecpctl sites delete HOST")
	for _, name := range []string{"list", "ls", "get", "describe", "create", "delete"} {
		x.run("expose " + name + " 10.0.0.5:8080 --no-tls --fleet edge").exits(cli.ExitDone)
		x.run("fleets create " + name).exits(cli.ExitDone)
		x.run("sites --window 1m "+name+" --fleet edge").exits(cli.ExitDone).prints("Site:", "http://"+name)
		for _, line := range []string{"fleets ", "fleet ", "get fleets ", "fleets get ", "fleets -- "} {
			if got := decode[wire.Fleet](x.run("-o json " + line + name).exits(cli.ExitDone)); got.Name != name {
				t.Errorf("%s%s: got %+v", line, name, got)
			}
		}
		s := newCanned(t)
		s.on("GET /tenants/default/proxies/"+name, http.StatusOK, wire.Proxy{ID: name})
		ecpctl(t, s.url, "", "proxies", name).exits(cli.ExitDone).prints("Proxy:")
		if name != "list" && name != "delete" { // those have always been subcommands
			s.on("GET /tenants/default/sources/"+name, http.StatusOK, wire.Source{})
			ecpctl(t, s.url, "", "sources", name).exits(cli.ExitDone).prints("Source:")
		}
	}
}

func TestProxyInAFleet(t *testing.T) {
	t.Parallel()
	s, named := newCanned(t), wire.Proxy{ID: "list", Fleet: "edge"}
	s.on("GET /tenants/default/proxies/list", http.StatusOK, named)
	s.on("GET /tenants/default/proxies", http.StatusOK, cli.AsList([]wire.Proxy{named, {ID: "other"}}))
	ecpctl(t, s.url, "", "proxies", "list", "--fleet", "edge").exits(cli.ExitDone).prints("other")
	ecpctl(t, s.url, "", "proxies", "get", "list", "--fleet", "edge").exits(cli.ExitDone).prints("Proxy:")
	ecpctl(t, s.url, "", "proxies", "get", "list", "--fleet", "mesh").exits(cli.ExitFailed).complains("is in fleet edge")
}

func TestGuessesWriteNothing(t *testing.T) {
	t.Parallel()
	s := newCanned(t)
	for _, line := range []string{
		"delete cluster cp-0", "delete clusters cp-0", "clusters delete cp-0", "sites rm a.test", "sites delete a.test b.test",
		"delete fleets", "delete fleets --all", "get fleets delete edge", "fleets list delete edge", "fleets edge delete",
		"certs delete shop", "certificates revoke shop", "upgrades delete", "rollout delete", "revisions delete 1", "backups list",
	} {
		ecpctl(t, s.url, "", strings.Fields(line)...).exits(cli.ExitUsage)
	}
	if asked := s.order(); asked != "" {
		t.Errorf("got the requests\n%s", asked)
	}
}

func TestCreateDeletesNoSite(t *testing.T) {
	t.Parallel()
	x := newExposeTest(t)
	for _, create := range []string{"sites create", "create site"} {
		x.run(create + " shop.test 10.0.0.5:8080 --no-tls").exits(cli.ExitDone)
		x.leavesAlone(create + " shop.test --delete").exits(cli.ExitUsage).complains("ecpctl sites delete")
		if help := x.run(create + " --help").exits(cli.ExitDone).out; strings.Contains(help, "--delete") {
			t.Errorf("the help of %s offers --delete:\n%s", create, help)
		}
	}
}

func TestMissingNameWhenTheLookupFails(t *testing.T) {
	t.Parallel()
	s := newCanned(t)
	s.onFunc("GET /tenants/default/fleets/create", func(w http.ResponseWriter, _ *http.Request, _ []byte) {
		problem(w, wire.CodeUnauthenticated)
	})
	ecpctl(t, s.url, "", "fleets", "create").exits(cli.ExitFailed).
		complains(string(wire.CodeUnauthenticated), "Usage: ecpctl fleets create NAME")
}

func TestReportsListIgnoresFlagsOfReports(t *testing.T) {
	t.Parallel()
	ecpctl(t, newCanned(t).url, "", "reports", "list", "--fleet", "edge").exits(cli.ExitDone).prints("convergence")
}

func TestDrainWaits(t *testing.T) {
	t.Parallel()
	s := newCanned(t)
	s.on("GET /cluster", http.StatusOK, wire.Cluster{Nodes: []wire.Node{{ID: "busy", Draining: true, Streams: 1}, {ID: "idle", Draining: true}}})
	s.on("POST /cluster/nodes/busy/drain", http.StatusOK, struct{}{})
	s.on("POST /cluster/nodes/idle/drain", http.StatusOK, struct{}{})
	ecpctl(t, s.url, "", "cluster", "drain", "busy", "--wait=1ms").exits(cli.ExitWait).complains("has not drained after 1ms")
	for flag, want := range map[string]string{
		"--wait": "no streams", "--wait=5m": "no streams", "--wait=1": "no streams", "--wait=false": "is draining", "--wait=F": "is draining",
	} {
		ecpctl(t, s.url, "", "cluster", "drain", "idle", flag).exits(cli.ExitDone).prints(want)
	}
}

func TestUpgradesList(t *testing.T) {
	t.Parallel()
	s := newCanned(t)
	s.on("GET /tenants/default/fleets", http.StatusOK, cli.AsList([]wire.Fleet{{Name: "app"}, {Name: "edge"}}))
	s.onFunc("GET /tenants/default/fleets/app/upgrade", func(w http.ResponseWriter, _ *http.Request, _ []byte) { problem(w, wire.CodeNoUpgrade) })
	s.onFunc("GET /tenants/default/fleets/typo/upgrade", func(w http.ResponseWriter, _ *http.Request, _ []byte) { problem(w, wire.CodeFleetNotFound) })
	s.on("GET "+upgradePath, http.StatusOK, upgradeIn(wire.UpgradeRunning, "", wire.MachineUpgraded, wire.MachinePending))
	ecpctl(t, s.url, "", "upgrades", "list").exits(cli.ExitDone).prints("edge   1.40.2", "running  1/2")
	ecpctl(t, s.url, "", "upgrades", "list", "--fleet", "app", "-o", "json").exits(cli.ExitDone).prints(`"items": []`)
	ecpctl(t, s.url, "", "upgrades", "list", "--fleet", "typo").exits(cli.ExitFailed).complains("fleet_not_found")
}

func TestHelpStartsWithSites(t *testing.T) {
	t.Parallel()
	_, groups, _ := strings.Cut(ecpctl(t, "", "", "--help").exits(cli.ExitDone).out, " Commands:\n")
	first, _, _ := strings.Cut(groups, "\n\n")
	var names []string
	for line := range strings.Lines(first) {
		names = append(names, strings.Fields(line)[0])
	}
	if got := strings.Join(names, " "); got != "console explain expose logs sites status top" {
		t.Errorf("the help has\n%s", groups)
	}
	ecpctl(t, "", "", "--version").exits(cli.ExitDone).prints("ecpctl version ")
}
