package fleets

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/org/envoy-control-plane/api/internal/fleetstate"
	"github.com/org/envoy-control-plane/api/internal/problem"
	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/fsm/rolloutstate"
	"github.com/org/envoy-control-plane/internal/revision/baking"
)

// waitsFor says what the last rollout of a fleet waits for, or why it has failed. It is "" while proxies take it.
func waitsFor(last *fsmpb.Rollout, n headcount) string {
	switch {
	case !rolloutstate.IsProgressing(last):
		return last.GetReason()
	case rolloutstate.HasSpread(last):
		return describeBake(last, n)
	case n.connected > 0:
		return ""
	case n.all == 0 && last.GetFrom() == 0:
		return "waits for its first proxy"
	default:
		return "waits until a proxy connects"
	}
}

// describeBake says which proxies have a revision that is not stable yet. A rollout tolerates some
// that reject it or stay silent, and ignores rejections that it did not cause.
func describeBake(r *fsmpb.Rollout, n headcount) string {
	step := r.GetSteps()[r.GetStep()]
	last := baking.Step{Proxies: step.GetProxies(), Synced: step.GetSynced(), Skipped: r.GetSpreadAt() == r.GetStartedAt()}
	text := last.Describe(fmt.Sprintf("%d proxies", last.Proxies))
	if n.rejected > 0 {
		text += fmt.Sprintf("; %d with a rejection", n.rejected)
	}
	return text
}

// urgencyPaused is the highest urgency value at which a fleet needs somebody.
const urgencyPaused = 2

// urgency tells how much a fleet needs somebody; less is more urgent. A fleet without proxies needs nobody.
func urgency(last *fsmpb.Rollout, n headcount) int {
	switch {
	case n.rejected > 0:
		return 0
	case last == nil:
		return 4
	case rolloutstate.HasFailed(last), last.GetSites().GetResult() == fsmpb.SiteCheck_BROKEN:
		return 1
	case rolloutstate.IsPaused(last):
		return urgencyPaused
	case rolloutstate.IsProgressing(last) && n.all > 0:
		return 3
	default:
		return 4
	}
}

// NeedsOperator reports whether a rollout has paused, has failed or has broken a site.
func NeedsOperator(r *fsmpb.Rollout) bool { return urgency(r, headcount{}) <= urgencyPaused }

// fleetFilter selects fleets of a list. The zero value selects all.
type fleetFilter struct {
	words []string
	// kind and name are what a resource of the fleet must refer to.
	kind fsmpb.Reference_Kind
	name string
}

func fleetFilterOf(c *rest.Call) fleetFilter {
	f := fleetFilter{words: strings.Fields(strings.ToLower(c.Query.Get("search")))}
	if f.name = c.Query.Get("endpoints"); f.name != "" {
		f.kind = fsmpb.Reference_ENDPOINTS
	} else if f.name = c.Query.Get("secret"); f.name != "" {
		f.kind = fsmpb.Reference_SECRET
	}
	return f
}

// uses names the resources in service that refer to what the filter asks for.
func (q fleetFilter) uses(st *fsm.State, f *fsmpb.Fleet) []wire.ResourceKey {
	if q.name == "" {
		return nil
	}
	return fleetstate.Referrers(st, f, q.kind, q.name)
}

func (q fleetFilter) selects(st *fsm.State, f *fsmpb.Fleet, n headcount) bool {
	if q.name != "" && q.uses(st, f) == nil {
		return false
	}
	if len(q.words) == 0 {
		return true
	}
	last, _ := st.Rollout(f.GetTenant(), f.GetName(), 0)
	traits := []string{f.GetName(), rolloutState(last), waitsFor(last, n)}
	if newest, ok := st.Revision(f.GetTenant(), f.GetName(), f.GetRevision()); ok {
		traits = append(traits, newest.Info.GetBy())
	}
	for name, value := range f.GetLabels() {
		traits = append(traits, name+"="+value)
	}
	text := strings.ToLower(strings.Join(traits, "\n"))
	return !slices.ContainsFunc(q.words, func(word string) bool { return !strings.Contains(text, word) })
}

// maxFleetListTime is the time after which a page of fleets ends early. After a restart, a node must
// translate each fleet that has documents once, and clients should not time out meanwhile.
const maxFleetListTime = 5 * time.Second

func (s *Service) listFleets(c *rest.Call, st *fsm.State) (any, error) {
	t, err := rest.TenantOf(c, st)
	if err != nil {
		return nil, err
	}
	kind, attention := "fleets", false
	switch c.Query.Get("order") {
	case "", "name":
	case "attention":
		kind, attention = "fleets by attention", true
	default:
		return nil, problem.InvalidParameter("order", "must be \"name\" or \"attention\"")
	}
	p, err := c.Page(kind)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(c.Ctx, maxFleetListTime)
	defer cancel()
	p.Call.Ctx = ctx
	counted, filter := map[string]headcount{}, fleetFilterOf(c)
	count := func(f *fsmpb.Fleet) headcount {
		n, ok := counted[f.GetName()]
		if !ok {
			n = countProxies(st, f)
			counted[f.GetName()] = n
		}
		return n
	}
	keep := func(f *fsmpb.Fleet) bool { return c.HasRole(f.GetName()) && filter.selects(st, f, count(f)) }
	item := func(f *fsmpb.Fleet) wire.Fleet {
		out := s.fleetJSON(c.Ctx, st, f, count(f))
		out.Uses = filter.uses(st, f)
		return out
	}
	if !attention {
		return rest.Paginate(p, st.Fleets(t.GetName(), p.After), (*fsmpb.Fleet).GetName, keep, item), nil
	}
	place := func(f *fsmpb.Fleet) string {
		last, _ := st.Rollout(f.GetTenant(), f.GetName(), 0)
		return fmt.Sprint(urgency(last, count(f)), " ", f.GetName())
	}
	return rest.Paginate(p, rest.SortedAfter(p.After, st.Fleets(t.GetName(), ""), place), place, keep, item), nil
}
