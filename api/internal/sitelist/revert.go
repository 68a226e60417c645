package sitelist

import (
	"errors"
	"fmt"
	"slices"

	"github.com/org/envoy-control-plane/api/internal/revert"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/revision/explain"
)

var errNotInMemory = errors.New("the revision is not in memory")

// revertOnly returns the command that undoes a single revision, or "" if later ones conflict with it
// or have undone it. It plans each revert once, because consoles poll. The plan is not translated, so
// the command may still refuse to remove a protection.
func (l *Live) revertOnly(list *List, number uint64) string {
	list.comparing.Lock()
	defer list.comparing.Unlock()
	possible, known := list.revertible[number]
	if !known {
		archived := func(uint64) (*fsm.Revision, error) { return nil, errNotInMemory }
		plan, err := revert.New(revert.History{State: l.State, Tenant: l.Tenant, Fleet: l.Fleet, Archived: archived}, number)
		possible = err == nil && !plan.IsEmpty()
		list.revertible[number] = possible
	}
	if !possible {
		return ""
	}
	return fmt.Sprintf("ecpctl revert %d --fleet %s --tenant %s", number, l.Fleet, l.Tenant)
}

// replacedFailingBackend reports whether the site check has found that a site would also fail without a
// revision. Its findings then have no last good revision.
func (l *Live) replacedFailingBackend(revision uint64, site *explain.Site) bool {
	r, _ := l.State.Rollout(l.Tenant, l.Fleet, revision)
	concernsSite := func(f *fsmpb.SiteCheck_Finding) bool { return f.GetSite() == site.Host }
	return r.GetSites().GetLastGood() == 0 && slices.ContainsFunc(r.GetSites().GetFindings(), concernsSite)
}
