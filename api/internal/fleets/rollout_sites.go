package fleets

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/fsm/rolloutstate"
)

// gateSites is the gate that shows the result of the site check.
const gateSites = "sites"

var siteCheckModes = [...]string{
	fsmpb.SiteCheck_ROLLBACK: wire.SiteCheckRollback, fsmpb.SiteCheck_REPORT: wire.SiteCheckReport, fsmpb.SiteCheck_OFF: wire.SiteCheckOff,
}

// addSiteCheck adds a rollout's site check. Its result is also a gate and a reason, which older
// clients show.
func addSiteCheck(out *wire.Rollout, st *fsm.State, r *fsmpb.Rollout) {
	out.Culprit, out.Reason = CulpritOf(st, r).GetTo(), cmp.Or(out.Reason, SiteReason(st, r))
	c := r.GetSites()
	if c == nil {
		return
	}
	out.SiteCheck = &wire.SiteCheck{
		Mode: siteCheckModes[c.GetMode()], Result: strings.ToLower(c.GetResult().String()), Detail: c.GetDetail(), LastGood: c.GetLastGood(),
	}
	for _, f := range c.GetFindings() {
		out.SiteCheck.Findings = append(out.SiteCheck.Findings, wire.SiteFinding{
			Site: f.GetSite(), Rule: f.GetRule(), Result: strings.ToLower(f.GetResult().String()), Detail: f.GetDetail(),
		})
	}
	result := fsmpb.Gate_INCONCLUSIVE
	switch c.GetResult() {
	case fsmpb.SiteCheck_PENDING:
		return
	case fsmpb.SiteCheck_PASSED:
		result = fsmpb.Gate_SUCCESSFUL
	case fsmpb.SiteCheck_BROKEN:
		result = fsmpb.Gate_FAILED
	}
	step := &out.Steps[r.GetStep()]
	step.Gates = append(step.Gates, wire.Gate{Name: gateSites, Result: capitalised(result), Detail: c.GetDetail()})
}

// CulpritOf returns the rollout, possibly r itself, whose broken site has rolled r back or keeps it
// from becoming stable. It returns nil if there is none.
func CulpritOf(st *fsm.State, r *fsmpb.Rollout) *fsmpb.Rollout {
	if r.GetRevertedBy() > 0 && r.GetCause() == fsmpb.Rollout_TRAFFIC {
		return r
	}
	if !rolloutstate.HasEnded(r) {
		if halted := st.HeldRollout(r.GetTenant(), r.GetFleet()); halted.GetSites().GetLastGood() < r.GetTo() {
			return halted
		}
	} else if r.GetCause() == fsmpb.Rollout_TRAFFIC && r.GetRevertedThrough() > 0 {
		for other := range st.Rollouts(r.GetTenant(), r.GetFleet()) {
			if other.GetRevertedThrough() == r.GetRevertedThrough() && other.GetSites().GetResult() == fsmpb.SiteCheck_BROKEN {
				return other
			}
		}
	}
	return nil
}

// SiteReason describes a finding that a rollout's own reason does not reveal, or returns "". r may be nil.
func SiteReason(st *fsm.State, r *fsmpb.Rollout) string {
	switch culprit, result := CulpritOf(st, r), r.GetSites().GetResult(); {
	case r.GetReason() != "":
	case culprit != nil:
		return fmt.Sprintf("held, because revision %d broke a site: %s", culprit.GetTo(), culprit.GetSites().GetDetail())
	case result >= fsmpb.SiteCheck_SUSPECT:
		return fmt.Sprintf("a site is %s: %s", strings.ToLower(result.String()), r.GetSites().GetDetail())
	}
	return ""
}
