package fsm_test

import (
	"slices"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

func retire(index uint64, ids ...string) *fsmpb.Command {
	return &fsmpb.Command{By: "cluster", Op: &fsmpb.Command_RetireProxies{RetireProxies: &fsmpb.RetireProxies{
		Tenant: "default", Fleet: "edge", Ids: ids, Index: index,
	}}}
}

func dropAliveAt(lastAlive int64) *fsmpb.Command {
	return &fsmpb.Command{Op: &fsmpb.Command_DropNode{DropNode: &fsmpb.DropNode{Node: "n1", ThroughStart: 1, LastAlive: lastAlive}}}
}

func TestLostStreamsEndWithLastSignOfLife(t *testing.T) {
	t.Parallel()
	// The times are relative to the node's newest stream. The loss is recorded an hour after that.
	for name, c := range map[string]struct {
		level       uint32
		alive, want time.Duration
		recorded    bool
	}{
		"usual":           {level: fsm.LevelAvailability, alive: time.Minute, want: time.Minute, recorded: true},
		"outdated":        {level: fsm.LevelAvailability, alive: -24 * time.Hour, recorded: true},
		"in the future":   {level: fsm.LevelAvailability, alive: 2 * time.Hour},
		"below the level": {level: fsm.LevelAvailability - 1, alive: time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m := founded(t, c.level)
			m.ok(report("n1", 1, 1, connected("default", "old", 1, "edge")))
			m.now += int64(48 * time.Hour)
			m.ok(report("n1", 1, 2, connected("default", "new", 2, "edge")))
			newest := m.now
			m.now += int64(time.Hour)
			m.ok(dropAliveAt(newest + int64(c.alive)))
			var want int64
			if c.recorded {
				want = newest + int64(c.want)
			}
			if len(m.events) != 2 {
				t.Fatalf("got the events %v", m.events)
			}
			for _, ev := range m.events {
				if got := ev.GetProxyDisconnected().GetEndedAt(); got != want || ev.At != m.now {
					t.Errorf("got %v, want the end %d and the log time %d", ev, want, m.now)
				}
			}
		})
	}
}

func TestLateConnections(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		level       uint32
		id          string
		delay, want time.Duration
	}{
		"late":                {level: fsm.LevelAvailability, id: "p", delay: time.Minute, want: time.Minute},
		"prompt":              {level: fsm.LevelAvailability, id: "p", delay: time.Second},
		"before the record":   {level: fsm.LevelAvailability, id: "p", delay: 24 * time.Hour, want: time.Hour},
		"new proxy":           {level: fsm.LevelAvailability, id: "new", delay: time.Minute},
		"below the level":     {level: fsm.LevelAvailability - 1, id: "p", delay: time.Minute},
		"clock in the future": {level: fsm.LevelAvailability, id: "p", delay: -time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m := founded(t, c.level)
			m.ok(report("n1", 1, 1, connected("default", "p", 1, "edge")))
			applied := m.now + int64(time.Hour)
			m.now = applied - int64(time.Millisecond)
			r := connected("default", c.id, 1, "edge")
			r.QueuedAt = applied - int64(c.delay)
			m.ok(report("n2", 1, 1, r))
			want := &fsmpb.ProxyConnected{}
			if c.want > 0 {
				want = &fsmpb.ProxyConnected{OpenedAt: applied - int64(c.want), OtherStreams: 1}
			}
			if got := m.events[0].GetProxyConnected(); got.OpenedAt != want.OpenedAt || got.OtherStreams != want.OtherStreams {
				t.Errorf("got %v, want %v", got, want)
			}
		})
	}
}

// withDepartures returns a fleet with the connected proxy "stays", and the disconnected "a" and "b".
func withDepartures(t *testing.T, level uint32) *machine {
	t.Helper()
	m := founded(t, level)
	m.ok(report("n1", 1, 1,
		connected("default", "stays", 1, "edge"), connected("default", "a", 2, "edge"), connected("default", "b", 3, "edge"),
		connected("default", "foreign", 4, "other"),
		disconnected("default", "a", 2), disconnected("default", "b", 3), disconnected("default", "foreign", 4)))
	return m
}

func TestRetireProxies(t *testing.T) {
	t.Parallel()
	m := withDepartures(t, fsm.LevelAvailability)
	left := m.now
	examined := m.state.Index()
	m.ok(report("n1", 1, 2, connected("default", "b", 5, "edge"), disconnected("default", "b", 5)))

	m.ok(retire(examined, "stays", "a", "a", "b", "foreign", "unknown"))
	retiredAt := m.now
	if len(m.events) != 1 || !slices.Equal(m.events[0].GetProxiesRetired().GetProxies(), []string{"a"}) {
		t.Fatalf("got the events %v, want one that retires only a", m.events)
	}
	if a, _ := m.state.Proxy("default", "a"); a.RetiredAt != retiredAt || a.ChangedAt != left {
		t.Errorf("got %v, want it retired at %d and last changed at %d", a, retiredAt, left)
	}
	if !m.ok(retire(examined, "a")).Unchanged {
		t.Error("a proxy was retired twice")
	}

	back := connected("default", "a", 6, "edge")
	back.GetConnected().Build = "1.41"
	m.ok(report("n1", 1, 3, back))
	if ev := m.events[0].GetProxyConnected(); ev.RetiredAt != retiredAt || ev.PreviousBuild != "1.40" {
		t.Errorf("the return has the event %v", ev)
	}
	if a, _ := m.state.Proxy("default", "a"); a.RetiredAt != 0 {
		t.Errorf("a connected proxy is retired: %v", a)
	}
}

func TestRetiredIDInAnotherFleetIsNoReturn(t *testing.T) {
	t.Parallel()
	m := withDepartures(t, fsm.LevelAvailability)
	m.ok(retire(m.state.Index(), "a"))
	m.ok(report("n1", 1, 2, connected("default", "a", 5, "other")))
	if ev := m.events[0].GetProxyConnected(); ev.RetiredAt != 0 {
		t.Errorf("got the event %v", ev)
	}
}

func TestEmptyFleetRetiresNoProxy(t *testing.T) {
	t.Parallel()
	m := withDepartures(t, fsm.LevelAvailability)
	examined := m.state.Index()
	m.ok(report("n1", 1, 2, disconnected("default", "stays", 1)))
	if !m.ok(retire(examined, "a")).Unchanged {
		t.Errorf("got the events %v", m.events)
	}
}

func TestRetireProxiesNeedsLevel(t *testing.T) {
	t.Parallel()
	m := withDepartures(t, fsm.LevelAvailability-1)
	if result := m.do(retire(m.state.Index(), "a")); result.Code == "" || len(m.events) > 0 {
		t.Errorf("got %v and the events %v", result, m.events)
	}
}
