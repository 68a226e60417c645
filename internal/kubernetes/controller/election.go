package controller

import (
	"context"
	"errors"
	"log/slog"
	"reflect"
	"sync"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/util/retry"
	"k8s.io/utils/ptr"
)

// The timing of leader election, as in Kubernetes' own controllers. A leader stops retryPeriod plus
// renewDeadline after its last renewal, which is before the other replicas may take over.
const leaseDuration, renewDeadline, retryPeriod = 15 * time.Second, 10 * time.Second, 2 * time.Second

var errLeaseHeld = errors.New("another replica holds the Lease")

// leaseStore reads and writes one Lease.
type leaseStore interface {
	get(ctx context.Context) (*coordinationv1.Lease, error)
	// put creates a Lease without a resourceVersion. It fails if the Lease has changed since it was read.
	put(ctx context.Context, lease *coordinationv1.Lease) error
}

// election elects a leader among the replicas. It uses a Lease as client-go's leaderelection does,
// so replicas of both kinds can compete; that package links every API group of Kubernetes.
type election struct {
	store    leaseStore
	identity string
	log      *slog.Logger

	// seen is the last Lease read, and seenAt is when it was first read. Expiry is measured from
	// seenAt, because the timestamps in the Lease come from another machine's clock.
	seen   coordinationv1.LeaseSpec
	seenAt time.Time
}

// lead waits for the Lease and runs work, whose context ends when the Lease is lost. It returns nil
// without running work if the context ends first.
func (e *election) lead(ctx context.Context, work func(context.Context) error) error {
	acquired := time.Now()
	for e.claim(ctx) != nil {
		select {
		case <-ctx.Done():
			return nil
		case acquired = <-time.After(wait.Jitter(retryPeriod, 1.2)):
		}
	}
	term, endTerm := context.WithCancel(ctx)
	// The Lease is renewed until work has returned, and only then released.
	holding, resign := context.WithCancel(context.WithoutCancel(ctx))
	var renewing sync.WaitGroup
	renewing.Go(func() {
		defer endTerm()
		e.renew(holding, acquired)
	})
	err := work(term)
	resign()
	renewing.Wait()
	e.release(context.WithoutCancel(ctx))
	return err
}

// renew returns when the Lease is lost or the context ends.
func (e *election) renew(ctx context.Context, renewed time.Time) {
	for ctx.Err() == nil {
		valid, cancel := context.WithDeadline(ctx, renewed.Add(retryPeriod+renewDeadline))
		err := wait.PollUntilContextCancel(valid, retryPeriod, false, func(ctx context.Context) (bool, error) {
			renewed = time.Now()
			err := e.claim(ctx)
			if errors.Is(err, errLeaseHeld) {
				return false, err
			}
			return err == nil, nil
		})
		cancel()
		if err != nil && ctx.Err() == nil {
			e.log.Warn("lost the Lease", "error", err)
			return
		}
	}
}

// claim tries once to acquire or renew the Lease.
func (e *election) claim(ctx context.Context) (err error) {
	defer func() {
		if err != nil && !errors.Is(err, errLeaseHeld) && ctx.Err() == nil {
			e.log.Warn("cannot acquire or renew the Lease", "error", err)
		}
	}()
	lease, err := e.store.get(ctx)
	if apierrors.IsNotFound(err) {
		lease = &coordinationv1.Lease{}
	} else if err != nil {
		return err
	}
	spec, now := &lease.Spec, metav1.NowMicro()
	if !reflect.DeepEqual(*spec, e.seen) {
		e.seen, e.seenAt = *spec.DeepCopy(), now.Time
	}
	if holder := ptr.Deref(spec.HolderIdentity, ""); holder != e.identity {
		if holder != "" && time.Since(e.seenAt) < time.Duration(ptr.Deref(spec.LeaseDurationSeconds, 0))*time.Second {
			return errLeaseHeld
		}
		spec.HolderIdentity, spec.AcquireTime = new(e.identity), &now
		spec.LeaseTransitions = new(ptr.Deref(spec.LeaseTransitions, -1) + 1)
	}
	spec.RenewTime, spec.LeaseDurationSeconds = &now, new(int32(leaseDuration/time.Second))
	return e.store.put(ctx, lease)
}

// release lets another replica take over immediately. A conflict can come from a canceled renewal.
func (e *election) release(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, renewDeadline)
	defer cancel()
	err := retry.RetryOnConflict(retry.DefaultRetry, func() error {
		lease, err := e.store.get(ctx)
		if err != nil || ptr.Deref(lease.Spec.HolderIdentity, "") != e.identity {
			return err
		}
		lease.Spec.HolderIdentity = new("")
		return e.store.put(ctx, lease)
	})
	if err != nil {
		e.log.Warn("cannot release the Lease; it will expire", "error", err)
	}
}
