package fsm_test

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/test/short"
)

// hostTable returns a generated resource with about 300 bytes and a reference for each host.
func hostTable(url string, hosts []int) *fsmpb.Resource {
	res := &fsmpb.Resource{TypeUrl: url, Name: "gateway/tcp-80"}
	for _, host := range hosts {
		name := fmt.Sprintf("host-%d.example.com", host)
		res.Body = protowire.AppendString(append(res.Body, 0x12), strings.Repeat(name, 15))
		referring(res, fsmpb.Reference_ENDPOINTS, name)
	}
	res.Hash = fsm.ResourceHash(res.Body, nil, 0)
	return res
}

func hostRange(first, n int) (hosts []int) {
	for i := range n {
		hosts = append(hosts, first+i)
	}
	return hosts
}

// translation returns a change of the current revision of the fleet edge.
func (m *machine) translation(upsert ...*fsmpb.Resource) *fsmpb.Command {
	var index uint64
	if r, ok := m.state.Revision("default", "edge", 0); ok {
		index = r.Info.Index
	}
	return from(index, forced(translated(append(upsert, document("Gateway/default/web", "1"))...)))
}

func edgeAt(t *testing.T, level uint32) *machine {
	m := founded(t, level)
	m.ok(putFleet("default", "edge"))
	return m
}

// visible returns the revisions of the fleet edge, their resources and their events.
func visible(s *fsm.State) (out []proto.Message) {
	for r := range s.Revisions("default", "edge", 0) {
		out = append(out, r.Info)
		for _, url := range r.Types() {
			for res := range r.Resources(url) {
				body, _ := s.Content("default", "edge", removal(url, res.Name), res.Version)
				out = append(out, res, &fsmpb.Resource{Body: body})
			}
		}
	}
	for ev := range s.Events(0) {
		if ev.Fleet != "" {
			out = append(out, ev)
		}
	}
	return out
}

func randomTableCommand(r *rand.Rand, m *machine, hosts *[]int) *fsmpb.Command {
	at := r.IntN(len(*hosts))
	*hosts = slices.Replace(*hosts, at, min(at+r.IntN(3), len(*hosts)), hostRange(r.IntN(999), 1+r.IntN(2))...)
	url := []string{fsm.TypeRoute, fsm.TypeListener, fsm.TypeTranslationInputs}[r.IntN(3)]
	f, _ := m.state.Fleet("default", "edge")
	c := m.translation(hostTable(url, *hosts))
	switch r.IntN(16) {
	case 0, 1:
		return rollback("edge", r.Uint64N(f.Revision+1))
	case 2:
		return deleting(m.translation(), hostTable(url, nil))
	case 3:
		return m.translation(hostTable(url, (*hosts)[:at])) // often too small for chunks
	case 4:
		return replacing(c)
	case 5:
		return putEndpoints("host-7.example.com", "1")
	case 6:
		return deleteEndpoints("host-7.example.com")
	case 7, 8: // a second change is stale, which reverts the first
		return &fsmpb.Command{Op: &fsmpb.Command_Batch{Batch: &fsmpb.Batch{
			Tenant: "default", Commands: slices.Repeat([]*fsmpb.Command{c}, 1+r.IntN(2)),
		}}}
	case 9:
		c = putFleet("default", "edge")
		c.GetPutFleet().Settings = &fsmpb.FleetSettings{RevisionHistoryLimit: 1 + r.Uint32N(12)}
	}
	return c
}

// TestChunksAreInvisible applies the same commands to a cluster without chunks, and to two nodes of
// one that is upgraded on the way. One of these keeps restarting from snapshots.
func TestChunksAreInvisible(t *testing.T) {
	for seed := range short.Count(uint64(4)) {
		r, hosts := rand.New(rand.NewPCG(seed, 0)), hostRange(0, 150)
		plain, chunked, restarted := edgeAt(t, fsm.LevelChunks-1), edgeAt(t, fsm.LevelChunks-1), edgeAt(t, fsm.LevelChunks-1)
		all, backups, upgrade := []*machine{plain, chunked, restarted}, map[*machine][][]byte{}, r.IntN(20)
		for step := range 80 {
			c := randomTableCommand(r, plain, &hosts)
			short := chunked.state.Compact(c)
			want := plain.do(c)
			if got := chunked.do(short); !proto.Equal(got, want) || !proto.Equal(restarted.do(short), want) ||
				!slices.EqualFunc(chunked.events, plain.events, func(a, b *fsmpb.Event) bool { return proto.Equal(a, b) }) {
				t.Fatalf("seed %d, step %d: the results or the events differ: got %v, want %v", seed, step, got, want)
			}
			if step == upgrade {
				plain.ok(&fsmpb.Command{Op: &fsmpb.Command_SetBudget{SetBudget: &fsmpb.SetBudget{Bytes: 1 << 30}}}) // also one event
				chunked.ok(raiseLevel(fsm.LevelChunks))
				restarted.ok(raiseLevel(fsm.LevelChunks))
			}
			if step%8 != 7 {
				continue
			}
			restarted.state = restarted.reread(restarted.state)
			runtime.GC() // readers must now join the chunks
			if !bytes.Equal(snapshot(t, chunked.state), snapshot(t, restarted.state)) || chunked.state.Used() != restarted.state.Used() {
				t.Fatalf("seed %d, step %d: the nodes differ: %+v, %+v", seed, step, chunked.state.Used(), restarted.state.Used())
			}
			content, used, back := visible(plain.state), plain.state.Used(), r.IntN(16)
			for _, m := range all {
				if u := m.state.Used(); !slices.EqualFunc(visible(m.state), content, proto.Equal) || u.Content != used.Content || u.History > used.History {
					t.Fatalf("seed %d, step %d: the content or the usage differs: got %+v, want %+v", seed, step, u, used)
				}
				backups[m] = append(backups[m], m.take(m))
				if back < len(backups[m]) {
					m.ok(restore(backups[m][back], fmt.Sprint("epoch", step)))
				}
			}
		}
		if got, was := len(snapshot(t, chunked.state)), len(snapshot(t, plain.state)); got >= was {
			t.Errorf("seed %d: the snapshot has %d bytes, and %d without chunks", seed, got, was)
		}
	}
}

// TestChunksAreCounted compares the usage with the memory that revisions and their events take.
func TestChunksAreCounted(t *testing.T) {
	short.Skip(t)
	live := func() int64 {
		var stats runtime.MemStats
		runtime.GC()
		runtime.GC()
		runtime.ReadMemStats(&stats)
		return int64(stats.HeapAlloc)
	}
	for _, edits := range []int{1, 3000} {
		m, hosts, before := edgeAt(t, fsm.LevelChunks), hostRange(0, 3000), live()
		for i := range 101 {
			copy(hosts[i*29%(3001-edits):], hostRange(3000*(i+1), edits))
			c := m.state.Compact(m.translation(hostTable(fsm.TypeRoute, hosts)))
			if size := proto.Size(c); edits == 1 && i > 0 && size > 64<<10 {
				t.Fatalf("change %d has %d bytes", i, size)
			}
			m.ok(c)
			clear(m.log)
		}
		kept, used := len(slices.Collect(m.state.Revisions("default", "edge", 0))), m.state.Used()
		if (kept == 100) != (edits == 1) {
			t.Errorf("%d edits per change: %d revisions are kept", edits, kept)
		}
		m.events = nil
		for range 2 {
			if got := live() - before; got > int64(used.Content+used.History)*5/4 { // the events outlast some revisions
				t.Errorf("%d edits per change: the state takes %d bytes, but counts %+v", edits, got, used)
			}
			m.state = m.reread(m.state)
		}
	}
}

// TestChunksAreFrozen fails if this binary would disagree with released ones. Never update its values.
func TestChunksAreFrozen(t *testing.T) {
	m := edgeAt(t, fsm.LevelChunks)
	m.ok(m.translation(hostTable(fsm.TypeRoute, hostRange(0, 500))))
	c := m.state.Compact(m.translation(hostTable(fsm.TypeRoute, hostRange(1, 500))))
	m.ok(c)
	command, err := proto.Marshal(c)
	if err != nil {
		t.Fatal(err)
	}
	got := fmt.Sprintf("%.8x %.8x %d", sha256.Sum256(command), sha256.Sum256(snapshot(t, m.state)), m.state.Used().History)
	if want := "bffd4744ce3c1e53 8534aa0bc6367dda 44552"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestChunksOfAnotherRevisionAreRefused(t *testing.T) {
	m := edgeAt(t, fsm.LevelChunks)
	m.ok(m.translation(hostTable(fsm.TypeRoute, hostRange(0, 500))))
	c := m.state.Compact(m.translation(hostTable(fsm.TypeRoute, hostRange(0, 501))))
	for _, size := range []int{1, 200, 900} {
		other := edgeAt(t, fsm.LevelChunks) // its revision has the same index
		other.ok(other.translation(hostTable(fsm.TypeRoute, hostRange(1000, size))))
		other.refused(fsm.CodeTranslationStale, c)
	}
	huge := proto.CloneOf(c)
	huge.GetChangeFleet().Upsert[0].Chunks.Numbers = make([]uint32, 1<<20)
	m.refused(fsm.CodeTranslationStale, huge)
	m.ok(c)
	m.refused(fsm.CodeTranslationStale, c)
}
