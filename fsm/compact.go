package fsm

import (
	"slices"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// Compact returns an equivalent command for the log, without the chunks that the fleet already has.
// It only shortens translations of the fleet's current revision, since Apply refuses those if the fleet
// has changed in the meantime. It does not modify c.
func (s *State) Compact(c *fsmpb.Command) *fsmpb.Command {
	if change := s.compactChange(c.GetChangeFleet()); change != nil {
		c = shallowCopy(c)
		c.Op = &fsmpb.Command_ChangeFleet{ChangeFleet: change}
	}
	for i, part := range c.GetBatch().GetCommands() {
		if short := s.Compact(part); short != part {
			batch := shallowCopy(c.GetBatch())
			batch.Commands = slices.Clone(batch.Commands)
			batch.Commands[i] = short
			c = shallowCopy(c)
			c.Op = &fsmpb.Command_Batch{Batch: batch}
		}
	}
	for i, v := range c.GetStepRollouts().GetVerdicts() {
		if change := s.compactChange(v.GetRevert()); change != nil {
			verdicts := slices.Clone(c.GetStepRollouts().Verdicts)
			verdicts[i] = shallowCopy(v)
			verdicts[i].Revert = change
			c = shallowCopy(c)
			c.Op = &fsmpb.Command_StepRollouts{StepRollouts: &fsmpb.StepRollouts{Verdicts: verdicts}}
		}
	}
	return c
}

// compactChange returns nil if it cannot shorten the change.
func (s *State) compactChange(c *fsmpb.ChangeFleet) (out *fsmpb.ChangeFleet) {
	if c.GetTranslatedFrom() == 0 {
		return nil
	}
	base, ok := s.Revision(c.Tenant, c.Fleet, 0)
	if !ok || base.Info.Index != c.GetTranslatedFrom() {
		return nil
	}
	for i, res := range c.Upsert {
		old := base.row(res.GetTypeUrl(), res.GetName())
		if !old.isChunked() {
			continue
		}
		if out == nil {
			out = shallowCopy(c)
			out.Upsert = slices.Clone(c.Upsert)
		}
		out.Upsert[i] = newChunkEncoder(old.large.chunks).encode(s.storedForm(res))
	}
	return out
}

// expand is the inverse of Compact, so that all checks and quotas apply to whole resources. Below
// LevelChunks it ignores chunks, as older binaries do.
func (r *revisionBuilder) expand(c *fsmpb.ChangeFleet) (*fsmpb.ChangeFleet, *Error) {
	if r.t.level < LevelChunks || !hasChunks(c) {
		return c, nil
	}
	c = shallowCopy(c)
	c.Upsert = slices.Clone(c.Upsert)
	size := 0
	for i, res := range c.Upsert {
		var d chunkDecoder
		if old := r.base.row(res.TypeUrl, res.Name); old.isChunked() {
			d.known = slices.Clone(old.large.chunks)
		}
		row, err := d.decode(res)
		if err != nil { // a restore can bring another revision with the same index
			return nil, Refusal(CodeTranslationStale,
				"upsert[%d] is not based on the current revision of fleet %q; nothing was written, so it is safe to retry", i, c.Fleet)
		}
		if row.isChunked() {
			size += joinedLen(row.large.chunks)
		}
		if size > maxUnfinishedBytes {
			return nil, Refusal(CodeInvalid, "the change has more than %d bytes", maxUnfinishedBytes)
		}
		c.Upsert[i] = row.whole()
	}
	return c, nil
}

func hasChunks(c *fsmpb.ChangeFleet) bool {
	return slices.ContainsFunc(c.Upsert, func(res *fsmpb.Resource) bool { return res.Chunks != nil })
}
