package lint

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/fsm/rolloutstate"
)

// unknownCluster matches Envoy's errors for a route to a missing cluster, including weighted and
// mirror clusters.
var unknownCluster = regexp.MustCompile(`unknown (\w+ )?cluster`)

// rollback describes a revision that was rolled back because a route's cluster was missing.
type rollback struct {
	failed   *fsm.Revision
	reverted *fsm.Revision // created by the rollback; its changes undo those of failed
	current  *fsm.Revision
}

// rolledBackRoutes returns a notice for each resource that was rolled back because it routed to a
// cluster that the change now adds. Nothing restores such a route automatically.
func rolledBackRoutes(st *fsm.State, current *fsm.Revision, edits []edit) (out []wire.FieldError) {
	added := map[string]string{} // the paths of the new clusters, by name
	for _, e := range edits {
		if e.added && e.res.GetTypeUrl() == fsm.TypeCluster {
			added[e.res.GetName()] = e.path
		}
	}
	if current == nil || len(added) == 0 {
		return nil
	}
	seen := map[resourceKey]bool{} // the newest attempt is the one to restore
	for _, b := range rollbacks(st, current) {
		for _, change := range b.reverted.Info.GetChanged() {
			key := resourceKey{change.GetTypeUrl(), change.GetName()}
			if seen[key] || b.failed.IsGenerated(key.name) {
				continue
			}
			res, _ := b.failed.Resource(key.typeURL, key.name)
			missing := b.missingClusters(res)
			i := slices.IndexFunc(missing, func(name string) bool { return added[name] != "" })
			if i < 0 {
				continue
			}
			seen[key] = true
			detail := fmt.Sprintf("%s %q of revision %d was rolled back because cluster %q did not exist, "+
				"and adding the cluster does not undo the rollback. %s",
				fsm.ShortType(key.typeURL), key.name, b.failed.Info.GetRevision(), missing[i], b.advice(res, missing))
			if out = append(out, wire.FieldError{Path: added[missing[i]], Detail: detail}); len(out) == maxNotices {
				return out
			}
		}
	}
	return out
}

// rollbacks returns a fleet's rollbacks for missing clusters, newest first, if still in memory.
func rollbacks(st *fsm.State, current *fsm.Revision) (out []rollback) {
	tenant, fleet := current.Info.GetTenant(), current.Info.GetFleet()
	for r := range st.Rollouts(tenant, fleet) {
		if !rolloutstate.HasFailed(r) || !unknownCluster.MatchString(r.GetReason()) {
			continue
		}
		failed, _ := st.Revision(tenant, fleet, r.GetTo())
		reverted, _ := st.Revision(tenant, fleet, r.GetTo()+1)
		if failed != nil && reverted != nil && reverted.Info.GetRollbackOf() == r.GetFrom() {
			out = append(out, rollback{failed, reverted, current})
		}
	}
	return out
}

// missingClusters returns the clusters that res uses and that the failed revision lacked. It omits
// those that the reverted or current version of res uses too, because those routes were not lost.
func (b rollback) missingClusters(res *fsmpb.Resource) (names []string) {
	skip := map[string]bool{}
	for _, rev := range []*fsm.Revision{b.reverted, b.current} {
		other, _ := rev.Resource(res.GetTypeUrl(), res.GetName())
		for _, ref := range other.GetReferences() {
			if ref.GetKind() == fsmpb.Reference_CLUSTER {
				skip[ref.GetName()] = true
			}
		}
	}
	for _, ref := range res.GetReferences() {
		_, existed := b.failed.Resource(fsm.TypeCluster, ref.GetName())
		if ref.GetKind() == fsmpb.Reference_CLUSTER && !existed && !skip[ref.GetName()] {
			names, skip[ref.GetName()] = append(names, ref.GetName()), true
		}
	}
	return names
}

// advice says how to restore res without undoing any later change.
//
// "rollback" and "rollout retry" would both remove the new cluster, so the command merges the
// failed revision into the fleet instead. It needs --force because a proxy has rejected the same
// change before.
func (b rollback) advice(res *fsmpb.Resource, missing []string) string {
	info := b.failed.Info
	scope := "--fleet " + info.GetFleet()
	if info.GetTenant() != fsm.DefaultTenant {
		scope = "--tenant " + info.GetTenant() + " " + scope
	}
	diff := fmt.Sprintf("ecpctl diff %s %d %d", scope, b.reverted.Info.GetRevision(), info.GetRevision())
	var intro, only string
	// The generated resources of the failed revision would be refused if they differ from today's.
	conflict := b.failed.HasDocuments()
	for _, later := range fsm.Diff(b.reverted, b.current) {
		if later.GetTypeUrl() == res.GetTypeUrl() && later.GetName() == res.GetName() {
			return "The resource has changed since then, so add the lost route to its current version. To see the route, run: " + diff
		}
		_, outdated := b.failed.Resource(later.GetTypeUrl(), later.GetName())
		conflict = conflict || outdated
	}
	if conflict {
		only = fmt.Sprintf(" --type %s %s", fsm.ShortType(res.GetTypeUrl()), wire.ShellWord(res.GetName()))
	}
	if only != "" && len(b.reverted.Info.GetChanged()) > 1 {
		intro = fmt.Sprintf("Other resources were rolled back at the same time (see %s). ", diff)
	}
	var absent []string
	for _, name := range missing {
		if _, ok := b.current.Resource(fsm.TypeCluster, name); !ok && len(absent) < maxSuggestions {
			absent = append(absent, strconv.Quote(name))
		}
	}
	if absent != nil {
		intro += fmt.Sprintf("The resource also needs clusters that are still not in the fleet: %s. ", strings.Join(absent, ", "))
	}
	return fmt.Sprintf("%sTo restore the resource, run: ecpctl get resources %s --revision %d%s -o json | ecpctl apply -f - %[2]s --force",
		intro, scope, info.GetRevision(), only)
}
