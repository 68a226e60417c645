package fsm_test

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/test/short"
)

const hour = int64(3600e9)

// past lists the earlier contents of a service, newest first.
func past(s *fsm.State, service string) string {
	var out []string
	for p := range s.PastEndpoints("default", service) {
		out = append(out, fmt.Sprintf("%d:%s", p.Number, p.Endpoints.Body))
	}
	return strings.Join(out, " ")
}

func pastSecret(s *fsm.State, name string) string {
	var out []string
	for p := range s.PastSecrets("default", name) {
		out = append(out, fmt.Sprintf("%d:%s", p.Number, p.Secret.Sealed))
	}
	return strings.Join(out, " ")
}

func wantPast(t testing.TB, got, want string) {
	t.Helper()
	if got != want {
		t.Errorf("the past is %q, want %q", got, want)
	}
}

func TestEndpointsHaveAPast(t *testing.T) {
	m := newMachine(t)
	m.ok(putEndpoints("web", "a"))
	wantPast(t, past(m.state, "web"), "")
	m.ok(putEndpoints("web", "b"))
	m.ok(putEndpoints("web", "b"))
	m.ok(putEndpoints("web", "c"))
	wantPast(t, past(m.state, "web"), "2:b 1:a")
	m.ok(deleteEndpoints("web"))
	wantPast(t, past(m.state, "web"), "3:c 2:b 1:a")
	m.ok(putEndpoints("web", "d"))
	m.ok(putEndpoints("web", "e"))
	wantPast(t, past(m.state, "web"), "4:d 3:c 2:b 1:a")
	wantPast(t, past(m.state, "we"), "")
	wantCounted(t, m.state)
	m.snapshotHolds()
}

func TestSecretsHaveAPastUntilTheyAreDeleted(t *testing.T) {
	m := newMachine(t)
	m.ok(putSecret("tls", "a"))
	m.ok(putSecret("tls", "b"))
	m.ok(putEndpoints("tls", "x")) // the same name, but no secret
	m.ok(putEndpoints("tls", "y"))
	wantPast(t, pastSecret(m.state, "tls"), "1:sealed a")
	m.ok(deleteSecret("tls"))
	wantPast(t, pastSecret(m.state, "tls"), "")
	wantPast(t, past(m.state, "tls"), "1:x")
	if bytes.Contains(snapshot(t, m.state), []byte("sealed")) {
		t.Error("a deleted secret is still stored")
	}
	m.ok(putSecret("tls", "c"))
	wantPast(t, pastSecret(m.state, "tls"), "")
	wantCounted(t, m.state)
	m.snapshotHolds()
}

func TestDeletedEndpoints(t *testing.T) {
	m := newMachine(t)
	deleted := func(after string) string {
		var out []string
		for p := range m.state.DeletedEndpoints("default", after) {
			out = append(out, fmt.Sprintf("%s %d:%s", p.Endpoints.Service, p.Number, p.Endpoints.Body))
		}
		return strings.Join(out, ", ")
	}
	for _, service := range []string{"a", "ab", "b", "c"} {
		m.ok(putEndpoints(service, "1"))
		m.ok(putEndpoints(service, "2"))
		if service != "b" {
			m.ok(deleteEndpoints(service))
		}
	}
	wantPast(t, deleted(""), "a 2:2, ab 2:2, c 2:2")
	wantPast(t, deleted("a"), "ab 2:2, c 2:2")
	wantPast(t, deleted("b"), "c 2:2")
	wantPast(t, deleted("c"), "")
	m.ok(putEndpoints("c", "3"))
	wantPast(t, deleted("a"), "ab 2:2")
}

func TestNoPastBelowItsLevel(t *testing.T) {
	m := founded(t, fsm.LevelBounds-1)
	m.ok(putEndpoints("web", "a"))
	m.ok(putEndpoints("web", "b"))
	wantPast(t, past(m.state, "web"), "")
	m.ok(raiseLevel(fsm.LevelBounds))
	m.ok(putEndpoints("web", "c"))
	wantPast(t, past(m.state, "web"), "1:b")
}

// A program that writes every second does not push out what was good for a long time.
func TestThePastOfABusyService(t *testing.T) {
	m := newMachine(t)
	m.ok(putEndpoints("web", "good"))
	m.now += 50 * hour
	for i := range 3 * 3600 {
		m.now += 1e9
		m.ok(putEndpoints("web", fmt.Sprint("bad", i)))
	}
	if got := past(m.state, "web"); !strings.HasSuffix(got, " 1:good") || len(strings.Fields(got)) > 10+5 {
		t.Errorf("the past is %q", got)
	}
	wantCounted(t, m.state)
}

// TestPastAgreesWithModel compares what stays with a choice among all contents that there ever were: the last ten,
// and for each of the last 24 hours the one that was there for most of it.
func TestPastAgreesWithModel(t *testing.T) {
	t.Parallel()
	type content struct {
		number      uint64
		from, until int64
	}
	choose := func(all []content, now int64) (kept []uint64) {
		keep := map[uint64]bool{}
		for _, c := range all[max(0, len(all)-10):] {
			keep[c.number] = true
		}
		for h := now/hour - 23; h <= now/hour; h++ {
			longest, number := int64(0), uint64(0)
			for _, c := range all {
				if took := min(c.until, (h+1)*hour) - max(c.from, h*hour); took > 0 && took >= longest {
					longest, number = took, c.number
				}
			}
			keep[number] = true
		}
		for _, c := range slices.Backward(all) {
			if keep[c.number] {
				kept = append(kept, c.number)
			}
		}
		return kept
	}
	rapid.Check(t, func(t *rapid.T) {
		s, _, _ := fsm.New().Apply(1, &fsmpb.Entry{Commands: []*fsmpb.Command{cluster("c", "e")}})
		now, since := int64(1_700_000_000e9), int64(0)
		var all []content
		for i := range rapid.IntRange(1, 100).Draw(t, "writes") {
			now += rapid.SampledFrom([]int64{0, 1e9, hour / 7, hour / 2, hour, 5 * hour}).Draw(t, "pause")
			s, _, _ = s.Apply(uint64(i+2), &fsmpb.Entry{Stamp: now, Commands: []*fsmpb.Command{putEndpoints("web", fmt.Sprint(i))}})
			if i > 0 {
				all = append(all, content{uint64(i), since, now})
			}
			since = now
			var got []uint64
			for p := range s.PastEndpoints("default", "web") {
				got = append(got, p.Number)
			}
			if want := choose(all, now); !slices.Equal(got, want) {
				t.Fatalf("%v are kept, want %v of %v", got, want, all)
			}
		}
		wantCounted(t, s)
	})
}

// The past gives way to what is there now, and never refuses a write.
func TestThePastIsBounded(t *testing.T) {
	short.Skip(t)
	m := newMachine(t)
	m.ok(setBudget(8 << 20))
	m.ok(putFleet("default", "edge"))
	m.ok(change("edge", resource(fsm.TypeCluster, "a", "1")))
	m.ok(change("edge", resource(fsm.TypeCluster, "a", "2")))
	for i := range 200 {
		for _, service := range []string{"a", "b", "c"} {
			m.ok(putEndpoints(service, fmt.Sprint(i, strings.Repeat("x", 100<<10))))
		}
		if used := m.state.Used().History; used > m.state.Bounds().History {
			t.Fatalf("after %d rounds the history takes %d bytes", i+1, used)
		}
	}
	wantCounted(t, m.state)
	m.snapshotHolds()
	m.ok(rollback("edge", 1)) // a small history does not give way to it
	kept := strings.Fields(past(m.state, "a"))
	if len(kept) == 0 || len(kept) > 9 || !strings.HasPrefix(kept[0], "199:") {
		t.Errorf("%d contents are kept", len(kept))
	}
	// Without room for any, numbers go on.
	m.ok(setBudget(1000))
	wantPast(t, past(m.state, "a"), "")
	wantCounted(t, m.state)
	m.snapshotHolds()
	m.ok(setBudget(8 << 20))
	m.ok(putEndpoints("a", "small"))
	m.ok(putEndpoints("a", "smaller"))
	if got := past(m.state, "a"); !strings.HasPrefix(got, "201:small 200:") {
		t.Errorf("the past is %.100q", got)
	}
	m.ok(deleteEndpoints("b"))
	m.ok(setBudget(1000))
	m.ok(setBudget(8 << 20))
	m.ok(putEndpoints("b", "1"))
	m.ok(putEndpoints("b", "2"))
	wantPast(t, past(m.state, "b"), "1:1") // nothing of the deleted service is left, its numbers neither
	wantCounted(t, m.state)
	m.snapshotHolds()
}

func TestThePastEndsWithItsTenant(t *testing.T) {
	m := newMachine(t)
	in := func(c *fsmpb.Command) *fsmpb.Command {
		if put := c.GetPutEndpoints(); put != nil {
			put.Tenant = "acme"
		} else {
			c.GetDeleteEndpoints().Tenant = "acme"
		}
		return c
	}
	m.ok(putTenant("acme"))
	empty := m.state.Used()
	m.ok(in(putEndpoints("web", "1")))
	m.ok(in(putEndpoints("web", "2")))
	m.ok(in(deleteEndpoints("web")))
	m.ok(deleteTenant("acme"))
	m.ok(putTenant("acme"))
	for p := range m.state.PastEndpoints("acme", "web") {
		t.Errorf("the next owner of the name has %v", p)
	}
	if m.state.Used() != empty {
		t.Errorf("%+v are used, not %+v", m.state.Used(), empty)
	}
	m.snapshotHolds()
}

// A restore brings back the past, too. What it has replaced is the newest part of it.
func TestRestoreOfThePast(t *testing.T) {
	m := newMachine(t)
	m.ok(putEndpoints("web", "1"))
	m.ok(putEndpoints("web", "2"))
	m.ok(putSecret("tls", "1"))
	m.ok(putSecret("tls", "2"))
	sum := m.take(m)
	m.ok(putEndpoints("web", "3"))
	m.ok(putEndpoints("new", "1"))
	m.ok(putSecret("tls", "3"))
	m.ok(restore(sum, "e2"))
	wantPast(t, past(m.state, "web"), "2:3 1:1")
	wantPast(t, past(m.state, "new"), "1:1")
	wantPast(t, pastSecret(m.state, "tls"), "1:sealed 1")
	wantCounted(t, m.state)
	m.snapshotHolds()
}
