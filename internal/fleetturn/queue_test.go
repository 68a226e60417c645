package fleetturn

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

const testFleet = "edge"

func take(t *testing.T, q *Queue, name string) Turn {
	t.Helper()
	turn, err := q.Take(t.Context(), Fleet{Name: name})
	if err != nil {
		t.Error(err)
	}
	return turn
}

// nodeOf returns the queue of a node, whose turns have the index 7.
func nodeOf(t *testing.T, leader *Queue) *Queue {
	t.Helper()
	return &Queue{Source: func(_ context.Context, fleet Fleet) Turn {
		return Turn{Index: 7, End: take(t, leader, fleet.Name).End}
	}}
}

func TestOnlyOneFleetWaits(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var q Queue
		first, other := take(t, &q, testFleet), take(t, &q, "other")
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := q.Take(ctx, Fleet{Name: testFleet}); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("a second writer got %v", err)
		}
		first.End()
		other.End()
		if len(q.lines) != 0 {
			t.Errorf("queues remain: %v", q.lines)
		}
	})
}

func TestNodesShareAFleetByTime(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var leader Queue
		var order []string // guarded by the turns
		var writers sync.WaitGroup
		queueWrites := func(name string, count int, each time.Duration) {
			node := nodeOf(t, &leader)
			for range count {
				writers.Go(func() {
					defer take(t, node, testFleet).End()
					order = append(order, name)
					time.Sleep(each)
				})
				synctest.Wait()
			}
		}
		queueWrites("f", 10, Slice/4)
		queueWrites("S", 4, 2*Slice)
		writers.Wait()
		if got, want := strings.Join(order, ""), "ffffSffffSffSS"; got != want {
			t.Errorf("a fast and a slow node wrote in the order %s, want %s", got, want)
		}
	})
}

// An index that was confirmed before a request began may lack a write that its caller has seen.
func TestAnIndexIsNotPassedOn(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		node := nodeOf(t, &Queue{})
		first := take(t, node, testFleet)
		time.AfterFunc(Slice/2, first.End)
		second := take(t, node, testFleet)
		second.End()
		if got := []uint64{first.Index, second.Index}; !slices.Equal(got, []uint64{7, 0}) {
			t.Errorf("the indexes are %v", got)
		}
	})
}

func TestAnIdleNodeYieldsAtOnce(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var leader Queue
		take(t, nodeOf(t, &leader), testFleet).End()
		if len(leader.lines) != 0 {
			t.Error("the node has kept its turn")
		}
	})
}
