// Package wait provides a sleep that a context can interrupt.
package wait

import (
	"context"
	"time"
)

// Sleep waits until d has passed or ctx ends, and reports whether ctx is still active.
func Sleep(ctx context.Context, d time.Duration) bool {
	if d > 0 {
		select {
		case <-ctx.Done():
		case <-time.After(d):
		}
	}
	return ctx.Err() == nil
}
