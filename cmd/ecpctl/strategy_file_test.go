package main

import (
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
)

const gatedStrategy = `# Europe goes first.
steps:
- {proxies: 1, per: build}
- selector: region=eu
  bake: 5m
  approval: true
- percent: 100
tolerate: 2%
on_failure: hold
`

func fleetNamed(t *testing.T, server, name string) wire.Fleet {
	t.Helper()
	return decode[wire.Fleet](ecpctl(t, server, "", "get", "fleets", name, "-o", "json").exits(cli.ExitDone))
}

func TestStrategyFileFormats(t *testing.T) {
	s, _ := startAPI(t, "")
	const asJSON = "{\n\t\"steps\": [{\"proxies\": 1, \"per\": \"build\"}, {\"selector\": \"region=eu\", \"bake\": \"5m\", " +
		"\"approval\": true},\n\t\t{\"percent\": 100}],\n\t\"tolerate\": \"2%\", \"on_failure\": \"hold\"\n}\n"
	files := map[string]string{
		"plain.yaml":  gatedStrategy,
		"marker.yml":  "---\n" + gatedStrategy + "---\n",
		"NOTEPAD.TXT": "\ufeff" + strings.ReplaceAll(gatedStrategy, "\n", "\r\n"),
		"utf16.yaml":  redirected(gatedStrategy),
		"tabs.json":   asJSON,
		"json":        asJSON,
	}
	want := &wire.Strategy{
		Steps:   []wire.StrategyStep{{Proxies: 1, Per: "build"}, {Selector: "region=eu", Bake: "5m0s", Approval: true}, {Percent: 100}},
		Timeout: "30s", Bake: "1m0s", Tolerate: "2%", OnFailure: "hold",
	}
	dir := write(t, files)
	for name, text := range files {
		for path, stdin := range map[string]string{filepath.Join(dir, name): "", "-": text} {
			ecpctl(t, s, stdin, "create", "fleet", "edge", "--strategy-file", path).exits(cli.ExitDone).prints("fleet edge put")
			if got := fleetNamed(t, s, "edge").Settings.Strategy; !reflect.DeepEqual(got, want) {
				t.Errorf("%s from %s: got %+v, want %+v", name, path, got, want)
			}
			// The API shows a preset as its name, so a copy of any fleet's strategy is a valid file.
			ecpctl(t, s, `"canary"`, "create", "fleet", "edge", "--strategy-file", "-").exits(cli.ExitDone).prints("fleet edge put")
		}
	}
}

func TestStrategyFileChangesOnlyTheStrategy(t *testing.T) {
	s, _ := startAPI(t, "")
	create := func(stdin string, flags ...string) *result {
		return ecpctl(t, s, stdin, append([]string{"create", "fleet", "edge"}, flags...)...).exits(cli.ExitDone)
	}
	create("", "--label", "team=web", "--revision-history-limit", "7", "--probe", "refuse")
	create(gatedStrategy, "--strategy-file", "-")
	create(gatedStrategy, "--strategy-file", "-").prints("fleet edge is unchanged")
	create("", "--site-check", "report")
	got := fleetNamed(t, s, "edge")
	keptOthers := got.Labels["team"] == "web" && got.Settings.RevisionHistoryLimit == 7 && got.Settings.Probe == "refuse"
	if !keptOthers || len(got.Settings.Strategy.Steps) != 3 {
		t.Errorf("got %+v, want the strategy and all other settings", got)
	}

	r := create("steps: [{percent: 100}]\ntolerate: 5%", "--strategy-file", "-")
	r.complains("the file omits on_failure, so it changed from hold to the default, return")
	if n := strings.Count(r.stderr, "omits"); n != 1 {
		t.Errorf("got %d notes, want one:\n%s", n, r.stderr)
	}

	create(gatedStrategy, "--strategy-file", "-", "--replace")
	if got := fleetNamed(t, s, "edge"); len(got.Labels) != 0 || len(got.Settings.Strategy.Steps) != 3 {
		t.Errorf("after --replace: got %+v, want the strategy and no labels", got)
	}
}

func TestStrategyFileNotesIgnoredSteps(t *testing.T) {
	s, _ := startAPI(t, "")
	create := func(stdin string) *result {
		return ecpctl(t, s, stdin, "create", "fleet", "edge", "--strategy-file", "-").exits(cli.ExitDone)
	}
	if r := create(gatedStrategy); strings.Contains(r.stderr, "no effect") {
		t.Errorf("every step has an effect, but got:\n%s", r.stderr)
	}
	r := create("steps: [{proxies: 1}, {percent: 100, approval: true, bake: 5m}, {selector: zone=eu}]")
	r.complains("the approval of step 2 has no effect")
	r.complains("the bake time of step 2 has no effect")
	r.complains("the steps after step 2 have no effect")
}

func TestStrategyFileErrors(t *testing.T) {
	s, _ := startAPI(t, "")
	create := func(stdin string, flags ...string) *result {
		return ecpctl(t, s, stdin, append([]string{"create", "fleet", "edge"}, flags...)...)
	}
	for text, want := range map[string]string{
		"":                                       "--strategy-file is empty",
		"# later\n":                              "--strategy-file is empty",
		"- proxies: 1":                           "must be a mapping; valid keys are bake, on_failure, steps,",
		"settings: {}":                           "stdin:1: settings: unknown key; valid keys are bake, on_failure, steps,",
		"Steps: [{proxies: 1}]":                  `stdin:1: Steps: unknown key; did you mean "steps"?`,
		"steps:\n- proxies: 1\n  approvel: true": `stdin:3: steps[0].approvel: unknown key; did you mean "approval"?`,
		"steps:\n- percent: 10%":                 "stdin:2: steps[0].percent: must be a number without a percent sign",
		"steps:\n- {proxies: 1, bake: 30}":       "stdin:2: steps[0].bake: must be a duration",
		"steps:\n- {proxies: -1}":                "stdin:2: steps[0].proxies: must be a positive integer",
		"steps:\n- proxies: 1\n- {percent: 5, bake: 5x}": "stdin:3: steps[1].bake: must be a duration",
		"steps:\n- {proxies: 1, percent: 5}":             "stdin:1: step 1 must have exactly one of",
		"steps:\n\t- proxies: 1":                         "tab",
		"steps: []":                                      "must have 1 to 20 steps",
		"canry":                                          `unknown rollout strategy "canry"`,
		gatedStrategy + "---\n" + gatedStrategy:          "second document",
		`{"steps": [{"proxies": 1, "approval": true, "approval": false}]}`: "steps[0].approval: duplicate key",
	} {
		create(text, "--strategy-file", "-").exits(cli.ExitFailed).complains(want)
	}
	create("", "--strategy-file", filepath.Join(t.TempDir(), "absent.yaml")).exits(cli.ExitFailed).complains("absent.yaml")
	create("", "--strategy-file", "").exits(cli.ExitUsage).complains("needs the name of a file")
	create(gatedStrategy, "--strategy-file", "-", "--strategy", "now").exits(cli.ExitUsage).complains("not both")
	ecpctl(t, s, "", "get", "fleets", "edge").exits(cli.ExitFailed).complains("edge")
}

func TestStrategyFilesOfTheManual(t *testing.T) {
	s, _ := startAPI(t, "")
	block := regexp.MustCompile("(?s)```yaml\n(steps:.*?)```")
	for _, page := range []string{"sites/rollouts.md", "deploy/regions.md"} {
		text, err := os.ReadFile("../../docs/" + page)
		if err != nil {
			t.Fatal(err)
		}
		found := block.FindSubmatch(text)
		if found == nil {
			t.Fatalf("%s has no strategy", page)
		}
		ecpctl(t, s, string(found[1]), "create", "fleet", "edge", "--strategy-file", "-").exits(cli.ExitDone).prints("fleet edge put")
	}
}
