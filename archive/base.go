package archive

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// A base is a copy of a fleet's revisions from memory: the oldest with all its resources, and each
// successor with its changes. Its position is the last event of the state that it was copied from.
// Later revisions build on the base, so they need no earlier event.
//
// A revision's row in fleet_base_revisions is stored after its rows in fleet_base_resources, so readers
// never see an incomplete copy.

var baseResourceColumns = []string{"cluster", "epoch", "copy_id", "op", "type", "name", "version", "body", "aliases", "ttl_ms"}

// fleetKey identifies a fleet.
type fleetKey struct{ tenant, fleet string }

// revisionCopy is one revision of a base.
type revisionCopy struct {
	fleetKey
	// st is the state from which the base is copied.
	st       *fsm.State
	revision *fsm.Revision
	// previous is nil for a whole copy.
	previous *fsm.Revision
}

func (c revisionCopy) whole() bool { return c.previous == nil }

// id identifies the copy's resources. It does not depend on the base's position, so a new leader
// resumes a copy, and another gap costs an unchanged fleet only one row.
func (c revisionCopy) id() string {
	info := c.revision.Info
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %q %d %d %d %t", c.tenant, c.fleet, info.Revision, info.Index, info.At, c.whole()))
	return hex.EncodeToString(sum[:16])
}

// storeCopy stores the next batch of a copy's resources, and reports whether the copy is complete.
func (s *session) storeCopy(ctx context.Context, c revisionCopy) (complete bool, err error) {
	if err := s.beforeStep(stepBase); err != nil {
		return false, err
	}
	err = s.inTx(ctx, func(tx pgx.Tx) error {
		// The cursor stays where it is, but this fences off earlier leaders.
		if err := s.moveCursor(ctx, tx, &batch{from: s.cursor, to: s.cursor}); err != nil {
			return err
		}
		var err error
		complete, err = s.storeCopyResources(ctx, tx, c)
		if err != nil || !complete {
			return err
		}
		return s.storeCopyInfo(ctx, tx, c)
	})
	return complete, err
}

func (s *session) storeCopyResources(ctx context.Context, tx pgx.Tx, c revisionCopy) (complete bool, err error) {
	id := c.id()
	// All nodes store the resources in the same order, so their count says where to resume.
	var stored int
	err = tx.QueryRow(ctx, `SELECT count(*) FROM fleet_base_resources WHERE cluster = $1 AND epoch = $2 AND copy_id = $3`,
		s.clusterID, s.epoch, id).Scan(&stored)
	if err != nil {
		return false, err
	}
	changed := fsm.Diff(c.previous, c.revision)
	remaining := changed[min(stored, len(changed)):]
	var rows [][]any
	size := 0
	for _, change := range remaining {
		if len(rows) >= s.cfg.BatchEvents || size >= s.cfg.BatchBytes {
			break
		}
		res, _ := c.revision.Resource(change.TypeUrl, change.Name)
		size += len(res.GetBody())
		rows = append(rows, []any{
			s.clusterID, s.epoch, id, opName(change.Op), clean(change.TypeUrl), clean(change.Name), change.Version,
			res.GetBody(), aliases(res), res.GetTtlMs(),
		})
	}
	_, err = tx.CopyFrom(ctx, pgx.Identifier{"fleet_base_resources"}, baseResourceColumns, pgx.CopyFromRows(rows))
	return len(rows) == len(remaining), err
}

func (s *session) storeCopyInfo(ctx context.Context, tx pgx.Tx, c revisionCopy) error {
	info := c.revision.Info
	changed, err := changesJSON(info.Changed)
	if err != nil {
		return err
	}
	f, _ := c.st.Fleet(c.tenant, c.fleet)
	_, err = tx.Exec(ctx, `INSERT INTO fleet_base_revisions (cluster, epoch, tenant, fleet, as_of_seq, revision,
			fleet_created_index, copy_id, whole, log_index, at, by, message, rollback_of, revert_of, changed)
		VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9, $10, $11, $12, $13, $14, $15, $16) ON CONFLICT DO NOTHING`,
		s.clusterID, s.epoch, c.tenant, c.fleet, int64(c.st.Seq()), int64(info.Revision),
		int64(f.GetCreatedIndex()), c.id(), c.whole(), int64(info.Index), timeOf(info.At), clean(info.By), clean(info.Message),
		int64(info.RollbackOf), int64(info.RevertOf), string(changed))
	return err
}

// changesJSON returns the column changed of fleet_base_revisions.
func changesJSON(changes []*fsmpb.Change) ([]byte, error) {
	objects := make([]map[string]string, len(changes))
	for i, c := range changes {
		objects[i] = map[string]string{"op": opName(c.Op), "type": clean(c.TypeUrl), "name": clean(c.Name), "version": c.Version}
	}
	return json.Marshal(objects)
}
