package rollout

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// refusing is a cluster in which Apply returns the same result for all verdicts, until a deadline.
type refusing struct {
	*world

	result  *fsmpb.Result
	until   time.Time
	refused atomic.Int64
}

func (c *refusing) Propose(ctx context.Context, command *fsmpb.Command) (*fsmpb.Result, error) {
	if !time.Now().Before(c.until) {
		return c.world.Propose(ctx, command)
	}
	time.Sleep(time.Millisecond)
	c.refused.Add(1)
	return c.result, nil
}

func TestRefusedVerdictIsRepeatedAfterAPause(t *testing.T) {
	t.Parallel()
	const refusedFor = 20 * time.Second
	for name, c := range map[string]struct {
		result *fsmpb.Result
		pause  time.Duration
	}{
		"ignored": {&fsmpb.Result{Unchanged: true}, retryAfter},
		"failed":  {&fsmpb.Result{Code: string(fsm.CodeApplyFailed), Detail: "a bug"}, minRecheck},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			inWorld(t, 1, "aaa", func(w *world) {
				cluster := &refusing{world: w, result: c.result, until: time.Now().Add(refusedFor)}
				w.stopDriver()
				w.leadThrough(cluster)
				w.change()
				w.sleep(refusedFor + 2*time.Minute)
				if n, most := cluster.refused.Load(), int64(refusedFor/c.pause)+1; n < 2 || n > most {
					w.t.Errorf("the leader has proposed %d verdicts in %v, want 2 to %d", n, refusedFor, most)
				}
				w.want(fsmpb.Rollout_HEALTHY)
			})
		})
	}
}

// overtaking is a cluster in which another writer always gets in just before a partial undo.
type overtaking struct{ *world }

func (c overtaking) Propose(ctx context.Context, command *fsmpb.Command) (*fsmpb.Result, error) {
	v := command.GetStepRollouts().GetVerdicts()[0]
	if isPartial := v.Action == fsmpb.RolloutVerdict_FAIL && v.Newest > 0; isPartial {
		c.mu.Lock()
		c.put(fsm.TypeCluster, fmt.Sprint("c", c.next()), "x")
		c.mu.Unlock()
	}
	return c.world.Propose(ctx, command)
}

// Apply ignores an outdated partial undo. If the leader paused after each, it would never count to its limit.
func TestOutdatedPartialUndoEndsInARollback(t *testing.T) {
	t.Parallel()
	inWorld(t, 1, "aaaaaaaaaaaa", func(w *world) {
		w.stopDriver()
		w.leadThrough(overtaking{w})
		w.setIndependent(fsm.Preset("canary"))
		for range 2 { // they make the next rollout overdue, so that later revisions queue behind it
			w.change()
			w.sleep(100 * time.Second)
		}
		rejected := w.put(fsm.TypeRoute, "r", invalid).Revision
		w.sleep(5 * time.Second)
		newest, _ := w.state.Revision("default", "edge", 0)
		if info := newest.Info; info.RollbackOf != 1 || info.Revision != rejected+maxUndoAttempts+1 {
			w.t.Errorf("revision %d was rejected, and the newest is %v", rejected, info)
		}
	})
}
