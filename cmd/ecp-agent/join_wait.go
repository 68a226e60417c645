//go:build linux

package main

import (
	"context"
	"errors"
	"time"

	"github.com/org/envoy-control-plane/internal/agent/agentapi"
	"github.com/org/envoy-control-plane/internal/wait"
)

const (
	// idTimeout is how long join waits for the ID of an ephemeral machine. The nodes need up to a minute
	// to notice that a machine has lost power, and then require two minutes of silence.
	idTimeout  = 5 * time.Minute
	idInterval = 10 * time.Second
)

// awaitID repeats a join while its proxy ID belongs to an ephemeral machine that may be gone, because
// nobody repeats the command on an autoscaled machine. It gives up once that machine makes contact.
func (a *app) awaitID(ctx context.Context, join func() error) error {
	err := retry(ctx, join)
	for began, waited := time.Now(), time.Duration(0); waited < idTimeout; {
		taken, _ := errors.AsType[*agentapi.Error](err)
		if taken == nil || taken.HolderSilentSeconds == 0 {
			break
		}
		// The margin allows for differences between the nodes' clocks.
		if time.Duration(taken.HolderSilentSeconds)*time.Second < waited-idInterval/2 {
			a.say("The other machine is still running.")
			break
		}
		if waited == 0 {
			a.say("Another ephemeral machine has this proxy ID. Waiting up to %d minutes to see whether it is gone.",
				idTimeout/time.Minute)
		}
		if !wait.Sleep(ctx, idInterval) {
			break
		}
		waited = time.Since(began)
		err = retry(ctx, join)
	}
	return err
}
