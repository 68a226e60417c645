package livetraffic

import (
	"cmp"
	"time"

	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/traffic"
)

// getTimeline sums the requests of the fleets that the caller may see, with one query to each node.
func (s *Service) getTimeline(c *rest.Call, st *fsm.State) (any, error) {
	t, err := rest.TenantOf(c, st)
	if err != nil {
		return nil, err
	}
	var fleets []string
	for f := range st.Fleets(t.GetName(), "") {
		if name := f.GetName(); c.HasRole(name) && cmp.Or(c.Query.Get("fleet"), name) == name {
			fleets = append(fleets, name)
		}
	}
	if err := c.Reserve(RowCost * len(fleets)); err != nil {
		return nil, err
	}
	now := time.Now()
	answers, absent := s.Gather(c.Ctx, traffic.TotalsQuery(t.GetName(), fleets, now))
	out := traffic.MergeTotals(answers, now)
	out.Missing = absent
	out.Partial = out.Partial || len(absent) > 0
	return out, nil
}
