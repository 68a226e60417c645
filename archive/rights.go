package archive

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"

	"github.com/jackc/pgx/v5"
	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// repeatRights replays, in a new cluster that was restored from a backup, the permission changes and
// agent removals that were made after the backup. It runs before the epoch's rows are stored, so
// that the next leader tries again after a failure.
//
// The history may have several branches, and any of them may be production. So all of them can take
// access away, but a grant counts only if it is from the backup's cluster and has no later rival.
func (s *session) repeatRights(ctx context.Context, tx pgx.Tx, st *fsm.State) error {
	id := st.Identity()
	if id.GetParentClusterId() == "" || id.GetParentClusterId() == s.clusterID {
		return nil
	}
	epochs, err := readEpochTree(ctx, tx)
	if err != nil {
		return err
	}
	var enrolments []string
	for agent := range st.Access().AllAgents() {
		enrolments = append(enrolments, agent.Enrolment)
	}
	fresh := grantsSinceRestore(st)
	backup := eventID{timeline{id.ParentClusterId, id.ParentEpoch}, id.ParentSeq}
	for _, tail := range epochs.tailsAfter(backup) {
		events, err := tail.accessEvents(ctx, tx, enrolments)
		if err != nil {
			return fmt.Errorf("load the permission changes made after the backup: %w", err)
		}
		log := s.log.With("from_cluster", tail.clusterID, "from_epoch", tail.epoch)
		sameCluster := tail.clusterID == backup.clusterID
		for _, e := range events {
			if e.Replayed && !sameCluster {
				continue // the original event decides
			}
			authoritative := sameCluster && !epochs.hasLaterRival(eventID{tail.timeline, e.Seq}, e.At)
			r := accessReplay{
				cluster: s.cluster, log: log.With("seq", e.Seq, "kind", e.Kind), authoritative: authoritative, fresh: fresh,
			}
			if tail.abandoned && e.endsGrants() {
				continue // the backup may have a newer token, or a fleet whose deletion was undone
			}
			if tail.abandoned && e.Kind == "binding_put" {
				// The backup may have a newer version of the binding, so this is no demotion either.
				r.log.Warn("archive: skipped a role binding from an epoch that the backup's cluster had left", "data", string(e.Data))
				continue
			}
			if err := r.replay(ctx, e); err != nil {
				return fmt.Errorf("replay %s: %w", e.Kind, err)
			}
		}
		if len(events) > 0 {
			log.Info("archive: replayed the permission changes that the old cluster made after the backup", "changes", len(events))
		}
	}
	return nil
}

// accessReplay replays one event.
type accessReplay struct {
	cluster Cluster
	log     *slog.Logger
	// authoritative is false if the event may be from a copy. It can then only take access away.
	authoritative bool
	fresh         freshGrants
}

func (r accessReplay) replay(ctx context.Context, e accessEvent) error {
	if !r.authoritative && e.isExpiry() {
		return nil // no proxy connects to a copy, so all ephemeral agents expire there
	}
	if e.endsGrants() {
		return r.endGrants(ctx, e)
	}
	c, err := e.command()
	if err != nil {
		r.logUnreadable(e, err)
		return nil
	}
	if c.GetPutBinding() != nil {
		return r.putBinding(ctx, c)
	}
	_, err = r.propose(ctx, c)
	return err
}

func (r accessReplay) logUnreadable(e accessEvent, err error) {
	r.log.Error("archive: cannot read a permission change made after the backup; repeat it manually", "at", e.At, "error", err)
}

// putBinding replays a binding. If that is not allowed or not possible, the access that the binding
// took away still ends.
func (r accessReplay) putBinding(ctx context.Context, c *fsmpb.Command) error {
	put := c.GetPutBinding()
	st := r.cluster.State()
	var reason string
	switch {
	case !r.authoritative:
		reason = "it may have been made on a clone, or on another branch of the history"
	case fsm.RequiredLevel(c) > st.FeatureLevel():
		reason = "it needs a higher feature level, so finalize the upgrade first"
	default:
		if applied, err := r.propose(ctx, c); applied || err != nil {
			return err
		}
		reason = "the restored state rejects it, for example because its tenant does not exist"
	}
	current, exists := st.Access().Binding(put.Name)
	remaining := commonGrant(current, put)
	if !proto.Equal(remaining, put.Grant) {
		r.log.Warn("archive: skipped a grant made after the backup; create the role binding again if it is needed",
			"binding", put.Name, "holder", cmp.Or(put.Subject, put.Group, put.Email),
			"role", put.Grant.Role.String(), "tenant", put.Grant.Tenant, "fleet", put.Grant.Fleet, "reason", reason)
	}
	if !exists {
		return nil
	}
	if remaining != nil {
		demotion := proto.CloneOf(c)
		demotion.GetPutBinding().Grant = remaining
		if applied, err := r.propose(ctx, demotion); applied || err != nil {
			return err
		}
	}
	_, err := r.propose(ctx, &fsmpb.Command{By: c.By, Op: &fsmpb.Command_DeleteBinding{
		DeleteBinding: &fsmpb.DeleteBinding{Name: put.Name},
	}})
	return err
}

// propose reports whether the state accepted a command. A rejection is normal, as for a token that is
// newer than the backup. After an error, such as a lost leadership, the replay must start again.
func (r accessReplay) propose(ctx context.Context, c *fsmpb.Command) (applied bool, err error) {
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

// commonGrant returns the access that both versions of a binding give, or nil if there is none.
func commonGrant(current *fsmpb.Binding, put *fsmpb.PutBinding) *fsmpb.Grant {
	if current == nil {
		return nil
	}
	a, b := current.Grant, put.Grant
	sameHolder := current.Subject == put.Subject && current.Group == put.Group && fsm.SameEmail(current.Email, put.Email)
	overlap := scopesOverlap(a.Tenant, b.Tenant) && scopesOverlap(a.Fleet, b.Fleet)
	if !sameHolder || !overlap {
		return nil
	}
	return &fsmpb.Grant{Role: min(a.Role, b.Role), Tenant: cmp.Or(a.Tenant, b.Tenant), Fleet: cmp.Or(a.Fleet, b.Fleet)}
}

// scopesOverlap compares two tenants or two fleets. The empty name stands for all of them.
func scopesOverlap(a, b string) bool { return a == "" || b == "" || a == b }
