package statecheck

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// replica applies entries and runs a Hasher, in simulated time. That begins at the start of a period.
type replica struct {
	*Hasher

	t      *testing.T
	state  atomic.Pointer[fsm.State]
	hashes atomic.Int64
	stop   func()
	// logged may be read only after stop.
	logged strings.Builder
}

// startReplica starts a replica at index 1. Each hash first calls slowly, unless that is nil.
func startReplica(t *testing.T, slowly func(io.Writer) error) *replica {
	t.Helper()
	r := &replica{t: t}
	identity := &fsmpb.Identity{ClusterId: "c", Epoch: "e"}
	st, _, _ := fsm.New().Apply(1, &fsmpb.Entry{Stamp: time.Now().UnixNano(), Commands: []*fsmpb.Command{
		{Op: &fsmpb.Command_InitCluster{InitCluster: &fsmpb.InitCluster{Identity: identity}}},
	}})
	r.state.Store(st)
	r.Hasher = NewHasher(DefaultPeriod, r.state.Load, slog.New(slog.NewTextHandler(&r.logged, nil)))
	r.write = func(st *fsm.State, w io.Writer) error {
		r.hashes.Add(1)
		if slowly != nil {
			if err := slowly(w); err != nil {
				return err
			}
		}
		return st.WriteSnapshot(w)
	}
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error)
	go func() {
		defer close(done)
		done <- r.Run(ctx)
	}()
	r.stop = func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	}
	t.Cleanup(r.stop)
	return r
}

// apply applies an empty entry with a log time.
func (r *replica) apply(stamp time.Time) {
	before := r.state.Load()
	after, _, _ := before.Apply(before.Index()+1, &fsmpb.Entry{Stamp: stamp.UnixNano()})
	r.Applied(before, after)
	r.state.Store(after)
}

// work applies an entry every ten seconds.
func (r *replica) work(d time.Duration) {
	for range d / (10 * time.Second) {
		time.Sleep(10 * time.Second)
		r.apply(time.Now())
	}
}

func (r *replica) wantIndexes(want ...uint64) {
	r.t.Helper()
	var got []uint64
	for _, c := range r.Checkpoints() {
		got = append(got, c.Index)
	}
	if !slices.Equal(got, want) {
		r.t.Fatalf("checkpoints at %v, want %v", got, want)
	}
}

// takes returns a delay of a hash, in steps of a given length.
func takes(steps int, each time.Duration) func(io.Writer) error {
	return func(w io.Writer) error {
		for range steps {
			time.Sleep(each)
			if _, err := w.Write(nil); err != nil {
				return err
			}
		}
		return nil
	}
}

func TestBusyLogIsHashedOncePerPeriod(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := startReplica(t, nil)
		r.work(65 * time.Minute)
		r.wantIndexes(181, 241, 301, 361)
		if n := r.hashes.Load(); n != 6 {
			t.Errorf("%d hashes in six periods", n)
		}
		if age := r.Checkpoints()[3].Age; age > 5*time.Minute || age < 4*time.Minute {
			t.Errorf("the checkpoint of five minutes ago is %s old", age)
		}
	})
}

func TestIdleLogIsHashedOnceAndStaysCurrent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := startReplica(t, nil)
		time.Sleep(3 * time.Hour)
		r.wantIndexes(1)
		want, err := r.state.Load().Hash()
		if c := r.Checkpoints()[0]; err != nil || c != (Checkpoint{Position: Position{"c", "e", 1}, Hash: want}) {
			t.Errorf("%+v, want the hash %x and no age: %v", c, want, err)
		}
		r.apply(time.Now()) // both the first entry of a period and the end of the log
		time.Sleep(time.Minute)
		r.wantIndexes(1, 2)
		if age := r.Checkpoints()[0].Age; age < time.Minute || age > time.Minute+DefaultPeriod.pollEvery() {
			t.Errorf("the position that the node left a minute ago is %s old", age)
		}
		if n := r.hashes.Load(); n != 2 {
			t.Errorf("%d hashes of two states", n)
		}
	})
}

func TestReplacedStateIsHashedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := startReplica(t, nil)
		time.Sleep(time.Minute)
		r.state.Store(r.state.Load().Recovered("next"))
		time.Sleep(time.Minute)
		r.wantIndexes(1)
		if c := r.Checkpoints()[0]; c.Epoch != "next" {
			t.Errorf("the checkpoint is still that of the old state: %+v", c)
		}
	})
}

func TestNodeWithoutAClusterHasNoCheckpoint(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := startReplica(t, nil)
		r.state.Store(fsm.New())
		time.Sleep(time.Minute)
		r.wantIndexes()
	})
}

func TestHashingPausesAndOnlyTheNewestStateWaits(t *testing.T) {
	for name, c := range map[string]struct {
		slowly      func(io.Writer) error
		took, pause time.Duration
	}{
		"large state":       {takes(50, 10*time.Millisecond), 500 * time.Millisecond, 50 * time.Second},
		"suspended process": {takes(1, time.Hour), time.Hour, pauseFactor * maxStepCost},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := startReplica(t, c.slowly)
				r.apply(time.Now().Add(time.Hour))
				time.Sleep(DefaultPeriod.pollEvery() + c.took + time.Millisecond)
				r.wantIndexes(2)
				r.apply(time.Now().Add(2 * time.Hour))
				r.apply(time.Now().Add(3 * time.Hour))
				time.Sleep(c.pause - time.Second)
				if r.hashes.Load() != 1 {
					t.Fatal("a hash has begun during the pause")
				}
				time.Sleep(time.Second + DefaultPeriod.pollEvery() + c.took)
				r.wantIndexes(2, 4)
			})
		})
	}
}

func TestPauseBeyondAPeriodIsLogged(t *testing.T) {
	for name, c := range map[string]struct {
		steps    int
		isLogged bool
	}{
		"pause of one period": {steps: 600},
		"longer pause":        {steps: 601, isLogged: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := startReplica(t, takes(c.steps, 10*time.Millisecond))
				time.Sleep(time.Minute)
				r.wantIndexes(1)
				r.stop()
				if log := r.logged.String(); strings.Contains(log, "postponed") != c.isLogged {
					t.Errorf("the log is %q, want a postponement: %t", log, c.isLogged)
				}
			})
		})
	}
}

func TestFailedHashGivesNoCheckpoint(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := startReplica(t, func(io.Writer) error { return errors.New("invalid UTF-8") })
		time.Sleep(time.Minute)
		r.wantIndexes()
	})
}

func TestShutdownInterruptsAHash(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := startReplica(t, takes(3600, time.Second))
		time.Sleep(time.Minute)
		began := time.Now()
		r.stop()
		if took := time.Since(began); r.hashes.Load() != 1 || took > time.Second {
			t.Errorf("Run returned after %s, and %d hashes had begun", took, r.hashes.Load())
		}
	})
}
