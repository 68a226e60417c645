package sites

import (
	"fmt"
	"slices"

	"github.com/org/envoy-control-plane/api/internal/fleetstate"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/site"
)

// checkVersion returns why a site does not have the expected version in st, or "" if it has.
//
// The version must still hold when the change is applied. Apply refuses a translation for an outdated
// revision, and the pipeline then repeats this check, so another site's change costs only a retry.
// Credentials change without a revision, so their versions are added to the command.
func (w *siteWrite) checkVersion(st *fsm.State, host, expected string) string {
	command := w.bundle.Change.Command
	rev, _ := st.Revision(command.Tenant, command.Fleet, 0)
	parts := site.PartsOf(host, command.Fleet, fleetstate.Documents(rev))
	secrets := fleetstate.CurrentSecrets(st, command.Tenant)
	for _, name := range parts.Secrets {
		command.ExpectSecrets = append(command.ExpectSecrets, &fsmpb.SecretVersion{Name: name, Version: secrets(name).GetVersion()})
	}
	switch actual := fleetstate.SiteVersion(parts, rev, secrets); {
	case actual == expected, actual == "" && expected == wire.VersionNone:
		return ""
	case expected == wire.VersionNone:
		return fmt.Sprintf("site %s already exists in fleet %s", host, command.Fleet)
	case actual == "":
		return fmt.Sprintf("site %s does not exist in fleet %s, so it is not at version %s", host, command.Fleet, expected)
	default:
		return fmt.Sprintf("site %s has changed since version %s; read it again", host, expected)
	}
}

// written is a fleet as a write has left it. A response must not show a later state: with that version,
// the client's next write would overwrite a change that it has never seen.
type written struct {
	// revision is nil if the node does not have it yet, or no longer has it.
	revision *fsm.Revision
	secrets  fleetstate.Secrets
	// state is the node's state, which includes the write.
	state *fsm.State
}

// writtenBy finds the state after a batch that has the given result and has left the given revision.
func (w *siteWrite) writtenBy(r *fsmpb.Result, revision uint64) written {
	tenant := w.bundle.Tenant
	st, err := w.s.node.WaitForIndex(w.c.Ctx, r.GetIndex())
	if err != nil || revision == 0 {
		return written{} // the write has succeeded, and must not fail any more
	}
	rev, _ := st.Revision(tenant, w.bundle.Fleet, revision)
	if rev != nil && rev.Info.GetIndex() > r.GetIndex() { // the fleet has been deleted and created again
		return written{}
	}
	secretWrites := r.GetParts()[:len(r.GetParts())-1]
	storedSecret := slices.ContainsFunc(secretWrites, func(part *fsmpb.Result) bool { return !part.GetUnchanged() })
	secrets := func(name string) *fsmpb.Secret { return secretAt(st, tenant, name, r.GetIndex(), storedSecret) }
	return written{revision: rev, secrets: secrets, state: st}
}

// before returns the fleet as the write with the given result has found it. It reports false if the node no
// longer has one of the two revisions.
func (x written) before(r *fsmpb.Result) (written, bool) {
	if x.revision == nil {
		return written{}, false
	}
	info := x.revision.Info
	x.secrets = func(name string) *fsmpb.Secret { return secretAt(x.state, info.GetTenant(), name, r.GetIndex(), false) }
	if change := r.GetParts()[len(r.GetParts())-1]; change.GetUnchanged() {
		return x, true
	}
	x.revision = nil
	if info.GetRevision() > 1 {
		x.revision, _ = x.state.Revision(info.GetTenant(), info.GetFleet(), info.GetRevision()-1)
	}
	return x, x.revision != nil || info.GetRevision() == 1
}

// secretAt returns a secret as a command at a log index has left it, or nil. The other commands of that
// entry share the index, so a version with it counts only if the command has stored a secret.
func secretAt(st *fsm.State, tenant, name string, index uint64, storedSecret bool) (found *fsmpb.Secret) {
	var newestFirst []*fsmpb.Secret
	if current, exists := st.Secret(tenant, name); exists {
		newestFirst = append(newestFirst, current)
	}
	for past := range st.PastSecrets(tenant, name) {
		newestFirst = append(newestFirst, past.GetSecret())
	}
	for _, x := range newestFirst {
		switch {
		case x.GetIndex() == index && storedSecret:
			found = x
		case x.GetIndex() < index && found == nil:
			return x
		}
	}
	return found
}

// version returns the version of a site, or "" if the site is missing or the revision is unknown.
func (x written) version(host string) string {
	if x.revision == nil {
		return ""
	}
	parts := site.PartsOf(host, x.revision.Info.GetFleet(), fleetstate.Documents(x.revision))
	return fleetstate.SiteVersion(parts, x.revision, x.secrets)
}
