package fsm_test

import (
	"slices"
	"testing"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// label creates a revision that changes only a document, unless the document is the same.
func (m *rolling) label(body string) {
	m.t.Helper()
	m.ok(translated(document("Namespace/shop", body)))
}

func (m *rolling) document() string {
	res, _ := m.current().Resource(fsm.TypeDocument, "Namespace/shop")
	return string(res.GetBody())
}

func TestDocumentOnlyRevisionNeedsNoTrial(t *testing.T) {
	t.Parallel()
	m := newRolling(t, 5)
	m.strategy(&fsmpb.Strategy{Steps: []*fsmpb.StrategyStep{{Proxies: 5, Approval: true}}, TimeoutMs: 1000})
	m.label("1")
	m.delivers(2, 2, 5)
	if r := m.rollout(); r.To != 2 || r.State != fsmpb.Rollout_HEALTHY || r.SpreadAt == 0 || m.fleet().Proof.UnprovedSince != 0 {
		t.Errorf("%v, %v", r, m.fleet().Proof)
	}
	m.label("2")
	m.ok(rollback("edge", 2))
	m.delivers(4, 4, 5)
}

func TestDocumentOnlyRevisionProvesNothing(t *testing.T) {
	t.Parallel()
	m := newRolling(t, 20)
	m.strategy(fsm.Preset("canary"))
	m.change("2")
	m.advance()
	m.ok(control("edge", fsmpb.ControlRollout_PAUSE))
	reached := m.proxiesFor(2)

	m.label("during a pause")
	m.delivers(1, 1, 20-len(reached))
	if r := m.rollout(); r.State != fsmpb.Rollout_PAUSED || r.Step != 1 || !slices.Equal(m.proxiesFor(3), reached) {
		t.Fatalf("%v", r)
	}
	if r, _ := m.state.Rollout("default", "edge", 2); r.SupersededBy != 3 {
		t.Errorf("%v", r)
	}
	m.ok(control("edge", fsmpb.ControlRollout_RESUME))
	for m.rollout().SpreadAt == 0 {
		m.advance()
	}

	since := m.fleet().Proof.BakingSince
	m.strategy(&fsmpb.Strategy{Steps: []*fsmpb.StrategyStep{{Percent: 100}}, TimeoutMs: 1000})
	m.label("during the bake time")
	m.delivers(4, 1, 20)
	if p := m.fleet().Proof; p.Baking != 4 || p.BakingSince != since || m.rollout().Strategy.Preset != "canary" {
		t.Fatalf("%v, %v", p, m.rollout())
	}
	m.bake()
	m.delivers(4, 4, 20)
	for r := range m.state.Rollouts("default", "edge") {
		if r.EndedAt == 0 {
			t.Errorf("not ended: %v", r)
		}
	}
}

func TestDocumentOnlyRevisionWithAStrategy(t *testing.T) {
	t.Parallel()
	m := newRolling(t, 5)
	m.change("2")
	c := translated(document("Namespace/shop", "1"))
	c.GetChangeFleet().Strategy = fsm.Preset("now")
	m.ok(c)
	m.delivers(3, 1, 5)
}

func TestDocumentOnlyRevisionKeepsWaiting(t *testing.T) {
	t.Parallel()
	m := newRolling(t, 5)
	m.serves("2", "tls")
	m.label("1")
	m.waits(true)
	m.delivers(1, 1, 5)
	m.ok(putSecret("tls", "1"))
	m.delivers(3, 1, 1)
}

func TestAutomaticRollbackRestoresDocuments(t *testing.T) {
	t.Parallel()
	m := newRolling(t, 5)
	m.label("good")
	m.ok(translated(resource(fsm.TypeListener, "l", "bad"), document("Namespace/shop", "bad")))
	m.label("still bad")
	m.report(rejects(m.proxiesFor(4)[0], 4))
	m.rollBackRejected()
	m.delivers(5, 5, 5)
	if m.listener() != "1" || m.document() != "good" {
		t.Fatalf("listener %q, document %q", m.listener(), m.document())
	}
	m.label("later")
	m.delivers(6, 6, 5)
}

func TestCanariesAreChosenWithoutDocuments(t *testing.T) {
	t.Parallel()
	for _, id := range []string{"p00", "p01"} {
		m := newRolling(t, 2)
		m.report(asks(id, fsm.TypeListener))
		m.change("2")
		want := m.proxiesFor(2)

		m = newRolling(t, 2)
		m.report(asks(id, fsm.TypeListener))
		m.ok(translated(resource(fsm.TypeListener, "l", "2"), document("Namespace/shop", "1")))
		if got := m.proxiesFor(2); !slices.Equal(got, want) {
			t.Errorf("the canary is %v, but %v without a document", got, want)
		}
	}
}
