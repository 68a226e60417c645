package archive

import (
	"context"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/archive/internal/pgtext"
	"github.com/org/envoy-control-plane/archive/postgres"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/wait"
)

const (
	// waitingRefusals is how many refusals wait to be stored. More of them are dropped.
	waitingRefusals = 1000
	refusalsLinger  = time.Second
)

var refusalColumns = []string{
	"cluster", "at", "node", "what", "tenant", "fleet", "by", "address", "request_id", "credential", "detail",
}

// Refused stores a refusal soon. It drops it if too many wait: whoever is refused decides how many there
// are.
func (a *Archive) Refused(e wire.AuditEntry) {
	select {
	case a.refusals <- e:
	default:
		a.metrics.droppedRefusals.Inc()
	}
}

// storeRefusals stores refusals in batches until ctx ends. Unlike events, every node stores its own, and
// those that cannot be stored are dropped.
func (a *Archive) storeRefusals(ctx context.Context) {
	for {
		var batch [][]any
		select {
		case <-ctx.Done():
			return
		case e := <-a.refusals:
			batch = append(batch, a.refusalRow(e))
		}
		wait.Sleep(ctx, refusalsLinger)
		for len(a.refusals) > 0 {
			batch = append(batch, a.refusalRow(<-a.refusals))
		}
		if err := a.copyRefusals(context.WithoutCancel(ctx), batch); err != nil {
			a.metrics.droppedRefusals.Add(float64(len(batch)))
			a.log.Debug("archive: cannot store audit entries for denied requests", "error", err)
		}
	}
}

func (a *Archive) refusalRow(e wire.AuditEntry) []any {
	return []any{
		a.cluster.State().Identity().GetClusterId(), e.At, a.cfg.Node, clean(e.What), clean(e.Tenant), clean(e.Fleet), clean(e.By),
		clean(e.Address), clean(e.RequestID), clean(e.Credential), clean(e.Detail),
	}
}

func (a *Archive) copyRefusals(ctx context.Context, rows [][]any) error {
	ctx, cancel := context.WithTimeout(ctx, a.cfg.Timeout)
	defer cancel()
	conn, err := postgres.Connect(ctx, a.cfg.DatabaseURL, program)
	if err != nil {
		return err
	}
	err = pgtext.Copy(ctx, conn, begin, "refusals", refusalColumns, rows)
	_ = conn.Close(ctx) // the rows are stored, or the error says why not
	return err
}

// auditSQL selects writes and refusals in one order, also those of a cluster whose backup this one began with. $7 and $8
// are the last row of the page before.
func auditSQL() string {
	return `
SELECT entries.* FROM unnest($1::text[], $11::timestamptz[]) AS own (own_cluster, own_until), LATERAL (
    (SELECT at, '` + wire.OutcomeApplied + `' AS outcome, kind AS what, tenant, fleet, by, address, request_id, credential,
        coalesce(data->>'service', data->>'name', data->>'proxy', 'revision ' || (data->>'revision'),
            CASE kind WHEN 'upgrade_moved' THEN concat_ws(' ', CASE WHEN data ? 'revert' THEN 'revert of' END, 'Envoy', data->>'version', data->>'state') END, '') AS detail,
        lpad(seq::text, 20, '0') AS id
    FROM fleet_events
    WHERE cluster = own_cluster AND at < own_until AND address <> '' AND ($2 = '' OR tenant = $2) AND ($3 = '' OR fleet = $3)
        AND ` + matchText("by", 4) + `
        AND at >= $5 AND at < $6 AND at <= $7 AND (at, lpad(seq::text, 20, '0')) < ($7, $8) AND $9 <> '` + wire.OutcomeRefused + `'
    ORDER BY at DESC, id DESC LIMIT $10)
  UNION ALL
    (SELECT at, '` + wire.OutcomeRefused + `', what, tenant, fleet, by, address, request_id, credential, detail, request_id
    FROM refusals
    WHERE cluster = own_cluster AND at < own_until
        AND ` + matchText("tenant", 2) + ` AND ` + matchText("fleet", 3) + ` AND ` + matchText("by", 4) + `
        AND at >= $5 AND at < $6 AND at <= $7 AND (at, request_id) < ($7, $8) AND $9 <> '` + wire.OutcomeApplied + `'
    ORDER BY at DESC, request_id DESC LIMIT $10)
) entries ORDER BY at DESC, id DESC LIMIT $10`
}

// Audit returns a page of writes and refusals, newest first. A write appears once it is archived.
func (a *Archive) Audit(ctx context.Context, q wire.AuditQuery) (*wire.Audit, error) {
	limit, err := pageLimit(q.Limit)
	if err != nil {
		return nil, err
	}
	if q.Until.IsZero() {
		q.Until = time.Now().Add(24 * time.Hour) // clocks of nodes differ
	}
	if own, ok := a.cluster.State().Tenant(q.Tenant); ok {
		if begun := time.Unix(0, own.GetFirstAt()); begun.After(q.Since) {
			q.Since = begun // what is older belongs to a former tenant of the name
		}
	}
	before, beforeID, err := auditPosition(q)
	if err != nil {
		return nil, err
	}
	out := &wire.Audit{}
	err = a.onPool(ctx, beginPage, func(ctx context.Context, tx pgx.Tx) error {
		*out = wire.Audit{Items: []wire.AuditEntry{}}
		clusters, until, err := clustersOf(ctx, tx, a.cluster.State().Identity())
		if err != nil {
			return err
		}
		rows, err := tx.Query(ctx, auditSQL(), clusters, q.Tenant, q.Fleet, q.By, q.Since.UTC(), q.Until.UTC(),
			before, beforeID, q.Outcome, limit+1, until)
		if err != nil {
			return err
		}
		var e wire.AuditEntry
		var id string
		_, err = pgx.ForEachRow(rows, []any{
			&e.At, &e.Outcome, &e.What, &e.Tenant, &e.Fleet, &e.By, &e.Address, &e.RequestID, &e.Credential, &e.Detail, &id,
		}, func() error {
			if len(out.Items) == limit {
				return nil
			}
			e.At = e.At.UTC()
			out.Items, out.Next = append(out.Items, e), e.At.Format(time.RFC3339Nano)+" "+id
			return nil
		})
		if rows.CommandTag().RowsAffected() <= int64(limit) {
			out.Next = ""
		}
		return err
	})
	return out, err
}

// auditPosition returns where a page begins.
func auditPosition(q wire.AuditQuery) (before time.Time, id string, err error) {
	if q.Cursor == "" {
		return q.Until.UTC(), "", nil
	}
	at, id, _ := strings.Cut(q.Cursor, " ")
	if before, err = time.Parse(time.RFC3339Nano, at); err != nil {
		return before, id, fsm.Refusal(fsm.CodeInvalid, "the cursor must come from a previous page of the audit log")
	}
	return before, id, nil
}
