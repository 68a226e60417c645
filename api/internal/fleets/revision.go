package fleets

import (
	"strconv"

	"github.com/org/envoy-control-plane/api/internal/pipeline"
	"github.com/org/envoy-control-plane/api/internal/problem"
	"github.com/org/envoy-control-plane/api/internal/proxies"
	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/revision/outcomes"
)

// outcomeCost is charged for each later revision that is read to find a revision's outcome.
const outcomeCost = 4

func revisionJSON(info *fsmpb.Revision) wire.Revision {
	out := wire.Revision{
		Revision: info.GetRevision(), Index: info.GetIndex(), At: rest.Time(info.GetAt()),
		By: info.GetBy(), Message: info.GetMessage(), RollbackOf: info.GetRollbackOf(), RevertOf: info.GetRevertOf(),
	}
	out.Changed, out.Documents = ChangesJSON(info.GetChanged())
	return out
}

// listRevisions shows the revisions in memory, newest first.
func listRevisions(c *rest.Call, st *fsm.State) (any, error) {
	f, err := rest.FleetOf(c, st)
	if err != nil {
		return nil, err
	}
	p, err := c.Page("revisions")
	if err != nil {
		return nil, err
	}
	withOutcomes, err := c.QueryBool("outcomes")
	if err != nil {
		return nil, err
	}
	show := func(r *fsm.Revision) wire.Revision {
		out := revisionJSON(r.Info)
		if withOutcomes {
			c.Charge(outcomeCost * int(f.GetRevision()-out.Revision))
			o := outcomes.Of(st, f.GetTenant(), f.GetName(), out.Revision)
			out.Outcome, out.Undone = string(o.Kind), proxies.UndoneJSON(o)
		}
		return out
	}
	before, _ := strconv.ParseUint(p.After, 10, 64) // "" is from the newest
	key := func(r *fsm.Revision) string { return strconv.FormatUint(r.Info.GetRevision(), 10) }
	return rest.Paginate(p, st.Revisions(f.GetTenant(), f.GetName(), before), key, nil, show), nil
}

// revisionParam returns the revision that the path names.
func (s *Service) revisionParam(c *rest.Call, st *fsm.State) (*fsm.Revision, error) {
	n, _ := strconv.ParseUint(c.Param("revision"), 10, 64) // the server has checked it
	return s.revisionOf(c, st, n)
}

func (s *Service) getRevision(c *rest.Call, st *fsm.State) (any, error) {
	rev, err := s.revisionParam(c, st)
	if err != nil {
		return nil, err
	}
	out := revisionJSON(rev.Info)
	out.Resources = map[string]int{}
	for _, url := range rev.Types() {
		if fsm.IsServed(url) {
			out.Resources[fsm.ShortType(url)] = rev.Len(url)
		}
	}
	return out, nil
}

// diffRevisions compares a revision with the one before, or with the one in from; 0 is
// the empty fleet.
func (s *Service) diffRevisions(c *rest.Call, st *fsm.State) (any, error) {
	content, err := c.QueryBool("content")
	if err != nil {
		return nil, err
	}
	withImpact, err := c.QueryBool("impact")
	if err != nil {
		return nil, err
	}
	probe := c.Query.Get("probe")
	if c.Query.Has("probe") && probe != wire.ProbeReport && probe != wire.ProbeOff {
		return nil, problem.InvalidParameter("probe", "must be report or off, not %.40q", probe)
	}
	to, err := s.revisionParam(c, st)
	if err != nil {
		return nil, err
	}
	n := to.Info.GetRevision() - 1
	if c.Query.Has("from") {
		if n, err = c.QueryUint("from"); err != nil {
			return nil, err
		}
	}
	var from *fsm.Revision
	if n > 0 {
		if from, err = s.revisionOf(c, st, n); err != nil {
			return nil, err
		}
	}
	out := wire.Diff{From: n, To: to.Info.GetRevision()}
	out.Changed, out.Documents = ChangesJSON(fsm.Diff(from, to))
	if content {
		if err := s.AddContent(c, from, to, out.Documents, out.Changed); err != nil {
			return nil, err
		}
	}
	review := pipeline.DiffReview{From: from, To: to, Impact: withImpact, Probe: probe == wire.ProbeReport}
	if (review.Impact || review.Probe) && len(out.Changed) > 0 {
		if err := s.deps.Pipeline.ReviewDiff(c, st, review, &out); err != nil {
			return nil, err
		}
	}
	return out, nil
}
