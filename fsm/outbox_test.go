package fsm_test

import (
	"bytes"
	"strconv"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// fillOutbox gives the outbox a limit that its events already exceed.
func (m *machine) fillOutbox() {
	m.t.Helper()
	m.ok(archive(&fsmpb.ArchiveSettings{Enabled: true, MaxOutboxBytes: 1}))
}

// withFullOutbox returns a fleet in the middle of the rollout of revision 3.
func withFullOutbox(t *testing.T, level uint32) *rolling {
	m := rollingAt(t, level, 3)
	m.complete("2")
	m.change("3")
	m.ok(putEndpoints("web", "1"))
	m.ok(putSecret("tls", "1"))
	m.ok(putSource("registry", "api"))
	m.ok(putIssuer("default", "ca", "https://ca.example"))
	m.ok(putCertificate("default", "shop", "ca", "shop.example"))
	m.ok(putJoinToken("k", "edge", 10))
	m.fillOutbox()
	return m
}

func TestFullOutboxKeepsTrafficWorking(t *testing.T) {
	t.Parallel()
	revert := change("edge", resource(fsm.TypeListener, "l", "2"))
	revert.GetChangeFleet().RevertOf = 3
	renew := putCertificate("default", "shop", "ca", "shop.example")
	renew.GetPutCertificate().Renew = true
	unchangedFleet := change("edge", resource(fsm.TypeListener, "l", "3"))
	for name, c := range map[string]*fsmpb.Command{
		"endpoints":         putEndpoints("web", "2"),
		"deleted endpoints": deleteEndpoints("web"),
		"released source":   releaseSource("registry"),
		"secret":            putSecret("tls", "2"),
		"forced renewal":    renew,
		"bundle":            batch(putSecret("tls", "2"), putEndpoints("web", "2"), unchangedFleet),
		"rollback":          rollback("edge", 2),
		"revert":            revert,
		"abort":             control("edge", fsmpb.ControlRollout_ABORT),
		"pause":             control("edge", fsmpb.ControlRollout_PAUSE),
		"promotion":         control("edge", fsmpb.ControlRollout_PROMOTE_FULL),
		"new machine":       joinAgent("k", "a", "a"),
	} {
		t.Run(name, func(t *testing.T) {
			withFullOutbox(t, fsm.LevelSafeDefaults-1).refused(fsm.CodeOutboxFull, c)

			m := withFullOutbox(t, fsm.LevelSafeDefaults)
			before := m.state.Seq()
			m.ok(c)
			if from, to := seqs(t, m.state); from != 1 || to == before {
				t.Errorf("the outbox has events %d to %d, and had 1 to %d", from, to, before)
			}
		})
	}
}

func TestFullOutboxRefusesConfiguration(t *testing.T) {
	t.Parallel()
	m := withFullOutbox(t, fsm.LevelSafeDefaults)
	edit := change("edge", resource(fsm.TypeListener, "l", "4"))
	otherNames := putCertificate("default", "shop", "ca", "other.example")
	otherNames.GetPutCertificate().Renew = true
	endpoints, _ := m.state.Endpoints("default", "web")
	for _, c := range []*fsmpb.Command{
		edit, batch(putEndpoints("web", "2"), edit), otherNames, deleteSecret("tls"), deleteSource("registry", false, true),
		putToken("ci", 0, "default"), putJoinToken("other", "edge", 1),
		putBinding("ann", "ann", fsmpb.Grant_ADMIN, "default", ""),
	} {
		m.refused(fsm.CodeOutboxFull, c)
	}
	if now, _ := m.state.Endpoints("default", "web"); now.Version != endpoints.Version {
		t.Error("a refused batch has changed the endpoints")
	}
}

func TestFullOutboxLetsASiteChangeItsBackends(t *testing.T) {
	t.Parallel()
	site := func(backend string) []*fsmpb.Resource {
		return []*fsmpb.Resource{
			document("Service/default/shop", backend), resource(fsm.TypeCluster, fsm.GeneratedPrefix+"shop", backend),
		}
	}
	withSite := func(level uint32) *machine {
		m := founded(t, level)
		m.ok(putFleet("default", "edge"))
		m.ok(translated(site("10.0.0.1")...))
		m.fillOutbox()
		return m
	}
	withSite(fsm.LevelSafeDefaults-1).refused(fsm.CodeOutboxFull, translated(site("10.0.0.2")...))

	m := withSite(fsm.LevelSafeDefaults)
	m.ok(translated(site("10.0.0.2")...))
	for _, c := range []*fsmpb.Command{
		translated(resource(fsm.TypeCluster, fsm.GeneratedPrefix+"shop", "retranslated")),
		translated(append(site("10.0.0.3"), document("Service/default/new", "1"))...),
		translated(append(site("10.0.0.3"), document("HTTPRoute/default/shop", "1"))...),
		translated(append(site("10.0.0.3"), resource(fsm.TypeListener, "l", "1"))...),
	} {
		m.refused(fsm.CodeOutboxFull, c)
	}
}

func TestFullOutboxLetsTheSiteCheckRevert(t *testing.T) {
	t.Parallel()
	for level, want := range map[uint32]uint64{fsm.LevelSafeDefaults - 1: 3, fsm.LevelSafeDefaults: 4} {
		m := rollingAt(t, level, 3)
		m.complete("2")
		m.complete("3")
		m.fillOutbox()
		m.do(m.reverting(3, 3))
		if got := m.fleet().Revision; got != want {
			t.Errorf("level %d: revision %d, want %d", level, got, want)
		}
	}
}

func TestFullOutboxLetsAnUpgradeBeReverted(t *testing.T) {
	t.Parallel()
	m := withAgents(t, "a")
	m.ok(startUpgrade("o1", "1.2.0", false, "a=1.1.0"))
	m.ok(advanceUpgrade("o1", upgraded, "a"))
	m.fillOutbox()
	m.refused(fsm.CodeOutboxFull, startUpgrade("o2", "1.3.0", false, "a=1.2.0"))
	m.ok(startUpgrade("o2", "", false, "a=1.2.0"))
}

func TestOutboxDropsTheOldestEventsBeyondItsReserve(t *testing.T) {
	const limit, reserve = 8 << 20, 64 << 20
	body := strings.Repeat("x", 4<<20)
	m := newMachine(t)
	m.ok(archive(&fsmpb.ArchiveSettings{Enabled: true, MaxOutboxBytes: limit}))
	for i := range 20 {
		m.ok(putEndpoints("web", strconv.Itoa(i)+body))
		from, _ := seqs(t, m.state)
		fits := (i+1)*len(body) < limit+reserve
		if fits != (from == 1) || m.state.OutboxBytes() > limit+reserve {
			t.Fatalf("after write %d: %d bytes from event %d", i, m.state.OutboxBytes(), from)
		}
	}
	m.refused(fsm.CodeOutboxFull, putTenant("acme")) // dropped events make no room for configuration
	loaded, err := fsm.ReadSnapshot(bytes.NewReader(snapshot(t, m.state)))
	if err != nil {
		t.Fatal(err)
	}
	if loaded.OutboxBytes() != m.state.OutboxBytes() {
		t.Errorf("a snapshot has %d bytes, want %d", loaded.OutboxBytes(), m.state.OutboxBytes())
	}
	m.ok(ack("e1", m.state.Seq()))
	m.ok(putTenant("acme"))
}

func TestOutboxHasNoReserveAtEarlierLevels(t *testing.T) {
	m := founded(t, fsm.LevelSafeDefaults-1)
	m.ok(archive(&fsmpb.ArchiveSettings{Enabled: true}))
	body := strings.Repeat("x", 4<<20)
	for i := range 17 {
		m.ok(putEndpoints("web", strconv.Itoa(i)+body))
	}
	m.fillOutbox()
	if from, _ := seqs(t, m.state); from != 1 {
		t.Errorf("the events before %d were dropped", from)
	}
}
