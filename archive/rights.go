package archive

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"

	"github.com/jackc/pgx/v5"
	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// repeatRights replays, in a new cluster that was restored from a backup, the permission changes and
// agent removals that were made after the backup. It runs before the epoch's rows are stored, so
// that the next leader tries again after a failure.
func (s *session) repeatRights(ctx context.Context, tx pgx.Tx, st *fsm.State) error {
	restores := knownRestores(st)
	if len(restores) == 0 {
		return nil
	}
	epochs, err := readEpochTree(ctx, tx)
	if err != nil {
		return err
	}
	for _, id := range s.unreplayed(restores, epochs) {
		backup := eventID{timeline{id.ParentClusterId, id.ParentEpoch}, id.ParentSeq}
		plan := newAccessPlan(s.cluster.State(), backup)
		if err := plan.load(ctx, tx, epochs, s.log); err != nil {
			return fmt.Errorf("load the permission changes made after the backup: %w", err)
		}
		replay := accessReplay{cluster: s.cluster, log: s.log, users: newUserChanges(plan)}
		if err := replay.apply(ctx, plan); err != nil {
			return fmt.Errorf("replay the permission changes made after the backup: %w", err)
		}
		if plan.events > 0 {
			s.log.Info("archive: replayed the permission changes that the old cluster made after the backup",
				"from_cluster", backup.clusterID, "changes", plan.events)
		}
	}
	return nil
}

// knownRestores returns the first identities of the new clusters that led to a state, oldest first.
// Another restore or a recovery replaces the state's own identity, possibly before Postgres is
// reachable, so the retained events count too.
func knownRestores(st *fsm.State) []*fsmpb.Identity {
	var restores []*fsmpb.Identity
	add := func(id *fsmpb.Identity) {
		hasOtherParent := id.GetParentClusterId() != "" && id.ParentClusterId != id.ClusterId
		isKnown := len(restores) > 0 && proto.Equal(id, restores[len(restores)-1])
		if hasOtherParent && !isKnown {
			restores = append(restores, id)
		}
	}
	for ev := range st.EventSummaries(0) {
		add(ev.GetClusterInitialized().GetIdentity())
	}
	add(st.Identity())
	return restores
}

// unreplayed omits the restores up to the last one whose cluster has already claimed an epoch.
func (s *session) unreplayed(restores []*fsmpb.Identity, epochs epochTree) []*fsmpb.Identity {
	for i, id := range slices.Backward(restores) {
		startedThisEpoch := s.timeline == timeline{id.ClusterId, id.Epoch}
		hasClaimed := slices.ContainsFunc(epochs, func(e storedEpoch) bool {
			return e.clusterID == id.ClusterId && e.timeline != s.timeline
		})
		if hasClaimed && !startedThisEpoch {
			return restores[i+1:]
		}
	}
	return restores
}

// accessReplay applies a plan to the cluster, except where users have decided since the restore.
type accessReplay struct {
	cluster Cluster
	log     *slog.Logger
	users   *userChanges
}

func (r accessReplay) apply(ctx context.Context, plan *accessPlan) error {
	for _, name := range slices.Sorted(maps.Keys(plan.endedTokens)) {
		if err := r.revokeToken(ctx, name); err != nil {
			return err
		}
	}
	for _, c := range plan.revocations {
		if _, err := r.propose(ctx, c); err != nil {
			return err
		}
	}
	for _, name := range slices.Sorted(maps.Keys(plan.bindings)) {
		if err := r.changeBinding(ctx, name, plan.bindings[name]); err != nil {
			return err
		}
	}
	return nil
}

// access returns the current permissions, and brings r.users up to date with them.
func (r accessReplay) access() *fsm.Access {
	st := r.cluster.State()
	r.users.catchUp(st)
	return st.Access()
}

func (r accessReplay) revokeToken(ctx context.Context, name string) error {
	token, exists := r.access().Token(name)
	if !exists {
		return nil
	}
	log := r.log.With("token", name)
	if r.users.issued(token) {
		log.Info("archive: skipped a change made after the backup, because a user has changed the name since the restore")
		return nil
	}
	// The hash protects a token that a user issues before the command is applied.
	revoke := &fsmpb.Command_RevokeToken{RevokeToken: &fsmpb.RevokeToken{Name: name, Hash: token.Hash}}
	applied, err := r.propose(ctx, &fsmpb.Command{Op: revoke})
	if applied {
		logRemoved(withGrant(log, token.Grant))
	}
	return err
}

// changeBinding replaces a binding, or deletes it if next is nil.
func (r accessReplay) changeBinding(ctx context.Context, name string, next *fsmpb.PutBinding) error {
	row, _ := r.access().Binding(name)
	current := bindingOf(row)
	if proto.Equal(current, next) {
		return nil
	}
	if r.users.decided(name, row) {
		r.log.Info("archive: skipped a change made after the backup, because a user has changed the name since the restore",
			"binding", name)
		return nil
	}
	if r.users.deletedScopeOf(next.GetGrant()) {
		next = nil
	}
	previous := r.users.bindings[name]
	if err := r.storeOrNarrow(ctx, name, current, next); err != nil {
		return err
	}
	// A binding's commands have no precondition, so this one may have overwritten a concurrent change.
	r.users.catchUp(r.cluster.State())
	if latest := r.users.bindings[name]; latest != previous {
		_, err := r.storeBinding(ctx, name, bindingOf(latest.GetBindingPut()))
		return err
	}
	return nil
}

// storeOrNarrow stores a binding. If the state rejects it, the access that it takes away still ends.
func (r accessReplay) storeOrNarrow(ctx context.Context, name string, current, next *fsmpb.PutBinding) error {
	if next != nil {
		if applied, err := r.storeBinding(ctx, name, next); applied || err != nil {
			return err
		}
		logSkipped(r.log, next, "the restored state rejects it, for example because of a quota")
	}
	if remaining := commonBinding(current, next); remaining != nil {
		if applied, err := r.storeBinding(ctx, name, remaining); applied || err != nil {
			return err
		}
	}
	applied, err := r.storeBinding(ctx, name, nil)
	if applied {
		logRemoved(withBinding(r.log, current))
	}
	return err
}

// storeBinding proposes a binding, or its deletion if put is nil.
func (r accessReplay) storeBinding(ctx context.Context, name string, put *fsmpb.PutBinding) (applied bool, err error) {
	if put == nil {
		return r.propose(ctx, &fsmpb.Command{Op: &fsmpb.Command_DeleteBinding{DeleteBinding: &fsmpb.DeleteBinding{Name: name}}})
	}
	return r.propose(ctx, &fsmpb.Command{Op: &fsmpb.Command_PutBinding{PutBinding: put}})
}

// propose reports whether the state accepted a command. A rejection is normal, as for a certificate
// that has expired. After an error, such as a lost leadership, the replay must start again.
func (r accessReplay) propose(ctx context.Context, c *fsmpb.Command) (applied bool, err error) {
	c.By, c.Origin = replayAuthor, &fsmpb.Origin{Address: replayAddress}
	result, err := r.cluster.Propose(ctx, c)
	if err != nil {
		return false, err
	}
	rejection := fsm.ResultError(result)
	if rejection != nil {
		r.log.Debug("archive: skipped a permission change that could not be replayed on the restored state", "error", rejection)
	}
	return rejection == nil, nil
}

func logRemoved(log *slog.Logger) {
	log.Warn("archive: removed a grant that ended after the backup; create it again if it is needed")
}

func logSkipped(log *slog.Logger, put *fsmpb.PutBinding, reason string) {
	withBinding(log, put).Warn("archive: skipped a grant made after the backup; create the role binding again if it is needed",
		"reason", reason)
}

func withBinding(log *slog.Logger, b *fsmpb.PutBinding) *slog.Logger {
	return withGrant(log.With("binding", b.GetName(), "holder", b.GetSubject()+b.GetGroup()+b.GetEmail()), b.GetGrant())
}

func withGrant(log *slog.Logger, g *fsmpb.Grant) *slog.Logger {
	return log.With("role", g.GetRole().String(), "tenant", g.GetTenant(), "fleet", g.GetFleet())
}
