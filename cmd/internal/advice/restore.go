// Package advice has the messages that both ecpctl and envoy-control-plane print.
package advice

import (
	"cmp"
	"fmt"

	"github.com/org/envoy-control-plane/api/wire"
)

// PausedFleet says which revision a fleet serves after a restore, and how to resume its rollout.
func PausedFleet(f wire.PausedFleet) string {
	effect := fmt.Sprintf("so after the restore its proxies get revision %d", cmp.Or(f.Served, f.Stable))
	switch {
	case f.Served == f.Revision:
		effect = "but its proxies get it after the restore, because it has new access rules; its rollout is paused"
	case f.LosesAccessRules:
		effect += ", which lacks newer access rules, such as a login or an allow list; its sites may be open"
	}
	return fmt.Sprintf("revision %d of fleet %s was not stable yet, %s until you run: "+
		"ecpctl --tenant %s rollout resume --fleet %[2]s", f.Revision, f.Fleet, effect, f.Tenant)
}
