package wait

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestSleep(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		for _, step := range []struct {
			asked, slept time.Duration
			active       bool
		}{
			{-time.Second, 0, true},
			{time.Second, time.Second, true},
			{time.Hour, 2 * time.Second, false},
			{0, 0, false},
		} {
			start := time.Now()
			active := Sleep(ctx, step.asked)
			if slept := time.Since(start); active != step.active || slept != step.slept {
				t.Errorf("Sleep returned %t after %s; want %+v", active, slept, step)
			}
		}
	})
}
