package fsm_test

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// A tenant's quota in evictionBudget has room for the records of a few deployments.
const (
	evictionBudget = 4 << 20
	deploymentPods = 100
)

// redeploy replaces the pods of a tenant's fleet twenty times, and returns how many of the last ones have a record.
func (m *rolling) redeploy(tenant, fleet string) (recorded int) {
	const last = 20
	pod := func(generation, i int) string { return fmt.Sprintf("pod-%d-%d", last-generation, i) }
	for generation := range last + 1 {
		var reports []*fsmpb.ProxyReport
		for i := range deploymentPods {
			reports = append(reports, connected(tenant, pod(generation, i), 1, fleet), disconnected(tenant, pod(generation-1, i), 1))
		}
		m.report(reports...)
	}
	wantCounted(m.t, m.state)
	for p := range m.state.ProxiesOf(tenant, fleet) {
		recorded += len(p.Streams)
	}
	return recorded
}

func (m *rolling) wantRecord(tenant, id string, want bool) {
	m.t.Helper()
	if _, got := m.state.Proxy(tenant, id); got != want {
		m.t.Errorf("proxy %s/%s has a record: %v, want %v", tenant, id, got, want)
	}
}

func TestEvictionKeepsTheCanaryStep(t *testing.T) {
	m := newRolling(t, 1)
	m.ok(setBudget(evictionBudget))
	m.report(disconnected("default", "p00", 1))
	if n := m.redeploy("default", "edge"); n != deploymentPods {
		t.Fatalf("%d connected proxies have a record", n)
	}
	m.wantRecord("default", "pod-20-0", false)
	m.wantRecord("default", "pod-1-0", true)
	m.change("2")
	if first := m.rollout().Steps[0]; first.Proxies != 1 || first.Reach.All {
		t.Errorf("the first step is %v", first)
	}
}

func TestEvictionNeedsItsLevel(t *testing.T) {
	m := &rolling{machine: founded(t, fsm.LevelEviction-1)}
	m.ok(setBudget(evictionBudget))
	if n := m.redeploy("default", "edge"); n != 0 || m.state.CanRecordProxy("default") {
		t.Errorf("%d connected proxies have a record, or there is room", n)
	}
	m.ok(raiseLevel(fsm.LevelEviction))
	if !m.state.CanRecordProxy("default") {
		t.Error("there is no room at the new level")
	}
}

func TestEvictionSparesCanariesAndAgents(t *testing.T) {
	m := newRolling(t, 3)
	m.ok(setBudget(evictionBudget))
	m.ok(putJoinToken("token", "edge", 1))
	m.ok(joinAgent("token", "machine", "key"))
	m.report(connected("default", "machine", 1, "edge"), disconnected("default", "machine", 1))
	m.change("2")
	canary := m.proxiesFor(2)[0]
	other := "p00"
	if canary == other {
		other = "p01"
	}
	m.report(disconnected("default", other, 1), disconnected("default", canary, 1))
	m.redeploy("default", "pods")
	m.wantRecord("default", canary, true)
	m.wantRecord("default", "machine", true)
	m.wantRecord("default", other, false)
}

func TestEvictionKeepsTheEvidenceOfALostFleet(t *testing.T) {
	for _, level := range []uint32{fsm.LevelEviction, fsm.LevelLostFleets} {
		m := &rolling{machine: founded(t, level)}
		m.ok(setBudget(evictionBudget))
		m.ok(&fsmpb.Command{Op: &fsmpb.Command_PutFleet{PutFleet: &fsmpb.PutFleet{Tenant: "default", Name: "lost"}}})
		m.report(connected("default", "older", 1, "lost"), disconnected("default", "older", 1))
		m.report(connected("default", "newer", 1, "lost"), disconnected("default", "newer", 1))
		m.report(connected("default", "stray", 1, "unknown"), disconnected("default", "stray", 1))
		m.redeploy("default", "pods")
		m.wantRecord("default", "older", false)
		m.wantRecord("default", "stray", false)
		m.wantRecord("default", "newer", level >= fsm.LevelLostFleets)
	}
}

func TestLostFleetsMakeRoomAsALastResort(t *testing.T) {
	m := &rolling{machine: newMachine(t)}
	m.ok(setBudget(evictionBudget))
	const fleets = 10
	for i := range fleets {
		name := fmt.Sprint("lost-", i)
		m.ok(&fsmpb.Command{Op: &fsmpb.Command_PutFleet{PutFleet: &fsmpb.PutFleet{Tenant: "default", Name: name}}})
		m.report(connected("default", name, 1, name), disconnected("default", name, 1))
	}
	for i, kept := 0, true; kept; i++ {
		id := fmt.Sprint("live-", i)
		m.report(connected("default", id, 1, "pods"))
		if _, recorded := m.state.Proxy("default", id); !recorded {
			t.Fatalf("%s has no record", id)
		}
		_, kept = m.state.Proxy("default", "lost-0")
	}
	m.wantRecord("default", "lost-3", true)

	// One command uses up the others, except for a proxy that returns meanwhile.
	reports := []*fsmpb.ProxyReport{connected("default", "first", 1, "pods"), connected("default", "lost-8", 2, "lost-8")}
	for i := range fleets {
		reports = append(reports, connected("default", fmt.Sprint("more-", i), 1, "pods"))
	}
	m.report(reports...)
	m.wantRecord("default", "lost-8", true)
	m.wantRecord("default", "lost-9", false)
	wantCounted(t, m.state)
}

func TestEvictionAcrossTenants(t *testing.T) {
	m := &rolling{machine: newMachine(t)}
	m.ok(setBudget(evictionBudget))
	m.report(connected("default", "modest", 1, "edge"), disconnected("default", "modest", 1))
	for _, tenant := range []string{"a", "b", "c"} {
		m.ok(putTenant(tenant))
		before := m.state.UsedBy("a").Proxies
		if n := m.redeploy(tenant, "edge"); n != deploymentPods {
			t.Errorf("%d connected proxies of tenant %s have a record", n, tenant)
		}
		if tenant == "b" && m.state.UsedBy("a").Proxies != before {
			t.Error("a tenant with departed proxies of its own has evicted those of another")
		}
	}
	m.wantRecord("default", "modest", true)
}

func TestEvictionRemembersCertificates(t *testing.T) {
	m := &rolling{machine: newMachine(t)}
	m.ok(setBudget(evictionBudget))
	certified := connected("default", "certified", 1, "edge")
	certified.GetConnected().Credential = &fsmpb.Certificate{Fingerprint: "f"}
	m.report(certified, disconnected("default", "certified", 1))
	record, _ := m.state.Proxy("default", "certified")
	m.redeploy("default", "edge")
	m.wantRecord("default", "certified", false)

	restored, err := fsm.ReadSnapshot(bytes.NewReader(snapshot(t, m.state)))
	if err != nil {
		t.Fatal(err)
	}
	if at := restored.EvictedCertificateSeenAt(); at != record.ChangedAt {
		t.Errorf("the certificate was seen at %d, want %d", at, record.ChangedAt)
	}
	if m.state.Forgettable(record.ChangedAt) || !m.state.Forgettable(record.ChangedAt+1) {
		t.Error("it does not expire when its record would have")
	}
	m.ok(forget(record.ChangedAt+1, 1))
	if at := m.state.EvictedCertificateSeenAt(); at != 0 {
		t.Errorf("after the retention, the certificate was seen at %d", at)
	}
}
