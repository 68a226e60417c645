package controller

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/gateway/kinds"
)

// Reasons of the false Accepted conditions that the controller sets itself.
const (
	reasonRolloutFailed   = "RolloutFailed"
	reasonUnsupported     = "UnsupportedValue"
	reasonRefused         = "Refused"
	reasonFleetNotManaged = "FleetNotManaged"
	reasonForbidden       = "MissingPermission"
)

const (
	// labelHeld, followed by a fingerprint, is the fleet label that records a failed rollout across
	// restarts. Removing it makes the controller try the change again.
	labelHeld = kinds.OwnPrefix + "held-"
	// labelRetried takes its place when the change gets its only automatic retry.
	labelRetried = kinds.OwnPrefix + "retried-"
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
	release release
	since   time.Time
	// saved means that the fleet has a label for the hold.
	saved bool
}

// label returns "ID MESSAGE", or "ID JSON MESSAGE" for a hold that ends automatically.
func (h heldChange) label() string {
	prefix := h.id + " "
	if h.release.Proxies > 0 {
		prefix += string(encode(h.release)) + " "
	}
	return truncate(prefix+h.message, maxLabelValue)
}

func parseHold(label string) heldChange {
	id, message, _ := strings.Cut(label, " ")
	h := heldChange{id: id, hold: hold{reasonRolloutFailed, message}, saved: true}
	text, rest, _ := strings.Cut(message, " ")
	var r release
	if json.Unmarshal([]byte(text), &r) == nil && r.Proxies > 0 {
		h.release, h.message = r, rest
	}
	return h
}

// edits returns the changes that replace a version in the fleet. The nodes refuse those that are
// invalid, which are then held. An edit that may revoke access takes effect even if it is invalid.
func (f *fleet) edits(changes []string) []string {
	return slices.DeleteFunc(slices.Clone(changes), func(id string) bool {
		return f.base[id] == nil || mayRevoke(f.base[id], f.plan.postponed[id])
	})
}

// mayRevoke reports whether an edit removes a route's parent, or a Gateway's listener or certificate,
// or changes who may attach or connect to a Gateway.
func mayRevoke(old, edited *object) bool {
	equal := reflect.DeepEqual
	if isRoute(old.kind) {
		type route struct{ Spec gatewayv1.CommonRouteSpec }
		return lacksOne(decode[route](edited.document).Spec.ParentRefs, decode[route](old.document).Spec.ParentRefs,
			func(a, b gatewayv1.ParentReference) bool { return equal(a, b) })
	}
	if old.kind != kindGateway {
		return false
	}
	a, b := typed[*gatewayv1.Gateway](old).Spec, typed[*gatewayv1.Gateway](edited).Spec
	frontend := func(tls *gatewayv1.GatewayTLSConfig) any {
		return ptr.Deref(tls, gatewayv1.GatewayTLSConfig{}).Frontend
	}
	return !equal(a.AllowedListeners, b.AllowedListeners) || !equal(frontend(a.TLS), frontend(b.TLS)) ||
		lacksOne(edited.refs, old.refs, func(a, b reference) bool { return a.id == b.id }) ||
		lacksOne(b.Listeners, a.Listeners, func(a, b gatewayv1.Listener) bool {
			return a.Name == b.Name && a.Protocol == b.Protocol && equal(a.AllowedRoutes, b.AllowedRoutes)
		})
}

// lacksOne reports whether list has no equal of one of the wanted items.
func lacksOne[T any](list, wanted []T, equal func(a, b T) bool) bool {
	return slices.ContainsFunc(wanted, func(a T) bool {
		return !slices.ContainsFunc(list, func(b T) bool { return equal(a, b) })
	})
}

func (f *fleet) hold(o *object, fingerprint string, h hold, r release) {
	if _, held := f.holds.byFingerprint[fingerprint]; held {
		return
	}
	if f.holds.byFingerprint == nil {
		f.holds.byFingerprint = map[string]heldChange{}
	}
	h.message = truncate(strings.Join(strings.Fields(h.message), " "), maxLabelValue-len(o.id)-1)
	f.holds.byFingerprint[fingerprint] = heldChange{id: o.id, hold: h, release: r, since: time.Now()}
	f.Log.Warn("holding back a change", "fleet", f.name, "object", o.id, "reason", h.reason, "message", h.message)
	// A refused change is tried again after a restart, when its status already has the message.
	if !bytes.Contains(o.status, bytes.Trim(encode(h.message), `"`)) {
		f.recorder.Eventf(o.reference(), corev1.EventTypeWarning, h.reason, "This version is not served by fleet %s: %s", f.name, h.message+r.note())
	}
}

// updateHolds releases the holds that are due or whose objects have changed, and keeps the fleet's
// labels in step.
func (f *fleet) updateHolds(ctx context.Context, remote *wire.Fleet, p progress) error {
	all, labels := map[string]heldChange{}, maps.Clone(remote.Labels)
	f.recordExemptions(labels)
	for fingerprint, h := range f.holds.byFingerprint {
		if !h.saved && (h.reason != reasonRefused || time.Since(h.since) < retryRefusedAfter) {
			all[fingerprint] = h
		}
	}
	for key, value := range remote.Labels {
		if fingerprint, ok := strings.CutPrefix(key, labelHeld); ok {
			all[fingerprint] = parseHold(value)
		} else if fingerprint, ok := strings.CutPrefix(key, labelRetried); ok && !f.isUnproven(value, fingerprint, p) {
			delete(labels, key)
		}
	}
	f.holds = holds{byFingerprint: all, current: map[string]heldObject{}}
	released := map[string]release{}
	for fingerprint, h := range all {
		o := f.plan.postponed[h.id]
		if o != nil && f.plan.view.fingerprint(o) == fingerprint {
			if !f.isDue(h, p.proxies) {
				f.holds.current[h.id] = heldObject{o, hold{h.reason, h.message + h.release.note()}}
				if h.reason == reasonRolloutFailed && !h.saved && len(labels) < maxLabels {
					labels[labelHeld+fingerprint] = h.label()
				}
				continue
			}
			if released[h.id] = h.release; h.release.isRetry() {
				labels[labelRetried+fingerprint] = h.id
			}
		}
		delete(all, fingerprint)
		delete(labels, labelHeld+fingerprint)
	}
	if len(released) > 0 {
		f.resumeSearch(released)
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

// isUnproven reports whether a version of an object is still the current one, and not yet stable.
func (f *fleet) isUnproven(id, fingerprint string, p progress) bool {
	o := f.plan.postponed[id]
	if o == nil && !p.stable {
		o = f.plan.documents[id]
	}
	return o != nil && f.plan.view.fingerprint(o) == fingerprint
}
