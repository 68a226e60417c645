//go:build full

package cluster

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// One service's endpoints, written again and again, leave a log of at most three times the state on disk, and
// not thousands of copies.
func TestLargeWritesKeepTheLogSmall(t *testing.T) {
	simulated(t, func(t *testing.T) {
		s := newSites(t, 1, nil)[0]
		s.up()
		awaitReady(t, s)
		padding := strings.Repeat("x", 2<<20)
		for i := range 180 {
			body := []byte(fmt.Sprint(i) + padding)
			applied(t, s.node, &fsmpb.Command{Op: &fsmpb.Command_PutEndpoints{PutEndpoints: &fsmpb.PutEndpoints{
				Tenant: "default", Service: "web", Body: body, Hash: fsm.ResourceHash(body, nil, 0),
			}}})
			time.Sleep(50 * time.Millisecond) // as long as a slow disk takes
		}
		stores := s.node.rt.Load().stores
		testkit.Until(t, "the log is cut", func() bool {
			_, size, err := stores.NewestSnapshot()
			return err == nil && size < 80<<20 && stores.LogBytes(0) < 3*size
		})
		info, err := os.Stat(filepath.Join(s.cfg.DataDir, "raft.db"))
		if err != nil {
			t.Fatal(err)
		}
		if info.Size() > 250<<20 {
			t.Errorf("the log's file has %d bytes after 360 MB of writes", info.Size())
		}
	})
}

func TestCostlyReplayCausesASnapshot(t *testing.T) {
	simulated(t, func(t *testing.T) {
		s := newSites(t, 1, nil)[0]
		s.up()
		awaitReady(t, s)
		applied(t, s.node, &fsmpb.Command{Op: &fsmpb.Command_PutFleet{PutFleet: &fsmpb.PutFleet{Tenant: "default", Name: "edge"}}})
		time.Sleep(time.Minute) // past any snapshot that the bootstrap causes
		s.node.machine.replayBytes.Store(maxReplay * snapshotAfter)
		res := &fsmpb.Resource{TypeUrl: fsm.TypeCluster, Name: "a", Body: []byte("a"), Hash: fsm.ResourceHash([]byte("a"), nil, 0)}
		applied(t, s.node, &fsmpb.Command{Op: &fsmpb.Command_ChangeFleet{ChangeFleet: &fsmpb.ChangeFleet{
			Tenant: "default", Fleet: "edge", Upsert: []*fsmpb.Resource{res},
		}}})
		written := s.node.State().Index()
		testkit.Until(t, "a snapshot has the change", func() bool {
			index, _, err := s.node.rt.Load().stores.NewestSnapshot()
			return err == nil && index >= written && s.node.machine.replayBytes.Load() == 0
		})
	})
}
