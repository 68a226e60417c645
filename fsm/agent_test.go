package fsm_test

import (
	"bytes"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

func hashOf(text string) []byte {
	sum := sha256.Sum256([]byte(text))
	return sum[:]
}

// putJoinToken creates a token for one hour in the default tenant. Its secret is its name.
func putJoinToken(name, fleet string, uses uint32, options ...func(*fsmpb.PutJoinToken)) *fsmpb.Command {
	c := &fsmpb.PutJoinToken{
		Tenant: "default", Fleet: fleet, Name: name, Hash: hashOf(name), TtlMs: time.Hour.Milliseconds(), Uses: uses, CreateFleet: true,
	}
	for _, option := range options {
		option(c)
	}
	return &fsmpb.Command{Op: &fsmpb.Command_PutJoinToken{PutJoinToken: c}}
}

func onlyFor(proxy string) func(*fsmpb.PutJoinToken) {
	return func(c *fsmpb.PutJoinToken) { c.Proxy = proxy }
}

func inTenant(tenant string) func(*fsmpb.PutJoinToken) {
	return func(c *fsmpb.PutJoinToken) { c.Tenant = tenant }
}

func ephemeral(c *fsmpb.PutJoinToken) { c.Ephemeral = true }

func revokeJoinToken(name, fleet string) *fsmpb.Command {
	return &fsmpb.Command{Op: &fsmpb.Command_RevokeJoinToken{
		RevokeJoinToken: &fsmpb.RevokeJoinToken{Tenant: "default", Fleet: fleet, Name: name},
	}}
}

// joinAgent enrols a machine, whose name is also its key and its enrolment ID.
func joinAgent(secret, id, machine string) *fsmpb.Command {
	return &fsmpb.Command{Op: &fsmpb.Command_JoinAgent{JoinAgent: &fsmpb.JoinAgent{
		TokenHash: hashOf(secret), Id: id, DefaultId: "hostname", KeyHash: hashOf(machine), Enrolment: machine,
	}}}
}

func removeAgent(id, enrolment string) *fsmpb.Command {
	return &fsmpb.Command{Op: &fsmpb.Command_RemoveAgent{RemoveAgent: &fsmpb.RemoveAgent{Tenant: "default", Id: id, Enrolment: enrolment}}}
}

func recordCrash(id, enrolment, instance string) *fsmpb.Command {
	return &fsmpb.Command{Op: &fsmpb.Command_RecordCrash{RecordCrash: &fsmpb.RecordCrash{
		Tenant: "default", Id: id, Enrolment: enrolment, Crash: &fsmpb.Crash{At: 1, Instance: instance, Signal: strings.Repeat("é", 100)},
	}}}
}

func redeem(id, machine string, issued int64) *fsmpb.Command {
	return &fsmpb.Command{Op: &fsmpb.Command_RedeemInvitation{RedeemInvitation: &fsmpb.RedeemInvitation{
		Id: id, Node: "cp-1", KeyHash: hashOf(machine), IssuedAt: issued, ExpiresAt: issued + int64(15*time.Minute),
	}}}
}

// connectWith connects a proxy with a certificate. The enrolment ID is empty for a hand-issued one.
func (m *machine) connectWith(id, fleet string, stream uint64, fingerprint, enrolment string) {
	m.t.Helper()
	r := connected("default", id, stream, fleet)
	c := r.GetConnected()
	c.Certificate, c.Credential, c.Enrolment = fingerprint, &fsmpb.Certificate{Fingerprint: fingerprint}, enrolment
	m.ok(report("n1", 1, uint64(len(m.log)), r))
}

func (m *machine) disconnectStream(id string, stream uint64) {
	m.t.Helper()
	m.ok(report("n1", 1, uint64(len(m.log)), disconnected("default", id, stream)))
}

// wantAgents compares all agents, each as "id=enrolment", and checks their index and accounting.
func (m *machine) wantAgents(want ...string) {
	m.t.Helper()
	var got []string
	for agent := range m.state.Access().AllAgents() {
		got = append(got, agent.Id+"="+agent.Enrolment)
		if byKey, _ := m.state.Access().AgentByKey(agent.KeyHash); byKey != agent {
			m.t.Errorf("the key of %v leads to %v", agent, byKey)
		}
	}
	if !slices.Equal(got, want) {
		m.t.Errorf("the agents are %v, want %v", got, want)
	}
	wantCounted(m.t, m.state)
	m.snapshotHolds()
}

func TestJoinTokensAdmitEachMachineOnce(t *testing.T) {
	m := newMachine(t)
	if r := m.ok(putJoinToken("k", "edge", 2)); r.ExpiresAt != m.now+int64(time.Hour) || kinds(m.events) != "fleet_put;join_token_put;" {
		t.Errorf("result %v, events %s", r, kinds(m.events))
	}
	m.refused(fsm.CodeTokenNotFound, joinAgent("other", "a", "m1"))
	for _, id := range []string{"a b", "a/b", "a\x00", "..", "\ufeffa", "a\u00a0", "a\u202e", strings.Repeat("a", 254)} {
		m.refused(fsm.CodeInvalid, joinAgent("k", id, "m1"))
	}
	m.ok(joinAgent("k", "a", "m1"))
	m.ok(joinAgent("k", "", "m2"))
	m.refused(fsm.CodeTokenUsed, joinAgent("k", "c", "m3"))

	// A retry returns the first enrolment, even after the token is gone.
	m.ok(revokeJoinToken("k", "edge"))
	retry := joinAgent("k", "a", "m1")
	retry.GetJoinAgent().Enrolment = "second attempt"
	if r := m.ok(retry); !r.Unchanged || r.Agent.Enrolment != "m1" {
		t.Errorf("the retry got %v", r)
	}
	m.ok(putJoinToken("new", "edge", 1))
	if r := m.ok(joinAgent("new", "a", "m1")); !r.Unchanged {
		t.Errorf("an enrolled machine used up a token: %v", r)
	}
	m.refused(fsm.CodeIDTaken, joinAgent("new", "clone", "m1"))
	m.now += int64(time.Hour)
	m.refused(fsm.CodeTokenExpired, joinAgent("new", "c", "m3"))
	m.wantAgents("a=m1", "hostname=m2")

	access := m.state.Access()
	if !access.Enrolled("default", "edge", "a", "m1") || access.Enrolled("default", "mesh", "a", "m1") || access.Enrolled("default", "edge", "a", "m2") {
		t.Error("Enrolled does not compare the fleet and the enrolment ID")
	}
	for ev := range m.state.Events(0) {
		encoded, _ := proto.Marshal(ev)
		for _, hash := range [][]byte{hashOf("k"), hashOf("m1")} {
			if bytes.Contains(encoded, hash) || strings.Contains(data(t, ev), base64.StdEncoding.EncodeToString(hash)) {
				t.Errorf("%v contains a hash", ev)
			}
		}
	}
}

func TestProxyIDsAreNotStolen(t *testing.T) {
	m := newMachine(t)
	m.ok(putJoinToken("edge", "edge", 9))
	m.ok(putJoinToken("mesh", "mesh", 9))
	m.ok(putJoinToken("edge-a", "edge", 1, onlyFor("a")))
	m.ok(putJoinToken("mesh-a", "mesh", 1, onlyFor("a")))
	m.ok(joinAgent("edge", "a", "m1"))
	m.connectWith("a", "edge", 1, "f1", "m1")
	for _, secret := range []string{"edge", "mesh", "mesh-a"} {
		if r := m.refused(fsm.CodeIDTaken, joinAgent(secret, "a", "m2")); !strings.Contains(r.Detail, "`ecpctl agents remove a`") {
			t.Errorf("no remedy: %s", r.Detail)
		}
	}
	m.refused(fsm.CodeForbidden, joinAgent("edge-a", "b", "m2"))
	m.ok(joinAgent("edge-a", "", "m2"))
	if _, old := m.state.Access().AgentByKey(hashOf("m1")); old || kinds(m.events) != "agent_removed;agent_joined;" {
		t.Errorf("the old key is registered: %t; events %s", old, kinds(m.events))
	}
	// The remedy works although the proxy's record stays in the old fleet.
	m.refused(fsm.CodeAgentNotFound, removeAgent("a", "m1"))
	m.ok(removeAgent("a", ""))
	m.ok(joinAgent("mesh", "a", "m3"))

	m.connectWith("plain", "edge", 2, "f2", "")
	m.refused(fsm.CodeIDTaken, joinAgent("mesh", "plain", "m4"))
	m.ok(joinAgent("edge", "plain", "m4"))
	m.wantAgents("a=m3", "plain=m4")
}

// Without the tenant, the suggested command would remove an agent of the default tenant.
func TestRemediesNameTheTenant(t *testing.T) {
	m := newMachine(t)
	m.ok(putTenant("acme"))
	m.ok(putJoinToken("k", "edge", 2, inTenant("acme")))
	m.ok(joinAgent("k", "a", "m1"))
	details := m.refused(fsm.CodeIDTaken, joinAgent("k", "a", "m2")).Detail
	m.ok(joinAgent("k", "b", "m2"))
	details += m.refused(fsm.CodeTokenUsed, joinAgent("k", "c", "m3")).Detail
	for _, want := range []string{
		"`ecpctl --tenant acme agents remove a`",
		"`ecpctl --tenant acme join-tokens create NAME --fleet edge --proxy a`",
		"`ecpctl --tenant acme join-tokens create NAME --fleet edge`",
	} {
		if !strings.Contains(details, want) {
			t.Errorf("%s is missing from: %s", want, details)
		}
	}
}

func TestRevokingACertificateRemovesItsAgent(t *testing.T) {
	m := newMachine(t)
	m.ok(putJoinToken("k", "edge", 9))
	for _, id := range []string{"a", "b", "c"} {
		m.ok(joinAgent("k", id, "m"+id))
	}
	m.connectWith("a", "edge", 1, "old", "ma")
	m.connectWith("a", "edge", 2, "renewed", "ma")
	m.connectWith("b", "edge", 3, "last", "mb")
	m.disconnectStream("b", 3)
	m.connectWith("c", "edge", 4, "fleet-wide", "")
	for _, fingerprint := range []string{"old", "last", "fleet-wide"} {
		m.ok(revoke(fingerprint, 0))
	}
	m.wantAgents("c=mc")
	m.ok(joinAgent("k", "a", "successor"))
	m.ok(revoke("renewed", 0))
	m.wantAgents("a=successor", "c=mc")
}

func TestOnlyEphemeralAgentsExpire(t *testing.T) {
	m := newMachine(t)
	m.ok(putJoinToken("lasting", "edge", 9))
	m.ok(putJoinToken("k", "edge", 9, ephemeral))
	m.ok(joinAgent("lasting", "lasting", "m0"))
	m.ok(joinAgent("k", "never-connected", "m1"))
	if !m.state.Forgettable(m.now+1) || m.state.Forgettable(m.now) {
		t.Error("Forgettable disagrees with ForgetProxies about an agent without a proxy")
	}
	m.ok(joinAgent("k", "gone", "m2"))
	m.ok(joinAgent("k", "live", "m3"))
	for i, id := range []string{"lasting", "gone", "rejoined"} {
		m.connectWith(id, "edge", uint64(i), "", "")
		m.disconnectStream(id, uint64(i))
	}
	m.connectWith("live", "edge", 9, "", "m3")
	before := m.now + 1
	m.ok(joinAgent("k", "rejoined", "m4"))
	for m.state.Forgettable(before) {
		if m.ok(forget(before, 1)); len(m.events) != 1 {
			t.Fatalf("events %s", kinds(m.events))
		}
	}
	m.wantAgents("lasting=m0", "live=m3", "rejoined=m4")
}

// replaceDeparted is a join whose proposer has found the enrolment silent.
func replaceDeparted(secret, id, machine, enrolment string) *fsmpb.Command {
	c := joinAgent(secret, id, machine)
	c.GetJoinAgent().Departed = enrolment
	return c
}

func TestDepartedAgentsAreReplaced(t *testing.T) {
	m := founded(t, fsm.LevelAgents)
	m.ok(putJoinToken("k", "edge", 9, ephemeral))
	m.ok(putJoinToken("mesh", "mesh", 9, ephemeral))
	m.ok(putJoinToken("lasting", "edge", 9))
	m.ok(joinAgent("k", "a", "m1"))
	m.ok(joinAgent("lasting", "b", "m0"))
	m.now += int64(fsm.DepartedAfter)
	replace := replaceDeparted("k", "a", "m2", "m1")
	m.refused(fsm.CodeIDTaken, replace) // older binaries ignore the field
	m.ok(&fsmpb.Command{Op: &fsmpb.Command_RaiseLevel{RaiseLevel: &fsmpb.RaiseLevel{Level: fsm.LevelCanaries}}})
	for _, c := range []*fsmpb.Command{
		joinAgent("k", "a", "m2"), replaceDeparted("k", "a", "m2", "m0"), replaceDeparted("k", "b", "m2", "m0"),
		replaceDeparted("lasting", "a", "m2", "m1"), replaceDeparted("mesh", "a", "m2", "m1"),
	} {
		m.refused(fsm.CodeIDTaken, c)
	}

	// Each sign of life restarts the wait.
	tooEarly := func(c *fsmpb.Command) {
		t.Helper()
		m.now += int64(fsm.DepartedAfter - time.Second)
		m.refused(fsm.CodeIDTaken, c)
		m.now += int64(time.Second)
	}
	m.connectWith("a", "edge", 1, "f1", "m1")
	m.now += int64(fsm.DepartedAfter)
	m.refused(fsm.CodeIDTaken, replace)
	m.disconnectStream("a", 1)
	tooEarly(replace)
	m.ok(recordCrash("a", "m1", "1"))
	tooEarly(replace)
	m.ok(replace)
	if kinds(m.events) != "agent_removed;agent_joined;" || m.state.Access().Enrolled("default", "edge", "a", "m1") {
		t.Errorf("the old certificate is still trusted, or the events are %s", kinds(m.events))
	}
	tooEarly(replaceDeparted("k", "a", "m3", "m2"))
	m.refused(fsm.CodeIDTaken, replaceDeparted("k", "a", "m3", "m1"))
	m.wantAgents("a=m2", "b=m0")
}

func TestAgentsAreDeletedWithTheirFleet(t *testing.T) {
	m := newMachine(t)
	m.ok(putJoinToken("k", "edge", 9))
	m.ok(putJoinToken("other", "edge2", 9))
	m.ok(joinAgent("k", "a", "m1"))
	m.ok(joinAgent("other", "b", "m2"))
	m.refused(fsm.CodeFleetHasProxies, deleteFleet("default", "edge", false))
	m.ok(deleteFleet("default", "edge", true))
	m.ok(putFleet("default", "edge"))
	m.refused(fsm.CodeTokenNotFound, joinAgent("k", "a", "m1"))
	m.wantAgents("b=m2")
}

func TestRestoreInPlaceKeepsCurrentAgents(t *testing.T) {
	m := newMachine(t)
	m.ok(putJoinToken("k", "edge", 2))
	m.ok(putJoinToken("revoked", "edge", 1))
	m.ok(joinAgent("k", "removed", "m1"))
	sum := m.take(m)
	m.ok(removeAgent("removed", ""))
	m.ok(revokeJoinToken("revoked", "edge"))
	m.ok(joinAgent("k", "later", "m2"))
	m.ok(putJoinToken("new", "new-fleet", 2))
	m.ok(joinAgent("new", "of-new-fleet", "m3"))
	m.ok(putTenant("acme"))
	m.ok(putJoinToken("acme", "edge", 2, inTenant("acme")))
	m.ok(joinAgent("acme", "of-new-tenant", "m4"))
	invited := m.now

	m.ok(restore(sum, "e2"))
	m.wantAgents("later=m2", "of-new-fleet=m3")
	m.refused(fsm.CodeTokenUsed, joinAgent("k", "x", "m5"))
	m.refused(fsm.CodeTokenNotFound, joinAgent("revoked", "x", "m5"))
	m.refused(fsm.CodeTokenNotFound, joinAgent("acme", "x", "m5"))
	m.refused(fsm.CodeFleetNotFound, joinAgent("new", "x", "m5"))
	m.state = m.reread(m.state)
	m.refused(fsm.CodeTokenExpired, redeem("earlier", "n1", invited))
	m.ok(redeem("later", "n1", m.now))
}

func TestNewClusterKeepsAgentsButNoTokens(t *testing.T) {
	old := newMachine(t)
	old.ok(putJoinToken("k", "edge", 9, ephemeral))
	old.ok(joinAgent("k", "a", "m1"))
	old.connectWith("a", "edge", 1, "f", "m1")
	m := &machine{t: t, state: fsm.New(), now: old.now + int64(time.Minute)}
	seeded := cluster("c2", "f1")
	seeded.GetInitCluster().SeedSha256 = m.take(old)
	m.ok(seeded)
	m.ok(forget(old.now+1, 9)) // its proxy was connected, and has had no time to reconnect
	m.wantAgents("a=m1")
	m.refused(fsm.CodeTokenNotFound, joinAgent("k", "b", "m2"))
	m.refused(fsm.CodeTokenExpired, redeem("earlier", "n1", old.now))
}

func TestInvitationsAreSingleUse(t *testing.T) {
	m := newMachine(t)
	issued := m.now
	m.ok(redeem("i", "n1", issued))
	m.state = m.reread(m.state)
	if r := m.ok(redeem("i", "n1", issued)); !r.Unchanged {
		t.Errorf("the retry got %v", r)
	}
	m.refused(fsm.CodeTokenUsed, redeem("i", "n2", issued))
	m.now += int64(15 * time.Minute)
	m.refused(fsm.CodeTokenExpired, redeem("i", "n1", issued))
}

func TestCrashesAreRateLimited(t *testing.T) {
	m := newMachine(t)
	m.ok(putJoinToken("k", "edge", 1))
	m.ok(joinAgent("k", "a", "m1"))
	m.refused(fsm.CodeAgentNotFound, recordCrash("a", "former", "1"))
	for i, step := range []struct {
		after    time.Duration
		instance string
		recorded bool
	}{{0, "1", true}, {time.Minute, "2", false}, {9 * time.Minute, "2", true}, {time.Hour, "2", false}} {
		m.now += int64(step.after)
		agent, _ := m.state.Access().Agent("default", "a")
		due := fsm.CrashDue(agent, step.instance, time.Unix(0, m.now))
		if m.ok(recordCrash("a", "m1", step.instance)); due != step.recorded || (len(m.events) == 1) != step.recorded {
			t.Errorf("step %d: due %t, events %s", i, due, kinds(m.events))
		}
	}
	if agent, _ := m.state.Access().Agent("default", "a"); len(agent.Crash.Signal) != 64 {
		t.Errorf("the crash is %v", agent.Crash)
	}
	m.wantAgents("a=m1")
}

func TestEnrolmentIsLimited(t *testing.T) {
	m := newMachine(t)
	for i := range 1000 {
		m.ok(putJoinToken(fmt.Sprint(i), "edge", 1))
	}
	m.refused(fsm.CodeQuotaExceeded, putJoinToken("more", "edge", 1))
	m.ok(joinAgent("0", "a", "m1"))
	m.ok(putJoinToken("more", "edge", 1)) // takes the place of the used one

	m.ok(setBudget(2 * (m.state.UsedBy("default").Content + 100)))
	m.refused(fsm.CodeQuotaExceeded, joinAgent("more", "b", "m2"))
	m.ok(recordCrash("a", "m1", "1"))
	m.ok(removeAgent("a", ""))
	m.ok(joinAgent("more", "b", "m2"))
	m.wantAgents("b=m2")
}

// An older binary sees these commands as unknown and ignores the enrolment ID of a proxy.
func TestAgentsNeedTheirLevel(t *testing.T) {
	m, old := founded(t, fsm.LevelAgents-1), founded(t, fsm.LevelAgents-1)
	for i, c := range []*fsmpb.Command{
		putJoinToken("k", "edge", 1), revokeJoinToken("k", "edge"), joinAgent("k", "a", "m1"), removeAgent("a", ""),
		recordCrash("a", "m1", "1"), redeem("i", "n1", m.now),
	} {
		m.refused(fsm.CodeInvalid, keyed(c, fmt.Sprint(i), "r"))
		old.do(keyed(&fsmpb.Command{}, fmt.Sprint(i), "r"))
	}
	m.connectWith("a", "edge", 1, "f", "m1")
	old.connectWith("a", "edge", 1, "f", "")
	if !bytes.Equal(snapshot(t, m.state), snapshot(t, old.state)) {
		t.Error("the state differs from that of an older binary")
	}
}

func TestHangsNeedTheirFeatureLevel(t *testing.T) {
	for level, want := range map[uint32]string{fsm.LevelCanaries: "", fsm.LevelOperations: "worker"} {
		m, command := founded(t, level), recordCrash("a", "m1", "1")
		command.GetRecordCrash().Crash.Hang = "worker"
		m.ok(putJoinToken("k", "edge", 1))
		m.ok(joinAgent("k", "a", "m1"))
		m.ok(command)
		if agent, _ := m.state.Access().Agent("default", "a"); agent.Crash.Hang != want {
			t.Errorf("at level %d, the crash is %v", level, agent.Crash)
		}
	}
}
