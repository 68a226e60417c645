//go:build full

package e2e

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"fmt"
	"regexp"
	"sync"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/agent/agentapi"
)

// scriptedAgent speaks the agents' protocol without an Envoy, so that a test decides when orders end.
type scriptedAgent struct {
	mu    sync.Mutex
	facts agentapi.Facts
	// result is its answer to the current order.
	result agentapi.OrderResult
}

func (a *scriptedAgent) set(change func()) {
	a.mu.Lock()
	defer a.mu.Unlock()
	change()
}

func (a *scriptedAgent) answer(state agentapi.OrderState, detail string) {
	a.set(func() { a.result = agentapi.OrderResult{State: state, Detail: detail} })
}

func startScriptedAgent(t *testing.T, encodedToken, id, installed string) *scriptedAgent {
	key, _ := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	token, err := agentapi.ParseJoinToken(encodedToken)
	if err != nil {
		t.Fatal(err)
	}
	client, err := token.Client(key)
	if err == nil {
		_, err = client.Join(t.Context(), agentapi.JoinRequest{Secret: token.Secret, ID: id})
	}
	if err != nil {
		t.Fatal(err)
	}
	a := &scriptedAgent{result: agentapi.OrderResult{State: agentapi.OrderRunning}, facts: agentapi.Facts{
		Orders: true, InstalledEnvoyVersion: installed, Envoy: &agentapi.Envoy{Version: "1.39.3", State: "live"},
		Health: &agentapi.Health{State: wire.AgentServing},
	}}
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() {
		for ; t.Context().Err() == nil; time.Sleep(500 * time.Millisecond) {
			a.set(func() {
				if r, err := client.Sync(t.Context(), agentapi.SyncRequest{Instance: id, Facts: a.facts}); err == nil {
					a.obey(r)
				}
			})
		}
	})
	return a
}

func (a *scriptedAgent) obey(r *agentapi.SyncResponse) {
	if a.facts.Health.State = wire.AgentServing; r.Drain != nil && r.Drain.Drained {
		a.facts.Health.State = wire.AgentDrained
	}
	if r.Order != nil && (a.facts.Order == nil || a.facts.Order.ID != r.Order.ID) {
		a.facts.Order = &agentapi.OrderResult{ID: r.Order.ID, State: agentapi.OrderRunning}
	}
	// A restart that has begun finishes, even if the order is withdrawn.
	if o := a.facts.Order; o != nil && o.State == agentapi.OrderRunning {
		o.State, o.Detail = a.result.State, a.result.Detail
		if o.State == agentapi.OrderSucceeded {
			a.facts.Envoy.Version = map[string]string{"1.39.3": "1.40.2", "1.40.2": "1.39.3"}[a.facts.Envoy.Version]
		}
	}
}

func (b *browser) tick(name string) {
	b.t.Helper()
	b.does("tick "+name, fmt.Sprintf(`(() => {
		const found = document.querySelector("input[name=%s]");
		return found ? found.click() ?? "" : document.body.innerText;
	})()`, name))
}

func TestConsoleMachines(t *testing.T) {
	t.Parallel()
	key := secretsKey(t)
	c := newCluster(t, 1, "", "--jwt-secret-file", key)
	cas := c.certify()
	c.options[0].Env = append(c.options[0].Env, "PKI_DIR="+cas)
	c.start()
	b := openConsole(t, c.nodes[0].URL()+"/#/default/fleets/edge/machines")
	admin := b.signIn(c, key, "ann", "admin")
	created := c.ecpctl(0, "", "--token", admin, "join-tokens", "create", "edge", "--fleet", "edge", "--uses", "3", "-o", "json")
	token := regexp.MustCompile(`"token": "(.*?)"`).FindStringSubmatch(created)[1]
	first, second := startScriptedAgent(t, token, "edge-1", "1.40.2"), startScriptedAgent(t, token, "edge-2", "1.40.2")
	third := startScriptedAgent(t, token, "edge-3", "")
	b.sees("1.39.3 on 3 machines", "1.40.2 on 2 machines, 1.39.3 on 1 machine")

	t.Log("An upgrade names the machine that is not ready, and stops at a failure.")
	b.press("Upgrade Envoy")
	b.press("Start upgrade")
	b.sees("1 of 3 machines are not ready", "edge-3 its installed Envoy is 1.39.3")
	b.tick("partial")
	b.accessible()
	b.picture("console-upgrade-start")
	b.press("Start upgrade")
	b.sees("Upgrade to Envoy 1.40.2", "0 of 3 machines upgraded; wave 1 of 2", "restarting", "skipped")
	first.answer(agentapi.OrderSucceeded, "")
	second.answer(agentapi.OrderFailed, "the new Envoy exited"+markup)
	b.sees("edge-2: the new Envoy exited"+markup, "1 of 3 machines upgraded", "1.39.3 on 2 machines, 1.40.2 on 1 machine")
	b.accessible()
	b.losesNothingAt320Pixels()
	b.picture("console-upgrade")
	b.click(".tabs a:first-child") // the fleet's Overview
	b.press("Upgrade to Envoy 1.40.2")

	t.Log("A revert can be cancelled.")
	first.answer(agentapi.OrderRunning, "baking")
	b.press("Revert upgrade")
	b.press("Start revert")
	b.sees("Revert from Envoy 1.40.2 to 1.39.3", "baking")
	b.press("Cancel revert")
	b.sees("cancelled by ann")
	first.answer(agentapi.OrderSucceeded, "")
	b.sees("2 of 2 machines reverted")

	t.Log("Draining the last serving machine needs a confirmation.")
	b.press("Drain")
	b.sees("Drain edge-1?", "without --health-address")
	b.paste("[name=message]", "kernel"+markup)
	b.press("Drain machine")
	b.sees("no other proxy of fleet")
	b.tick("force")
	b.accessible()
	b.picture("console-drain")
	b.press("Drain machine")
	third.set(func() {
		third.facts.Envoy.State = agentapi.Unresponsive
		third.facts.LastExit = &agentapi.Exit{Instance: "earlier", Hang: wire.HangMainThread}
	})
	b.press("Machines")
	b.sees("drained", "drain requested by ann", "kernel"+markup, "Envoy does not respond", "killed because of a hung main thread")
	b.does("hide the health of an unresponsive Envoy", `document.querySelector(".agents tbody tr:last-child").innerText.match(/serving/)?.[0] ?? ""`)
	b.accessible()
	b.picture("console-machines")
	b.press("Events")
	b.sees("edge-1 drained: kernel", "upgrade to Envoy 1.40.2: failed in wave 2", "revert of Envoy 1.40.2: cancelled")

	t.Log("A viewer has no buttons.")
	b.press("Sign out ann")
	b.signIn(c, key, "bob", "viewer")
	b.press("Fleets")
	b.press("edge")
	b.sees("Envoy does not respond on edge-3")
	b.press("Show machines")
	b.sees("machines reverted", "drain requested by ann")
	for _, button := range []string{"Upgrade Envoy", "Revert upgrade", "Drain", "Undrain"} {
		b.lacks(button)
	}
	b.press("Sign out bob")
	b.signIn(c, key, "eve", "operator")
	b.press("Machines")
	b.press("Undrain")
	b.lacks("drained")
}
