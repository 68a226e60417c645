//go:build linux

package agent

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/org/envoy-control-plane/internal/agent/agentapi"
)

const (
	// minSyncGap limits the rate of syncs that events cause.
	minSyncGap    = time.Second
	syncWithNodes = "sync with the control plane"
)

// ErrRemoved reports that the cluster no longer has a record of this machine.
var ErrRemoved = errors.New(`this machine was removed from the cluster, and Envoy no longer receives updates; ` +
	`run "ecp-agent join" with a new token, or "ecp-agent leave"`)

// syncLoop syncs periodically and after events. Jitter keeps a fleet that was restarted at once from
// staying in step.
func (a *Agent) syncLoop(ctx context.Context) {
	var retry backoff
	for {
		wait := agentapi.SyncInterval
		response, err := a.syncNow(ctx)
		if err == nil || errors.Is(err, ErrRemoved) {
			retry = 0
		} else {
			wait = retry.next()
		}
		if response != nil && response.NextSyncSeconds > 0 && int64(response.NextSyncSeconds) < seconds(wait) {
			wait = time.Duration(response.NextSyncSeconds) * time.Second
		}
		if response != nil && response.Drain != nil && response.Drain.Drained {
			wait = min(wait, drainedSyncInterval)
		}
		wait = wait*4/5 + rand.N(wait*2/5)
		if !sleep(ctx, minSyncGap, nil) || !sleep(ctx, wait-minSyncGap, a.syncWanted) {
			return
		}
	}
}

// syncNow reports the facts and applies the response. If only the latter fails, it returns both the
// response and an error.
func (a *Agent) syncNow(ctx context.Context) (*agentapi.SyncResponse, error) {
	if a.client == nil {
		a.report(syncWithNodes, a.noClient)
		return nil, a.noClient
	}
	a.syncing.Lock()
	defer a.syncing.Unlock()
	var request agentapi.SyncRequest
	request.Facts, _ = a.facts(ctx)
	a.mu.Lock()
	request.Instance, request.Standby = a.instanceIDsLocked()
	a.mu.Unlock()
	response, err := a.client.Sync(ctx, request)
	if agentapi.CodeOf(err) == agentapi.CodeNotEnrolled {
		err = ErrRemoved
	}
	if a.report(syncWithNodes, err); err != nil {
		return nil, err
	}

	a.mu.Lock()
	a.lastSync, a.syncedAt = response, time.Now()
	if !slices.Equal(a.enrolment.Cluster.Nodes, response.Cluster.Nodes) {
		a.nodesChanged.fire()
	}
	if a.enrolment.Cluster.CA != response.Cluster.CA {
		a.syncWanted.fire() // A key rotation waits for the report that the new bundle is installed.
	}
	a.enrolment.Identity, a.enrolment.Cluster = response.Identity, response.Cluster
	a.reportLocked("save the enrolment", writeJSON(a.layout, enrolmentFile, a.enrolment))
	a.mu.Unlock()
	a.acceptDrain(response.Drain)
	a.synced.fire()
	a.ordered.fire()

	err = a.renew(ctx, response)
	if a.report("renew Envoy's certificate", err); err != nil {
		return response, fmt.Errorf("get a certificate for Envoy: %w", err)
	}
	return response, nil
}

func (a *Agent) instanceIDsLocked() (active string, standby []string) {
	for _, i := range a.state.Instances {
		switch {
		case i.Role == Active:
			active = i.ID
		case i.ID != a.announced:
			standby = append(standby, i.ID)
		}
	}
	if a.announced != "" && a.announced != active {
		standby = append(standby, a.announced)
	}
	return active, standby[max(0, len(standby)-agentapi.MaxStandby):]
}
