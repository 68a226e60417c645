package controller

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
)

// leaseServer stores a Lease as an API server does.
type leaseServer struct {
	mu    sync.Mutex
	lease coordinationv1.Lease
}

// replica competes for the Lease until it is stopped. Its work takes a while to end.
type replica struct {
	server           *leaseServer
	stop             func()
	leading, offline atomic.Bool
	terms            atomic.Int32
}

func (r *replica) reach(ctx context.Context) error {
	if r.offline.Load() {
		<-ctx.Done()
	}
	time.Sleep(10 * time.Millisecond)
	return ctx.Err()
}

func (r *replica) get(ctx context.Context) (*coordinationv1.Lease, error) {
	if err := r.reach(ctx); err != nil {
		return nil, err
	}
	r.server.mu.Lock()
	defer r.server.mu.Unlock()
	if r.server.lease.ResourceVersion == "" {
		return nil, apierrors.NewNotFound(coordinationv1.Resource("leases"), "")
	}
	return r.server.lease.DeepCopy(), nil
}

func (r *replica) put(ctx context.Context, lease *coordinationv1.Lease) error {
	if err := r.reach(ctx); err != nil {
		return err
	}
	r.server.mu.Lock()
	defer r.server.mu.Unlock()
	if lease.ResourceVersion != r.server.lease.ResourceVersion {
		return apierrors.NewConflict(coordinationv1.Resource("leases"), "", nil)
	}
	r.server.lease = *lease.DeepCopy()
	r.server.lease.ResourceVersion += "1"
	return nil
}

// elect starts two replicas together, and fails the test if they ever work at the same time.
func elect(t *testing.T, windDown time.Duration) (leader, standby *replica) {
	server, working := &leaseServer{}, new(atomic.Int32)
	start := func(identity string) *replica {
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		r := &replica{server: server, stop: func() { cancel(); running.Wait() }}
		e := &election{store: r, identity: identity, log: slog.New(slog.DiscardHandler)}
		running.Go(func() {
			for ctx.Err() == nil {
				_ = e.lead(ctx, func(term context.Context) error {
					if working.Add(1) > 1 {
						t.Error("two replicas lead")
					}
					r.terms.Add(1)
					r.leading.Store(true)
					<-term.Done()
					time.Sleep(windDown)
					r.leading.Store(false)
					working.Add(-1)
					return nil
				})
			}
		})
		t.Cleanup(r.stop)
		return r
	}
	leader, standby = start("a"), start("b")
	time.Sleep(time.Hour)
	if standby.leading.Load() {
		leader, standby = standby, leader
	}
	if !leader.leading.Load() || leader.terms.Load()+standby.terms.Load() != 1 {
		t.Fatal("no replica has led for the whole hour")
	}
	return leader, standby
}

// maxPoll is the longest time between two attempts of a standby.
const maxPoll = 5 * time.Second

func TestElectionReleasesAfterTheWork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		leader, standby := elect(t, 4*leaseDuration)
		leader.stop()
		time.Sleep(maxPoll)
		if !standby.leading.Load() {
			t.Error("the standby has not taken over")
		}
	})
}

func TestElectionReplacesAnUnreachableLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		leader, standby := elect(t, time.Second)
		leader.offline.Store(true)
		time.Sleep(renewDeadline - time.Second)
		if !leader.leading.Load() {
			t.Error("the leader has stopped before its deadline")
		}
		time.Sleep(leaseDuration - renewDeadline + 2*maxPoll)
		if leader.leading.Load() || !standby.leading.Load() {
			t.Error("the standby has not taken over")
		}
	})
}

func TestElectionYieldsToAnotherHolder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		leader, standby := elect(t, 0)
		leader.server.mu.Lock()
		leader.server.lease.Spec.HolderIdentity = new("c")
		leader.server.lease.ResourceVersion += "1"
		leader.server.mu.Unlock()
		time.Sleep(leaseDuration - time.Second)
		if leader.leading.Load() || standby.leading.Load() {
			t.Error("a replica leads although another holds the Lease")
		}
		time.Sleep(2 * maxPoll)
		if !leader.leading.Load() && !standby.leading.Load() {
			t.Error("no replica has taken the expired Lease")
		}
	})
}
