package archive

import (
	"context"
	"fmt"
	"strconv"

	"github.com/jackc/pgx/v5"
	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// A base is a copy of a fleet's revisions from memory: the oldest with all its resources, and each
// successor with its changes. Its position is the last event of the state that it was copied from.
// Later revisions build on the base, so they need no earlier event.
//
// Bases are rows of fleet_revision_resources, so that they need no change of the schema, which the
// nodes' user may not be allowed to make. Their column epoch has a suffix, which hides them from
// older releases and from joins with fleet_revisions. Each revision has two kinds of rows:
//
//	          epoch                           seq       other columns
//	resource  EPOCH/base/TENANT/FLEET/COPYID  revision  as usual, but without JSON
//	header    EPOCH/base/TENANT/FLEET         position  name: the revision; version: the copy ID;
//	                                                    op: "added" if whole; body: fsmpb.Revision
//
// The header is stored last, so readers never see an incomplete copy. The resources' key does not
// depend on the position. A new leader therefore resumes a copy, and another gap costs an unchanged
// fleet only a header.

// fleetKey identifies a fleet.
type fleetKey struct{ tenant, fleet string }

// headerKey returns the column epoch of the fleet's headers.
func (k fleetKey) headerKey(epoch string) string { return epoch + "/base/" + k.tenant + "/" + k.fleet }

// resourceKey returns the column epoch of a copy's resources.
func (k fleetKey) resourceKey(epoch, copyID string) string { return k.headerKey(epoch) + "/" + copyID }

// revisionCopy is one revision of a base.
type revisionCopy struct {
	fleetKey
	position uint64
	revision *fsm.Revision
	// previous is nil for a whole copy.
	previous *fsm.Revision
}

func (c revisionCopy) op() string {
	if c.previous == nil {
		return opName(fsmpb.Change_ADDED)
	}
	return opName(fsmpb.Change_UPDATED)
}

// id distinguishes copies with the same revision number. It starts with the log index (selectLinks).
func (c revisionCopy) id() string {
	return fmt.Sprintf("%d-%d-%s", c.revision.Info.Index, c.revision.Info.At, c.op())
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
		return s.storeCopyHeader(ctx, tx, c)
	})
	return complete, err
}

func (s *session) storeCopyResources(ctx context.Context, tx pgx.Tx, c revisionCopy) (complete bool, err error) {
	key := c.resourceKey(s.epoch, c.id())
	number := int64(c.revision.Info.Revision)
	// All nodes store the resources in the same order, so their count says where to resume.
	var stored int
	err = tx.QueryRow(ctx, `SELECT count(*) FROM fleet_revision_resources WHERE cluster = $1 AND epoch = $2 AND seq = $3`,
		s.clusterID, key, number).Scan(&stored)
	if err != nil {
		return false, err
	}
	changed := fsm.Diff(c.previous, c.revision)
	remaining := changed[min(stored, len(changed)):]
	var rows []row
	size := 0
	for _, change := range remaining {
		if len(rows) >= s.cfg.BatchEvents || size >= s.cfg.BatchBytes {
			break
		}
		res, _ := c.revision.Resource(change.TypeUrl, change.Name)
		size += len(res.GetBody())
		rows = append(rows, func() []any {
			return []any{
				s.clusterID, key, number, opName(change.Op), clean(change.TypeUrl), clean(change.Name), change.Version,
				nil, res.GetBody(), aliases(res), res.GetTtlMs(),
			}
		})
	}
	return len(rows) == len(remaining), copyRows(ctx, tx, &rowSet{resources: rows})
}

func (s *session) storeCopyHeader(ctx context.Context, tx pgx.Tx, c revisionCopy) error {
	info := c.revision.Info
	body, err := proto.Marshal(info)
	if err != nil {
		return err
	}
	_, err = tx.Exec(ctx, `INSERT INTO fleet_revision_resources (cluster, epoch, seq, op, type, name, version, body)
		VALUES ($1, $2, $3, $4, 'base', $5, $6, $7) ON CONFLICT DO NOTHING`,
		s.clusterID, c.headerKey(s.epoch), int64(c.position), c.op(), strconv.FormatUint(info.Revision, 10), c.id(), body)
	return err
}

// copiedInfo describes a revision of a base.
func (p *past) copiedInfo(ctx context.Context, l link) (*fsmpb.Revision, error) {
	var body []byte
	err := p.tx.QueryRow(ctx, `SELECT body FROM fleet_revision_resources
		WHERE cluster = $1 AND epoch = $2 AND seq = $3 AND type = 'base' AND name = $4`,
		l.clusterID, p.headerKey(l.epoch), int64(l.seq), strconv.FormatUint(l.revision, 10)).Scan(&body)
	if err != nil {
		return nil, err
	}
	info := &fsmpb.Revision{}
	return info, proto.Unmarshal(body, info)
}
