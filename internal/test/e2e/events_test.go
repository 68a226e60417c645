//go:build full

package e2e

import (
	"context"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// TestEventsOverDeadNodes: a client follows events while other clients write. The test kills
// the node that serves it, again and again. The client must get every event exactly once.
func TestEventsOverDeadNodes(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3, "")
	follower, err := client.New(client.Options{Servers: c.urls})
	if err != nil {
		t.Fatal(err)
	}
	defer follower.Close()
	w := &writer{c: c}
	ctx, stop := context.WithCancel(t.Context())
	written := make(chan struct{})
	go func() {
		defer close(written)
		for i := 0; ctx.Err() == nil; i++ {
			_ = w.write(i % 3) // writes to a dead node fail
			time.Sleep(5 * time.Millisecond)
		}
	}()
	defer func() { stop(); <-written }()

	reading, giveUp := context.WithCancel(t.Context())
	defer giveUp()
	// The deadline applies to each event, so that the test needs no minimum write rate.
	deadline := time.AfterFunc(testkit.Patience, giveUp)
	defer deadline.Stop()
	const span = 150
	next, kills := uint64(1), 0
	for ev, err := range follower.Events(reading, client.EventQuery{Since: "0"}) {
		if err != nil {
			t.Fatalf("waiting for event %d: %v", next, err)
		}
		deadline.Reset(testkit.Patience)
		if ev.TenantSeq != next {
			t.Fatalf("got event %d, want %d", ev.TenantSeq, next)
		}
		if next++; next%span != 0 {
			continue
		}
		if kills == 4 {
			break
		}
		node := kills % 3 // the client starts at the first node, and moves to the next one when its node dies
		kills++
		c.kill(node)
		c.start()
	}
	t.Logf("got %d events in order, while %d nodes were killed", next-1, kills)
}
