package api

import (
	"context"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/org/envoy-control-plane/api/internal/sitelist"
	"github.com/org/envoy-control-plane/api/internal/translation"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/wait"
)

// caches has the results that several subjects share. A cache of one subject belongs to its Service.
type caches struct {
	translations *translation.Cache
	siteLists    *sitelist.Cache
	judgements   *sitelist.Board
}

func newCaches(translationSeconds prometheus.Observer) *caches {
	return &caches{
		translations: translation.NewCache(func(took time.Duration) { translationSeconds.Observe(took.Seconds()) }),
		siteLists:    sitelist.NewCache(),
		judgements:   &sitelist.Board{},
	}
}

// compactInterval is how long a fleet keeps, at least, the translations of dry runs and of older revisions.
const compactInterval = 5 * time.Second

// startCompacting keeps the translations of idle fleets small, and evicts deleted fleets from the caches,
// until ctx ends or stop is called.
func (c *caches) startCompacting(ctx context.Context, state func() *fsm.State) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() {
		for wait.Sleep(ctx, compactInterval) {
			c.translations.Compact(ctx, state)
			c.siteLists.DropDeleted(state())
		}
	})
	return func() {
		cancel()
		running.Wait()
	}
}
