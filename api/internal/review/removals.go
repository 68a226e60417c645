package review

import (
	"bytes"
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/revision/impact"
	"github.com/org/envoy-control-plane/internal/traffic"
)

const (
	// trafficTimeout is short, because the fleet's other writes may be waiting. The traffic of a
	// node that is slower is not counted.
	trafficTimeout = 300 * time.Millisecond
	// A rule has steady traffic if it had steadySuccesses in the last five minutes, and if these are
	// steadyShare of its requests, not counting 4xx. The margin absorbs float32 error.
	steadySuccesses = 10 - .5
	steadyShare     = .9
)

// comparison is the difference between the fleet's revisions, by rule.
type comparison struct {
	diff   impact.Diff
	losses impact.Losses
	// routes has the traffic of all changed rules. Only a dry run has it.
	routes traffic.Routes
}

// compare compares the revisions, once for all checks.
func (r *Review) compare(ctx context.Context) (*comparison, error) {
	if r.compared != nil {
		return r.compared, nil
	}
	if err := r.awaitTurn(); err != nil {
		return nil, err
	}
	c := &comparison{}
	c.diff, c.losses = impact.CompareWithLosses(r.from, r.to)
	r.deps.EndTurn()
	if r.intent.DryRun {
		c.routes = r.deps.Traffic(ctx, r.change.Tenant, r.change.Fleet, c.diff.Changes)
	}
	r.compared = c
	return c, nil
}

// mayRemove is [impact.MayRemove], once for all checks.
func (r *Review) mayRemove() bool {
	if r.removes == nil {
		r.removes = new(impact.MayRemove(r.from, r.to))
	}
	return *r.removes
}

// awaitTurn makes a dry run's comparison a large read, which keeps no write waiting. Even small revisions
// can be expensive to compare.
func (r *Review) awaitTurn() error {
	if !r.intent.DryRun {
		return nil
	}
	r.deps.EndTurn()
	return r.deps.Reserve(math.MaxInt32)
}

// Impact returns the rules that a dry run changes, and their traffic.
func (r *Review) Impact(ctx context.Context) (diff impact.Diff, routes traffic.Routes, err error) {
	if r.intent.Quick || !r.simulate() {
		return diff, routes, nil
	}
	c, err := r.compare(ctx)
	if err != nil {
		return diff, routes, err
	}
	return c.diff, c.routes, nil
}

// removals finds the protections, and the rules with steady traffic, that a write removes without naming them.
func (r *Review) removals(ctx context.Context) ([]wire.FieldError, error) {
	// A dry run needs the comparison anyway.
	if r.from == r.to || !r.intent.DryRun && !r.mayRemove() {
		return nil, nil
	}
	c, err := r.compare(ctx)
	if err != nil {
		return nil, err
	}
	found := r.removedProtections(c)
	if r.intent.Kind == Revert { // it removes only the rules that the named revision added
		return found, nil
	}
	busy := list(wire.CodeTrafficRemoved, r.lostTraffic(ctx, c), "the change removes further rules with traffic")
	return append(found, busy...), nil
}

func (r *Review) removedProtections(c *comparison) []wire.FieldError {
	var details []string
	deletedSites := map[string]bool{} // a wildcard may get their requests
	for _, change := range c.diff.Changes {
		deletedSites[change.Site] = change.SiteDeleted && r.change.Named.isDeletion(change.Site)
	}
	for _, loss := range c.losses.Items {
		if !deletedSites[loss.Site] && !r.change.Named.includes(loss) {
			details = append(details, loss.Phrase+r.cause(loss))
		}
	}
	return list(wire.CodeProtectionRemoved, details, "the change removes further protections")
}

func (r *Review) lostTraffic(ctx context.Context, c *comparison) (details []string) {
	var removed []impact.Change
	for _, change := range c.diff.Changes {
		if change.New == nil && !r.change.Named.isDeletion(change.Site) {
			removed = append(removed, change)
		}
	}
	routes := c.routes
	if !r.intent.DryRun {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), trafficTimeout)
		defer cancel()
		routes = r.deps.Traffic(ctx, r.change.Tenant, r.change.Fleet, removed)
	}
	for _, change := range removed {
		responses := routes.Responses(change.Old.Stats)
		successes := responses.All - responses.ClientErrors - responses.ServerErrors
		if successes >= max(steadySuccesses, steadyShare*(successes+responses.ServerErrors)) {
			details = append(details, fmt.Sprintf("the change removes %s %s, which has served %.0f requests in the last %.0f s",
				change.Site, change.Rule, successes, routes.Seconds))
		}
	}
	return details
}

// cause returns the end of a finding, which names the document that gave the protection.
func (r *Review) cause(loss impact.Loss) string {
	if loss.Policy == "" || r.intent.Kind != Edit {
		return ""
	}
	old, _ := r.from.Resource(fsm.TypeDocument, loss.Policy)
	now, _ := r.to.Resource(fsm.TypeDocument, loss.Policy)
	stillThere := isPolicy(loss.Policy) && bytes.Equal(old.GetHash(), now.GetHash())
	hasSameKind := func(id string) bool { return kindOf(id) == kindOf(loss.Policy) }
	if stillThere && loss.Rule == loss.NewRule && slices.ContainsFunc(r.change.Named.Written, hasSameKind) {
		return " from " + loss.Policy + "; a more specific policy replaces that one unless it has a mergeType"
	}
	return " from " + loss.Policy
}
