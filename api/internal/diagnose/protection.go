package diagnose

import (
	"fmt"
	"time"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/diagnosis"
)

// removalListedFor is how long a removed protection is listed, unless it returns. Nothing else ends the
// warning for a protection that is no longer wanted.
const removalListedFor = 24 * time.Hour

// checkRemovedProtections lists the protections that automatic rollbacks have removed from a fleet.
func (t *tenantCheckup) checkRemovedProtections(f *fsmpb.Fleet) {
	var recent []*fsmpb.RemovedProtection
	for _, removed := range f.GetReview().GetRemoved() {
		if t.age(removed.GetAt()) < removalListedFor {
			recent = append(recent, removed)
		}
	}
	if len(recent) == 0 {
		return
	}
	cause := fmt.Sprintf("after the automatic rollback in revision %d, %s", recent[0].GetRevision(), recent[0].GetPhrase())
	if len(recent) > 1 {
		cause += ", and other protections are missing too"
	}
	cause += "; apply the protection again"
	next := t.ecpctl("rollout", "list", "--fleet", f.GetName())
	t.Add(diagnosis.ProtectionRemoved, diagnosis.Fleet(t.tenant, f.GetName()), cause, next)
}
