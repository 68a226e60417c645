package revert

import (
	"context"
	"fmt"
	"slices"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/revision/impact"
)

// maxSearchedRevisions is the number of recent revisions that a revert searches for the last one that
// served a revived path. If none did, the path is compared with the revision before the reverted one.
const maxSearchedRevisions = 100

// CheckProtection returns a [Conflict] if after, the result of the plan, protects a path less than it
// should. A path and its policies are separate documents, so the merge cannot notice that.
func (p *Plan) CheckProtection(ctx context.Context, after *fsm.Revision) error {
	if p.isLatest() || p.Verbatim {
		return nil
	}
	diff, losses := impact.CompareWithLosses(p.Current, after)
	if err := p.checkServedPaths(after, losses); err != nil {
		return err
	}
	revived := map[rule]bool{}
	for _, c := range diff.Changes {
		if c.Old == nil {
			revived[rule{c.Site, c.Rule}] = true
		}
	}
	return p.checkRevivedPaths(ctx, after, revived)
}

// rule identifies a rule across revisions.
type rule struct{ site, name string }

func incomplete(reason string) error {
	return conflict("the protection of the result cannot be checked, because %s", reason)
}

// checkServedPaths allows a path to lose only the protections that the undone revision gave it.
func (p *Plan) checkServedPaths(after *fsm.Revision, losses impact.Losses) error {
	if losses.Incomplete != "" {
		return incomplete(losses.Incomplete)
	}
	if len(losses.Items) == 0 {
		return nil
	}
	requested := map[impact.Loss]bool{}
	for _, l := range impact.LostProtections(p.undone, p.Before).Items {
		requested[identity(l)] = true
	}
	for _, l := range losses.Items {
		if !requested[identity(l)] {
			return conflict("%s, which it got in %s", l.Phrase, p.originOf(l, after))
		}
	}
	return nil
}

// identity returns a loss without its wording.
func identity(l impact.Loss) impact.Loss {
	return impact.Loss{Site: l.Site, Rule: l.Rule, NewRule: l.NewRule, Kind: l.Kind}
}

// originOf names the revision since the undone one that gave a path the protection that it lacks in
// after. It bisects, because each step compares two whole revisions.
func (p *Plan) originOf(loss impact.Loss, after *fsm.Revision) string {
	const unknown = "a later revision"
	isProtected := func(rev *fsm.Revision) bool {
		isSame := func(l impact.Loss) bool { return identity(l) == identity(loss) }
		return slices.ContainsFunc(impact.LostProtections(rev, after).Items, isSame)
	}
	if isProtected(p.undone) {
		return unknown
	}
	without, with := p.undone.Info.GetRevision(), p.Current.Info.GetRevision()
	for with-without > 1 {
		middle := (without + with) / 2
		rev, err := p.history.revision(middle)
		switch {
		case err != nil:
			return unknown
		case isProtected(rev):
			with = middle
		default:
			without = middle
		}
	}
	return fmt.Sprint("revision ", with)
}

// checkRevivedPaths compares each of the rules with the last revision that served it.
func (p *Plan) checkRevivedPaths(ctx context.Context, after *fsm.Revision, revived map[rule]bool) error {
	latest := p.Current.Info.GetRevision()
	oldest := max(p.undone.Info.GetRevision()-1, 1)
	next := p.Current
	for number := latest - 1; len(revived) > 0 && number >= oldest; number-- {
		if err := ctx.Err(); err != nil {
			return err
		}
		if latest-number > maxSearchedRevisions {
			number = oldest
		}
		rev, err := p.history.revision(number)
		if err != nil {
			return err
		}
		lastServed := map[rule]bool{}
		for _, c := range impact.Compare(rev, next).Changes {
			if r := (rule{c.Site, c.Rule}); revived[r] && c.New == nil {
				lastServed[r] = true
				delete(revived, r)
			}
		}
		if err := checkRules(rev, after, lastServed); err != nil {
			return err
		}
		next = rev
	}
	return nil
}

// checkRules returns a conflict if one of the rules has less protection in after than in served.
func checkRules(served, after *fsm.Revision, rules map[rule]bool) error {
	if len(rules) == 0 {
		return nil
	}
	losses := impact.LostProtections(served, after)
	if losses.Incomplete != "" {
		return incomplete(losses.Incomplete)
	}
	for _, l := range losses.Items {
		if rules[rule{l.Site, l.NewRule}] {
			return conflict("%s, which it had when revision %d last served it", l.Phrase, served.Info.GetRevision())
		}
	}
	return nil
}
