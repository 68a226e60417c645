package api_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/api"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

const upgradePath = fleetPath + "/upgrade"

// reportUpgrades makes agents report Envoy 1.39.3 and the given facts. Old agents have nil.
func (r *rig) reportUpgrades(facts map[string]*fsmpb.UpgradeReport) {
	answer := &fsmpb.AgentsAnswer{}
	for id, f := range facts {
		answer.Agents = append(answer.Agents, &fsmpb.AgentReport{
			Tenant: "default", Proxy: id, Enrolment: "of " + id, At: time.Now().UnixNano(), Instance: "1",
			EnvoyVersion: "1.39.3", Upgrade: proto.CloneOf(f), Unresponsive: id == "hung",
		})
	}
	r.node.set(func(n *node) {
		n.gather = func(*fsmpb.Query) ([]*fsmpb.Answer, map[string]error) {
			return []*fsmpb.Answer{{Answer: &fsmpb.Answer_Agents{Agents: answer}}}, nil
		}
	})
}

func TestUpgrades(t *testing.T) {
	t.Parallel()
	r := newRig(t, withEnrolment)
	token := decoded[wire.JoinTokenCreated](r.put(joinTokenPath+"k?create=true", `{"uses":9}`), 201).Token
	for _, id := range []string{"a", "busy", "hung", "lacks", "off", "old", "udp"} {
		r.join(token, id)
	}
	ready := &fsmpb.UpgradeReport{Orders: true, InstalledVersion: "1.40.2"}
	facts := map[string]*fsmpb.UpgradeReport{
		"a": ready, "hung": ready, "old": nil, "lacks": {Orders: true}, "busy": {Orders: true, OrderState: "running"},
		"udp": {Orders: true, InstalledVersion: "1.40.2", CannotOverlap: "a listener uses UDP"},
	}
	r.reportUpgrades(facts)
	r.get(upgradePath).is(404)
	r.post(upgradePath+"/cancel", "").refused(wire.CodeNoUpgrade)
	r.post(upgradePath+"/revert", "").refused(wire.CodeNoUpgrade)
	agents := decoded[wire.List[wire.Agent]](r.get(agentsPath), 200).Items
	if agents[0].InstalledEnvoyVersion != "1.40.2" || agents[3].InstalledEnvoyVersion != "1.39.3" {
		t.Errorf("the agents are %+v", agents)
	}

	p := r.post(upgradePath, `{"to":"1.40.2"}`).refused(wire.CodeMachinesNotReady, "busy", "hung", "lacks", "off", "old", "udp")
	for i, want := range []string{"still restarting", "unresponsive", "1.39.3", "offline", "too old", "UDP"} {
		if !strings.Contains(p.Errors[i].Detail, want) {
			t.Errorf("%+v does not say %q", p.Errors[i], want)
		}
	}
	const start = `{"to":"v1.40.2","partial":true}`
	u := decoded[wire.Upgrade](r.post(upgradePath, start, "Idempotency-Key", "k"), 200)
	if again := decoded[wire.Upgrade](r.post(upgradePath, start, "Idempotency-Key", "k"), 200); again.ID != u.ID || u.Bake != "30s" {
		t.Errorf("started %+v, and then %+v", u, again)
	}
	r.post(upgradePath, start).refused(wire.CodeUpgradeRunning)

	want := func(u wire.Upgrade, want string) {
		t.Helper()
		if got := fmt.Sprint(u.To, " ", u.State, " ", u.Machines[len(u.Machines)-1].State, " ", u.Reason); got != want {
			t.Errorf("the upgrade is %q, want %q", got, want)
		}
	}
	ready.Order, ready.OrderState, ready.OrderDetail = u.ID, "waiting", "waiting for revision 7"
	r.reportUpgrades(facts)
	want(decoded[wire.Upgrade](r.get(upgradePath), 200), "1.40.2 running restarting a: waiting for revision 7")
	ready.OrderState = "succeeded"
	r.reportUpgrades(facts)
	want(decoded[wire.Upgrade](r.get(upgradePath), 200), "1.40.2 running upgraded ")
	// The revert would be refused until the leader has recorded the result.
	want(decoded[wire.Upgrade](r.post(upgradePath+"/cancel", ""), 200), "1.40.2 cancelled restarting cancelled by "+u.By)
	r.node.ledger.apply(&fsmpb.Command{Op: &fsmpb.Command_AdvanceUpgrade{AdvanceUpgrade: &fsmpb.AdvanceUpgrade{
		Tenant: "default", Fleet: "edge", Order: u.ID, Results: []*fsmpb.UpgradeMachine{{Id: "a", State: fsmpb.UpgradeMachine_UPGRADED}},
	}}})
	want(decoded[wire.Upgrade](r.post(upgradePath+"/revert", `{"batch":"3","bake":"0s"}`), 200), "1.39.3 succeeded upgraded ")
}

func TestUpgradeNamesAPausedRollout(t *testing.T) {
	t.Parallel()
	r := newRig(t, withEnrolment)
	r.join(decoded[wire.JoinTokenCreated](r.put(joinTokenPath+"k?create=true", ""), 201).Token, "a")
	r.reportUpgrades(map[string]*fsmpb.UpgradeReport{"a": {Orders: true, InstalledVersion: "1.40.2"}})
	connect(t, r.node.ledger, "default", "edge", "a", "10.0.0.1:1", 1)
	connect(t, r.node.ledger, "default", "edge", "b", "10.0.0.2:1", 2)
	r.change(cluster("web", ""))
	r.post(fleetPath+"/rollout/pause", "").is(200)
	if u := decoded[wire.Upgrade](r.post(upgradePath, `{"to":"1.40.2"}`), 200); !strings.Contains(u.Reason, "rollout is paused") {
		t.Errorf("the upgrade is %+v", u)
	}
}

func TestUpgradeRequestsAreChecked(t *testing.T) {
	t.Parallel()
	r := newRig(t).withFleet()
	for body, path := range map[string]string{
		`{}`: "to", `{"to":"latest"}`: "to", `{"to":"1.40/../sh"}`: "to", `{"to":"1.40 -x"}`: "to",
		`{"to":"1.40.2","batch":"0"}`: "batch", `{"to":"1.40.2","batch":"101%"}`: "batch", `{"to":"1.40.2","batch":"2.5%"}`: "batch",
		`{"to":"1.40.2","bake":"-1s"}`: "bake", `{"to":"1.40.2","bake":"2h"}`: "bake", `{"to":"1.40.2","bake":"30"}`: "bake",
	} {
		r.post(upgradePath, body).refused(wire.CodeInvalid, path)
	}
	r.post(upgradePath+"/revert", `{"to":"1.39.3"}`).refused(wire.CodeUnknownField, "to")

	r = newRig(t, withSecret)
	r.put(fleetPath, "{}", "Authorization", mint(t, "root", "", "admin")).is(201)
	other := mint(t, "ann", "default", "operator", func(c *api.Claims) { c.Fleet = "mesh" })
	r.post(upgradePath+"/cancel", "", "Authorization", other).refused(wire.CodeFleetNotFound)
}
