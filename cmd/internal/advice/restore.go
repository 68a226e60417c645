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

// RestoredGrant says whether a restore brings back a token or role binding, and if not, why.
func RestoredGrant(g wire.RestoredGrant) string {
	details := g.Role + " of tenant " + g.Tenant
	if g.Fleet != "" {
		details = fmt.Sprintf("%s of fleet %s/%s", g.Role, g.Tenant, g.Fleet)
	}
	if g.Holder != "" {
		details = fmt.Sprintf("%q as %s", g.Holder, details)
	}
	grant := fmt.Sprintf("%s %q (%s)", g.Kind, g.Name, details)
	switch g.Omitted {
	case "":
		return "the restore brings back the " + grant
	case wire.OmittedRevoked:
		return "the restore omits the " + grant + ", which was revoked, replaced or narrowed after the backup"
	case wire.OmittedDoubtful:
		return "warning: the restore omits the " + grant + ", because more access was revoked since the backup " +
			"than the cluster can remember; create it again if it is needed"
	case wire.OmittedNameTaken:
		return "warning: the restore omits the " + grant + ", because its name is now used in another scope; " +
			"create it again under another name if it is needed"
	case wire.OmittedFleetDeleted:
		command := "bindings put"
		if g.Kind == "token" {
			command = "token create"
		}
		return "warning: the restore omits the " + grant + ", because a deleted fleet returns without its tokens " +
			"and bindings; create it again if it is needed, with: ecpctl " + command
	case wire.OmittedNewer:
		return "warning: the restore ends the " + grant + ", which is newer than the backup; create it again if it is needed"
	}
	return "warning: the restore omits the " + grant + ": " + g.Omitted
}

// LostAgents says how many agents a fleet lacks after a restore, and how to enrol them again.
func LostAgents(lost wire.LostAgents) string {
	return fmt.Sprintf(`fleet %s/%s returns without %d of its agents, whose Envoys get no updates; unless you removed `+
		`them on purpose, repeat "ecp-agent join" on their machines, with a token from: `+
		`ecpctl --tenant %[1]s join-tokens create %[2]s --fleet %[2]s --uses %[3]d`, lost.Tenant, lost.Fleet, lost.Count)
}
