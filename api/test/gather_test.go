package api_test

import (
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// partialList is a page of a list that asks the other nodes.
type partialList[T any] struct {
	wire.List[T]
	Missing []wire.MissingNode `json:"missing,omitempty"`
}

func withHungNode(t *testing.T) *rig {
	r := newRig(t, withoutNetwork).withFleet()
	connect(t, r.ledger, "default", "edge", "p", "10.0.0.1:1", 1)
	r.change(cluster("web", ""))
	r.node.answers(syncs("n1", is("p", fsmpb.ProxySync_SYNCED, 1)))
	r.node.set(func(n *node) { n.hung = "n2" })
	return r
}

func TestHungNodeDelaysListsAndStatusesForOneSecond(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := withHungNode(t)
		const proxies = "/api/v1/tenants/default/proxies"
		for _, path := range []string{proxies, fleetPath + "/status", fleetPath + "/rollout"} {
			began := time.Now()
			decoded[map[string]any](r.get(path), 200)
			if took := time.Since(began); took != time.Second {
				t.Errorf("%s took %v", path, took)
			}
		}
		for _, path := range []string{proxies + "/p", proxies + "/p/config"} {
			began := time.Now()
			decoded[map[string]any](r.get(path), 200)
			if took := time.Since(began); took < 5*time.Second {
				t.Errorf("%s gave up on the node after %v", path, took)
			}
		}
		list := decoded[partialList[wire.Proxy]](r.get(proxies), 200)
		if len(list.Items) != 1 || len(list.Missing) != 1 || list.Missing[0].Node != "n2" {
			t.Errorf("list: %+v", list)
		}
		rollout := decoded[wire.Rollout](r.get(fleetPath+"/rollout"), 200)
		if step := rollout.Steps[rollout.Step-1]; step.Proxies != 1 || step.Synced != 0 {
			t.Errorf("the step looks empty or complete: %+v", step)
		}
	})
}

func TestHungNodeAndConcurrentStatuses(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := withHungNode(t)
		var wg sync.WaitGroup
		for range 5 {
			wg.Go(func() {
				began := time.Now()
				got := decoded[wire.FleetStatus](r.get(fleetPath+"/status"), 200)
				if took := time.Since(began); took > 1200*time.Millisecond || got.Converged || len(got.Missing) != 1 {
					t.Errorf("after %v: %+v", took, got)
				}
			})
			wg.Go(func() {
				began := time.Now()
				decoded[wire.FleetStatus](r.get(fleetPath+"/status?wait=1s"), 200)
				if took := time.Since(began); took < 5*time.Second {
					t.Errorf("a wait gave up on the node after %v", took)
				}
			})
			time.Sleep(70 * time.Millisecond)
		}
		wg.Wait()
	})
}

func TestStatusConvergesBesideADeadNode(t *testing.T) {
	t.Parallel()
	r := withHungNode(t)
	r.node.set(func(n *node) {
		healthy := n.gather
		n.hung = ""
		n.gather = func(q *fsmpb.Query) ([]*fsmpb.Answer, map[string]error) {
			answers, _ := healthy(q)
			return answers, map[string]error{"n2": errors.New("connection refused")}
		}
	})
	if got := decoded[wire.FleetStatus](r.get(fleetPath+"/status"), 200); !got.Converged || len(got.Missing) != 1 {
		t.Errorf("%+v", got)
	}
}
