package changes

import (
	"fmt"
	"strings"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// addOverride tells a write which safeguard it has ended for an earlier change. The notice is for clients
// that do not know the field. A dry run has only the field, because --fail-on-notice would otherwise refuse
// a write that released versions accept. override may be nil.
func addOverride(body *wire.Changed, override *fsmpb.Override, dryRun bool) {
	if override == nil {
		return
	}
	body.Overrode = &wire.Override{Revision: override.GetRevision(), Safeguard: strings.ToLower(override.GetSafeguard().String())}
	if dryRun {
		return
	}
	effect := "ends its pause"
	switch override.GetSafeguard() {
	case fsmpb.Override_APPROVAL:
		effect = "delivers it without the approval that it needed"
	case fsmpb.Override_BAKE:
		effect = "delivers it without the rest of its bake time"
	}
	detail := fmt.Sprintf("this change includes the unfinished revision %d, and %s", override.GetRevision(), effect)
	body.Notices = append(body.Notices, wire.FieldError{Detail: detail})
}
