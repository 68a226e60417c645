package controller

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/client-go/util/workqueue"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
)

const (
	// workers is the number of items that each queue processes at once.
	workers = 8
	// minRetry and maxRetry limit the exponential backoff after an error.
	minRetry, maxRetry = 50 * time.Millisecond, 10 * time.Second
	// maxRequest is the timeout of a write to the API server.
	maxRequest = 30 * time.Second
)

// queue is a work queue with its handler. An item is never handled twice at the same time.
type queue struct {
	workqueue.TypedRateLimitingInterface[string]

	handle             func(ctx context.Context, item string) error
	log                *slog.Logger
	reconciles, errors prometheus.Counter
}

func (c *Controller) newQueue(name string, handle func(context.Context, string) error) *queue {
	backoff := workqueue.NewTypedItemExponentialFailureRateLimiter[string](minRetry, maxRetry)
	return &queue{
		TypedRateLimitingInterface: workqueue.NewTypedRateLimitingQueue(backoff), handle: handle, log: c.Log.With("queue", name),
		reconciles: c.metrics.reconciles.WithLabelValues(name), errors: c.metrics.errors.WithLabelValues(name),
	}
}

func (q *queue) run(ctx context.Context) {
	var running sync.WaitGroup
	for range workers {
		running.Go(func() {
			for {
				item, shutDown := q.Get()
				if shutDown || ctx.Err() != nil {
					return
				}
				q.process(ctx, item)
			}
		})
	}
	<-ctx.Done()
	q.ShutDown()
	running.Wait()
}

func (q *queue) process(ctx context.Context, item string) {
	defer q.Done(item)
	q.reconciles.Inc()
	switch err := q.handle(ctx, item); {
	case err == nil || ctx.Err() != nil:
		q.Forget(item)
		return
	case apierrors.IsConflict(err) || client.CodeOf(err) == wire.CodeRevisionConflict:
		q.log.Debug("another write came first; retrying", "item", item)
	default:
		q.errors.Inc()
		q.log.Warn("cannot reconcile an item; retrying", "item", item, "error", err)
	}
	q.AddRateLimited(item)
}
