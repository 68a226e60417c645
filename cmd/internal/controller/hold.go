package controller

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/org/envoy-control-plane/api/wire"
)

// Reasons of the false Accepted conditions that the controller sets itself.
const (
	reasonRolloutFailed   = "RolloutFailed"
	reasonUnsupported     = "UnsupportedValue"
	reasonRefused         = "Refused"
	reasonFleetNotManaged = "FleetNotManaged"
)

const (
	// labelHeld, followed by a fingerprint, is the fleet label that records a failed rollout across
	// restarts. Removing it makes the controller try the change again.
	labelHeld = ownGroup + "/held-"
	// maxLabels and maxLabelValue are the nodes' limits, less some labels for the operator. Further
	// holds last until the controller restarts.
	maxLabels, maxLabelValue = 56, 1024
	// retryRefusedAfter is when a change is tried again that was refused for another reason than its
	// fields. The cause may have been a quota.
	retryRefusedAfter = 5 * time.Minute
)

// hold says why the current version of an object is kept out of a fleet.
type hold struct{ reason, message string }

type heldObject struct {
	object *object
	hold
}

// holds is the set of a fleet's held changes.
type holds struct {
	byFingerprint map[string]heldChange
	// current has the holds that apply to the fleet's plan, by ID.
	current map[string]heldObject
}

type heldChange struct {
	id string
	hold
	since time.Time
	// saved means that the fleet has a label for the hold.
	saved bool
}

func (f *fleet) hold(o *object, fingerprint string, h hold) {
	if _, held := f.holds.byFingerprint[fingerprint]; held {
		return
	}
	if f.holds.byFingerprint == nil {
		f.holds.byFingerprint = map[string]heldChange{}
	}
	h.message = truncate(strings.Join(strings.Fields(h.message), " "), maxLabelValue-len(o.id)-1)
	f.holds.byFingerprint[fingerprint] = heldChange{id: o.id, hold: h, since: time.Now()}
	f.Log.Warn("holding back a change", "fleet", f.name, "object", o.id, "reason", h.reason, "message", h.message)
	// A refused change is tried again after a restart, when its status already has the message.
	if !bytes.Contains(o.status, bytes.Trim(encode(h.message), `"`)) {
		f.recorder.Eventf(o.reference(), corev1.EventTypeWarning, h.reason, "This version is not served by fleet %s: %s", f.name, h.message)
	}
}

// updateHolds releases the holds of objects that have changed, and keeps the fleet's labels in step.
func (f *fleet) updateHolds(ctx context.Context, remote *wire.Fleet) error {
	all, labels := map[string]heldChange{}, maps.Clone(remote.Labels)
	for fingerprint, h := range f.holds.byFingerprint {
		if !h.saved && (h.reason != reasonRefused || time.Since(h.since) < retryRefusedAfter) {
			all[fingerprint] = h
		}
	}
	for key, value := range remote.Labels {
		if fingerprint, ok := strings.CutPrefix(key, labelHeld); ok {
			id, message, _ := strings.Cut(value, " ")
			all[fingerprint] = heldChange{id: id, hold: hold{reasonRolloutFailed, message}, saved: true}
		}
	}
	f.holds = holds{byFingerprint: all, current: map[string]heldObject{}}
	for fingerprint, h := range all {
		o := f.plan.postponed[h.id]
		if o == nil || f.plan.view.fingerprint(o) != fingerprint {
			delete(all, fingerprint)
			delete(labels, labelHeld+fingerprint)
			continue
		}
		f.holds.current[h.id] = heldObject{o, h.hold}
		if h.reason == reasonRolloutFailed && !h.saved && len(labels) < maxLabels {
			labels[labelHeld+fingerprint] = h.id + " " + h.message
		}
	}
	f.metrics.held.WithLabelValues(f.name).Set(float64(len(all)))
	if maps.Equal(labels, remote.Labels) {
		return nil
	}
	written, err := f.API.PatchFleet(ctx, f.name, wire.FleetPatch{Labels: labels})
	if err != nil {
		return fmt.Errorf("record the held changes in the fleet's labels: %w", err)
	}
	if written.Revision == f.revision {
		f.index = written.Index
	}
	return nil
}
