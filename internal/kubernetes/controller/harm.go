package controller

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
)

// A rejection costs nothing, but each trial of a change that crashes Envoy takes down proxies. The
// nodes limit the damage of one rollout; this file limits that of the search. After each such
// failure, all suspects are held until the fleet has regained its size. The state of the search is
// in their labels, so a new leader waits too.

const (
	// harmfulParts is the number of groups into which a batch is split after it took down proxies.
	// Finding one change among maxBatch then takes five failures instead of twelve.
	harmfulParts = 8
	// maxHarmful is the number of such failures after which a search holds all remaining suspects.
	maxHarmful = 6
	// suspectDelay is the minimum pause in a search. A dead proxy counts as connected for ten seconds.
	suspectDelay = 15 * time.Second
	// retryDelay is when a change gets its second chance after a failure that may be a coincidence.
	retryDelay = 5 * time.Minute
	// minRetryProxies keeps that retry away from a fleet's only proxy.
	minRetryProxies = 2
)

// release says when a hold ends automatically. The zero value means never.
type release struct {
	After   time.Time `json:"after"`
	Proxies int       `json:"proxies"`
	// Group is the same for the changes that are tried together.
	Group string `json:"group"`
	// Failures counts the harmful failures of the search that continues. It is 0 for a change's only retry.
	Failures int `json:"failures,omitempty"`
	// Late is as in bisection.
	Late bool `json:"late,omitempty"`
	// AfterRejection makes the hold last while a proxy rejects its configuration.
	AfterRejection bool `json:"after_rejection,omitempty"`
}

func (r release) isRetry() bool { return r.Proxies > 0 && r.Failures == 0 }

// note returns the addition to the message of a hold.
func (r release) note() string {
	if r.Proxies == 0 {
		return ""
	}
	what := "this change may not be the cause, and is tried again"
	if r.AfterRejection {
		return "; " + what + " once no pod rejects its configuration"
	}
	if r.isRetry() {
		what = "this change is tried once more"
	}
	return fmt.Sprintf("; %s after %s, when the number of connected proxies is at least %d", what, r.After.Format(time.RFC3339), r.Proxies)
}

// harm describes a rollback after proxies were lost or restarted.
type harm struct {
	progress

	// failed has the documents of the failed revision, or is nil if it has left the history.
	failed documents
	// size is the number of proxies that the fleet had before.
	size int
}

func (f *fleet) readHarm(ctx context.Context, p progress) (*harm, error) {
	failed, err := f.load(ctx, p.To)
	if err != nil && client.CodeOf(err) != wire.CodeRevisionNotFound {
		return nil, err
	}
	h := &harm{progress: p, failed: failed, size: min(len(p.Steps), 2)}
	if f.last.revision > p.From {
		h.size = max(h.size, f.last.proxies)
	}
	// A revision that superseded another one may have been planned after the first loss.
	for r, err := range f.API.Rollouts(ctx, f.name) {
		if err != nil {
			return nil, fmt.Errorf("read the rollouts: %w", err)
		}
		if r.To > p.From {
			h.size = max(h.size, int(r.Steps[len(r.Steps)-1].Proxies))
		}
	}
	return h, nil
}

// holdSuspects holds the changes of a harmful revision, and those that the search has yet to try.
func (f *fleet) holdSuspects(h *harm, labels map[string]string) {
	suspects := slices.DeleteFunc(f.plan.changes(), func(id string) bool {
		return h.failed != nil && same(h.failed[id], f.base[id])
	})
	f.harmful++
	for i, group := range append(split(suspects, harmfulParts), f.groups...) {
		for _, id := range group {
			o := f.plan.postponed[id]
			if o == nil {
				continue
			}
			fingerprint := f.plan.view.fingerprint(o)
			if labels[labelHeld+fingerprint] != "" { // by the previous leader
				continue
			}
			edited := h.failed != nil && !same(o, h.failed[id]) ||
				f.last.revision == h.To && f.last.alone != nil && f.last.fingerprint != fingerprint
			culprit := len(suspects) == 1 && id == suspects[0] && !edited
			r := release{Group: fmt.Sprintf("%d.%d", h.To, i), Late: f.late}
			now := time.Now().UTC().Truncate(time.Second)
			switch {
			case !culprit && f.harmful < maxHarmful:
				r.After, r.Proxies, r.Failures = now.Add(suspectDelay), h.size, f.harmful
			case h.Cause != wire.CauseCrashed && labels[labelRetried+fingerprint] == "":
				r.After, r.Proxies = now.Add(retryDelay), max(h.size, minRetryProxies)
			}
			f.hold(o, fingerprint, hold{reasonRolloutFailed, h.cause()}, r)
		}
	}
	f.groups = nil
}

// isDue reports whether a hold ends now. Otherwise, the fleet is queued when its time has come, and
// whenever a proxy connects.
func (f *fleet) isDue(h heldChange, connected int) bool {
	if r := f.rejection.Load(); h.release.AfterRejection && (r == nil || r.message != "") {
		return false
	}
	if wait := time.Until(h.release.After); wait > 0 {
		f.fleetQueue.AddAfter(f.name, wait)
		return false
	}
	// A retry is recorded by replacing the hold's label, so it needs one.
	return h.release.Proxies > 0 && connected >= h.release.Proxies && (h.saved || !h.release.isRetry())
}

// resumeSearch queues the groups of the changes whose holds have ended.
func (f *fleet) resumeSearch(released map[string]release) {
	index := map[string]int{}
	for _, id := range f.plan.changes() {
		r, ok := released[id]
		if !ok {
			continue
		}
		i, ok := index[r.Group]
		if !ok {
			i, f.groups = len(f.groups), append(f.groups, nil)
			index[r.Group] = i
		}
		f.groups[i] = append(f.groups[i], id)
		f.searching, f.late, f.harmful = true, f.late || r.Late, max(f.harmful, r.Failures)
		f.Log.Info("trying a held change again", "fleet", f.name, "object", id)
	}
}
