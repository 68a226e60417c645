//go:build full

package e2e

import (
	"encoding/json"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// strategyPage is the Strategy tab of the fleet edge.
type strategyPage struct {
	*browser

	cluster *cluster
	url     string
}

func openStrategy(t *testing.T) *strategyPage {
	t.Helper()
	c := startCluster(t, 1, "")
	c.ecpctl(0, "", "create", "fleet", "edge", "--label", "team=web", "--revision-history-limit", "7", "--probe", "off")
	p := &strategyPage{cluster: c, url: c.urls[0] + "/api/v1/tenants/default/fleets/edge"}
	p.browser = openConsole(t, c.nodes[0].URL()+"/#/default/fleets/edge")
	p.sees("A change goes to 1 proxy of each Envoy build, then all proxies.")
	p.press("Rollout strategy")
	return p
}

func (p *strategyPage) stored() (f wire.Fleet) {
	p.t.Helper()
	testkit.Eventually(p.t, "the fleet", func() error { return get(p.url, &f) })
	return f
}

// wantStored checks that the JSON of the stored strategy contains a text.
func (p *strategyPage) wantStored(want string) {
	p.t.Helper()
	got, err := json.Marshal(p.stored().Settings.Strategy)
	if err != nil || !strings.Contains(string(got), want) {
		p.t.Fatalf("the fleet has the strategy %s (%v), want %s", got, err, want)
	}
}

func (p *strategyPage) save() {
	p.t.Helper()
	p.press("Save strategy")
	p.sees("The strategy is saved.")
}

// setElsewhere changes the strategy as another user would.
func (p *strategyPage) setElsewhere(strategy string) {
	p.t.Helper()
	p.cluster.ecpctl(0, strategy, "create", "fleet", "edge", "--strategy-file", "-")
}

// focusMatches waits until the focused element matches a selector.
func (b *browser) focusMatches(selector string) {
	b.t.Helper()
	b.does("focus "+selector, fmt.Sprintf(`document.activeElement.matches(%q) ? "" : document.activeElement.outerHTML`, selector))
}

// selectIn takes an option of the list with a name.
func (b *browser) selectIn(name, value string) {
	b.t.Helper()
	b.does("select "+value, fmt.Sprintf(`(() => {
		const found = document.querySelector('select[name=%q]');
		if (!found || (found.value = %q, found.selectedIndex < 0)) return "not in " + document.body.innerText;
		for (const type of ["input", "change"]) found.dispatchEvent(new Event(type, {bubbles: true}));
		return "";
	})()`, name, value))
}

// suitsEverybody runs axe, and checks that the page fits the narrowest window.
func (b *browser) suitsEverybody() {
	b.t.Helper()
	b.accessible()
	b.resize(320)
	b.does("fit 320 pixels", `document.documentElement.scrollWidth <= innerWidth ? "" : "the page scrolls sideways"`)
	b.accessible()
	b.resize(1440)
}

func TestConsoleStrategy(t *testing.T) {
	t.Parallel()
	p := openStrategy(t)
	p.buildSteps()
	p.keepHiddenFields()
	p.keepConcurrentChanges()
	p.leaveRolloutAlone()
	if f := p.stored(); f.Labels["team"] != "web" || f.Settings.RevisionHistoryLimit != 7 || f.Settings.Probe != "off" {
		t.Errorf("the form has changed other settings: %+v", f)
	}
}

// buildSteps creates a custom strategy, with validation errors on the way.
func (p *strategyPage) buildSteps() {
	p.click(`[name=preset][value=""]`)
	p.press("Add step")
	p.focusMatches("[name=step-1-target]")
	p.selectIn("step-1-target", "selector")
	p.paste("[name=step-1-value]", markup)
	p.paste("[name=step-1-bake]", "soon")
	p.tick("step-1-approval")
	p.paste("[name=timeout]", "30")
	p.press("Save strategy")
	p.invalid("step-1-bake", "must be a duration")
	p.invalid("timeout", "must be a duration")
	p.focusMatches("[name=step-1-bake]")
	p.sees("Nothing was saved.", "proxies with "+markup)
	p.suitsEverybody()
	p.picture("console-strategy")

	p.paste("[name=timeout]", "200h")
	p.paste("[name=step-1-bake]", "200h")
	p.press("Save strategy")
	p.invalid("timeout", "week")
	p.paste("[name=timeout]", "45s")
	p.press("Save strategy")
	p.invalid("step-1-bake", "week")
	p.paste("[name=step-1-bake]", "90m")
	p.paste("[name=step-1-value]", "eu")
	p.press("Save strategy")
	p.invalid("step-1-value", "zone=eu,canary=true")
	p.wantStored("null")

	p.paste("[name=step-1-value]", "region=eu")
	p.press("Add step")
	p.paste("[name=step-2-value]", "100")
	p.press("Save strategy")
	p.invalid("step-2-value", "less than 100")
	p.wantStored("null")
	p.paste("[name=step-2-value]", "50")
	p.click(`[aria-label="Move step 3 up"]`)
	p.focusMatches(`[aria-label="Move step 2 up"]`)
	p.keys(" ")
	p.focusMatches(`[aria-label="Move step 1 up"]`)
	p.click(`[aria-label="Remove step 2"]`)
	p.focusMatches("[name=step-1-target]")
	p.selectIn("onFailure", "hold")
	p.save()
	p.wantStored(`{"steps":[{"percent":50},{"selector":"region=eu","bake":"1h30m0s","approval":true},{"percent":100}],` +
		`"timeout":"45s","bake":"1m0s","tolerate":"1%","on_failure":"hold"}`)
	p.visit(p.cluster.nodes[0].URL() + "/#/default/fleets/edge")
	p.sees("50% of the fleet, then the proxies with region=eu (wait for 1 hour 30 minutes and an approval), then all")
	p.press("Strategy")
}

// keepHiddenFields saves a strategy with parts for which the form has no controls.
func (p *strategyPage) keepHiddenFields() {
	const steps = `"steps":[{"per":"build","percent":0.5},{"per":"zone"},{"percent":100,"bake":"2s"},{"proxies":2}]`
	p.setElsewhere("{" + steps + "}")
	p.sees("0.5% of the fleet")
	p.paste("[name=tolerate]", "2.5")
	p.save()
	p.wantStored(steps + `,"timeout":"30s","bake":"1m0s","tolerate":"2.5%"`)
}

func (p *strategyPage) keepConcurrentChanges() {
	const conflict = "Somebody else changed the strategy"
	p.click("[name=preset][value=now]")
	p.setElsewhere("canary")
	p.sees(conflict, "10% of the fleet")
	p.accessible()
	p.picture("console-strategy-conflict")
	p.press("Save strategy")
	p.sees("Nothing was saved.")
	p.wantStored(`"canary"`)
	p.press("Use their version")
	p.focusMatches("[value=canary]:checked")

	// The page has not heard of this change when the user saves.
	p.does("delay the page's updates", `(() => {
		const real = fetch, resumed = new Promise((resolve) => { window.catchUp = resolve; });
		const isUpdate = (url, init) => !init?.method && /fleets\/edge(\?min_index=\d+)?$/.test(url);
		window.fetch = (url, init) => isUpdate(url, init) ? resumed.then(() => real(url, init)) : real(url, init);
		return "";
	})()`)
	p.click("[name=preset][value=now]")
	p.setElsewhere("zones")
	p.press("Save strategy")
	p.sees(conflict, "Nothing was saved.")
	p.wantStored(`"zones"`)
	p.press("Continue with mine")
	p.lacks(conflict)
	p.save()
	p.wantStored(`"now"`)
	p.does("resume the updates", `catchUp() ?? ""`)
}

// leaveRolloutAlone removes the approval from the strategy while a rollout waits for it.
func (p *strategyPage) leaveRolloutAlone() {
	c := p.cluster
	c.ecpctl(0, fleetYAML(p.t, freePorts(p.t, 1)[0], 80), "apply", "-f", "-", "--fleet", "edge")
	for _, id := range []string{"edge-0", "edge-1"} {
		c.startEnvoy(bootstrap.Options{Proxy: id, Fleet: "edge"})
	}
	p.sees("2 synced", "Healthy")
	p.setElsewhere("steps: [{proxies: 1, approval: true}]")
	c.ecpctl(0, `{"@type": type.googleapis.com/envoy.config.cluster.v3.Cluster, name: added}`, "apply", "-f", "-", "--fleet", "edge")
	p.sees("The rollout of revision 2 is paused, and keeps its steps and approvals")
	p.click("[name=preset][value=now]")
	p.save()
	if f := p.stored(); f.State != wire.RolloutPaused {
		p.t.Errorf("the rollout is %s, want it to wait for its approval", f.State)
	}
}

// TestConsoleStrategyPresets saves each preset as custom steps, which shows what the console takes it for.
func TestConsoleStrategyPresets(t *testing.T) {
	t.Parallel()
	p := openStrategy(t)
	for _, name := range fsm.Strategies() {
		p.setElsewhere(name)
		p.press("History")
		p.lacks("Save strategy")
		p.press("Strategy")
		p.does("show "+name, fmt.Sprintf(`document.querySelector("[value=%s]:checked") ? "" : "another preset"`, name))
		p.click(`[name=preset][value=""]`)
		p.save()
		if got, want := p.stored().Settings.Strategy, presetAsCustom(name); !reflect.DeepEqual(got, want) {
			t.Errorf("%s: the console has %+v, and the node %+v", name, got, want)
		}
	}
}

// presetAsCustom returns the steps and options of a preset, as the API shows those of a custom strategy.
func presetAsCustom(name string) *wire.Strategy {
	duration := func(ms int64) string { return (time.Duration(ms) * time.Millisecond).String() }
	preset := fsm.Preset(name)
	custom := &wire.Strategy{
		Timeout: duration(preset.TimeoutMs), Bake: duration(preset.BakeMs),
		Tolerate: fmt.Sprint(preset.ToleratePercent, "%"), OnFailure: wire.OnFailureReturn,
	}
	for _, s := range preset.Steps {
		step := wire.StrategyStep{Proxies: s.Proxies, Selector: s.Selector, Percent: s.Percent, Approval: s.Approval}
		if s.PerBuild {
			step.Per = wire.PerBuild
		}
		if s.EachZone {
			step.Per = wire.PerZone
		}
		if s.BakeMs > 0 {
			step.Bake = duration(s.BakeMs)
		}
		custom.Steps = append(custom.Steps, step)
	}
	return custom
}
