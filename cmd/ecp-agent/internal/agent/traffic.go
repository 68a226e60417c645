//go:build linux

package agent

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/org/envoy-control-plane/cmd/ecp-agent/internal/envoy"
)

const (
	// minResponses is how many responses of each Envoy a comparison needs.
	minResponses = 100
	// fewResponses of each Envoy are enough to notice that the new one fails most requests.
	fewResponses = 10
	// earlyExcess is how many errors above the limit end a bake early. Applying the bare limit to
	// every sample would sooner or later fail a good Envoy whose backends return a few errors.
	earlyExcess = 20
	// trafficInterval is how often the responses are counted.
	trafficInterval = time.Second
)

// Traffic compares the responses of a new Envoy with those of the one that it replaces.
type Traffic struct {
	// Before is the previous Envoy's count when the bake began, and Old its count since.
	Before envoy.Responses `json:"before"`
	Old    envoy.Responses `json:"old"`
	New    envoy.Responses `json:"new"`

	Listeners Listeners `json:"listeners,omitzero"`
}

func (t Traffic) enough() bool { return min(t.Old.Total, t.New.Total) >= minResponses }

// judge fails if the new Envoy serves worse than the previous one. Unless the counts are final, it
// fails only if the result is beyond doubt.
func (t Traffic) judge(final bool) error {
	return cmp.Or(t.judgeErrors(final), t.Listeners.judge(final))
}

// judgeErrors fails if the new Envoy's 5xx rate is above twice the old one plus 1%. With few
// responses, it must also be 50 points higher.
func (t Traffic) judgeErrors(final bool) error {
	if min(t.Old.Total, t.New.Total) < fewResponses {
		return nil
	}
	total := float64(t.New.Total)
	expected := float64(t.Old.Errors) * total / float64(t.Old.Total)
	limit := 2*expected + total/100
	if !t.enough() {
		limit = max(limit, expected+total/2)
	}
	if !final {
		limit += earlyExcess
	}
	if float64(t.New.Errors) <= limit {
		return nil
	}
	return fmt.Errorf("the new Envoy answered %d of %d requests with a 5xx status, and the previous one %d of %d",
		t.New.Errors, t.New.Total, t.Old.Errors, t.Old.Total)
}

// Note says why the comparison was inconclusive, or is empty.
func (t Traffic) Note() string {
	if names := t.Listeners.unproven(); len(names) > 0 {
		return "unlike the previous Envoy, the new one has had no successful response on listener " + summarize(names)
	}
	if t.enough() {
		return ""
	}
	return fmt.Sprintf("too few requests to compare error rates: %d on the new Envoy and %d on the previous one, of %d needed on each",
		t.New.Total, t.Old.Total, minResponses)
}

// startTraffic notes the active Envoy's count at the start of the bake. Without it, the comparison
// covers that Envoy's whole life.
func (a *Agent) startTraffic(ctx context.Context, r *Restart, candidate *Instance) {
	if old := a.active(); old != nil && old != candidate {
		r.Traffic.Before, _ = old.admin().Responses(ctx)
		r.Traffic.Listeners.Before, _ = old.admin().Outcomes(ctx)
	}
}

// countNew updates the new Envoy's counts, and reports whether it responded.
func (t *Traffic) countNew(ctx context.Context, i *Instance) bool {
	count, err := i.admin().Responses(ctx)
	if err != nil {
		return false
	}
	t.New = count
	if counts, err := i.admin().Outcomes(ctx); err == nil {
		t.Listeners.New = counts
	}
	return true
}

// compareTraffic updates and judges the counts of a bake. An Envoy that does not respond keeps its
// previous count.
func (a *Agent) compareTraffic(ctx context.Context, r *Restart, candidate *Instance, final bool) error {
	r.Traffic.countNew(ctx, candidate)
	if old := a.active(); old != nil && old != candidate {
		if count, err := old.admin().Responses(ctx); err == nil {
			r.Traffic.Old = count.Since(r.Traffic.Before)
		}
		if counts, err := old.admin().Outcomes(ctx); err == nil {
			r.Traffic.Listeners.Old = counts
		}
	}
	return r.Traffic.judge(final)
}
