package sitecheck

import (
	"context"
	"slices"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// The first change after an upgrade translates all of a fleet's documents again. A rollback would also
// restore the old translation, and with it any access flaws that the upgrade has fixed, so checkHarmless
// often refuses it. Reverting the documents undoes the user's change and keeps the new translation.

// planDocumentRevert adds a revert to the verdict if only the translator's differences forbid a rollback.
// since has the revisions that the rollback would undo, and refusal is the reason against it.
func (e *evaluation) planDocumentRevert(ctx context.Context, v *fsmpb.RolloutVerdict, since []uint64, refusal error) error {
	lastGood := e.revision(v.Sites.LastGood)
	if !e.mayRevert() || !lastGood.HasDocuments() || e.rollout.Strategy.GetHold() {
		return refusal
	}
	authored := slices.DeleteFunc(slices.Clone(since), e.onlyTranslates)
	retranslated, err := e.without(ctx, authored)
	if err != nil || len(fsm.Diff(lastGood, retranslated)) == 0 {
		return refusal
	}
	faulty, err := e.faultyByAuthor(ctx, authored)
	if err != nil || len(faulty) == 0 {
		return refusal // the translator itself may have broken the site
	}
	return e.planRevert(ctx, v, faulty)
}

// onlyTranslates reports whether a revision has changed neither a document nor a raw resource.
func (e *evaluation) onlyTranslates(n uint64) bool {
	rev := e.revision(n)
	return rev != nil && !slices.ContainsFunc(rev.Info.Changed, func(c *fsmpb.Change) bool {
		return c.TypeUrl != fsm.TypeTranslationInputs && !rev.IsGenerated(c.Name)
	})
}

// faultyByAuthor returns the faulty revisions whose revert affects a broken rule. The others seem faulty
// only because they have carried the new translation.
func (e *evaluation) faultyByAuthor(ctx context.Context, revisions []uint64) (faulty []uint64, err error) {
	st := e.state
	for _, n := range slices.Backward(revisions) {
		if !e.isFaulty(n) {
			continue
		}
		reverted, err := e.simulateRevert(ctx, st, n)
		if err != nil {
			return nil, err
		}
		if e.explainsFailure(n, newDiff(e.newestIn(reverted), e.newestIn(st))) {
			faulty = slices.Insert(faulty, 0, n)
			st = reverted
		}
	}
	return faulty, nil
}
