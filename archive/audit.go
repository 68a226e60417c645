package archive

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
)

// The audit log merges three tables: the events that requests have caused, administrative actions
// and denied requests. Its query has these parameters:
//
//	$1, $11     this cluster and those that it was restored from, and when each of them ended
//	$2, $3, $4  the tenant, the fleet and the caller, or empty for all
//	$5, $6      the period
//	$7, $8      the time and ID of the last row of the previous page
//	$9          the outcome, or empty for both
//	$10         the number of rows
//	$12         the caller as a rejected token would claim it, or empty
//	$13         true if outsiders must not be identified

// isGrantEvent selects the events of bindings and tokens. They belong to no tenant, so that viewers
// never get them; their data has the scope.
const isGrantEvent = "kind IN ('binding_put', 'binding_deleted', 'token_put', 'token_revoked')"

// auditedEvents selects a page of the events that meet a condition.
func auditedEvents(condition string) string {
	return `
    (SELECT at, '` + wire.OutcomeApplied + `' AS outcome, kind AS what, tenant, fleet, by, address, request_id, credential,
        coalesce(data->>'service', data->>'name', data->>'proxy', 'revision ' || (data->>'revision'),
            CASE kind WHEN 'upgrade_moved' THEN concat_ws(' ', CASE WHEN data ? 'revert' THEN 'revert of' END, 'Envoy', data->>'version', data->>'state') END,
            CASE WHEN data ? 'approval' THEN 'revision ' || (data->>'to') END, '') AS detail,
        coalesce(data->>'approval', '') AS approval, CASE WHEN ` + isGrantEvent + ` THEN data END AS grants,
        false AS outsider, lpad(seq::text, 20, '0') AS id
    FROM fleet_events
    WHERE cluster = own_cluster AND at < own_until AND address <> '' AND ` + condition + ` AND ` + matchText("by", 4) + `
        AND at >= $5 AND at < $6 AND at <= $7 AND (at, lpad(seq::text, 20, '0')) < ($7, $8) AND $9 <> '` + wire.OutcomeRefused + `'
    ORDER BY at DESC, id DESC LIMIT $10)`
}

// auditedRequests selects a page of the actions or denials that meet a condition. outsider is a
// Boolean expression. Filtering by the caller would identify a hidden outsider, so that omits them.
func auditedRequests(table, outcome, outsider, condition string) string {
	return `
    (SELECT at, '` + outcome + `', what, tenant, fleet, by, address, request_id, credential, detail,
        '', NULL::jsonb, ` + outsider + `, request_id
    FROM ` + table + `
    WHERE cluster = own_cluster AND at < own_until AND ` + condition + `
        AND ` + matchText("tenant", 2) + ` AND ` + matchText("fleet", 3) + ` AND NOT ($13 AND $4 <> '' AND ` + outsider + `)
        AND at >= $5 AND at < $6 AND at <= $7 AND (at, request_id) < ($7, $8) AND $9 IN ('', '` + outcome + `')
    ORDER BY at DESC, request_id DESC LIMIT $10)`
}

// inScope returns the condition that a JSON object has the selected tenant and fleet.
func inScope(object string) string {
	return fmt.Sprintf("($2 = '' OR %[1]s->>'tenant' = $2) AND ($3 = '' OR %[1]s->>'fleet' = $3)", object)
}

// auditSQL returns the query for a page. Only the leader migrates the schema, so during an upgrade
// the table of actions and the column of outsiders may not exist yet.
func auditSQL(isMigrated bool) string {
	outsider := "false"
	if isMigrated {
		outsider = "(outsider IS TRUE)"
	}
	grantsInScope := "($2 <> '' OR $3 <> '') AND tenant = '' AND " + isGrantEvent +
		" AND (" + inScope("data->'grant'") + " OR " + inScope("data->'previous'->'grant'") + ")"
	sources := []string{
		auditedEvents("($2 = '' OR tenant = $2) AND ($3 = '' OR fleet = $3)"),
		auditedEvents(grantsInScope),
		auditedRequests(refusalsTable, wire.OutcomeRefused, outsider, matchText("by", 4)),
		auditedRequests(refusalsTable, wire.OutcomeRefused, outsider, "$12 <> '' AND "+matchText("by", 12)),
	}
	if isMigrated {
		sources = append(sources, auditedRequests(actionsTable, wire.OutcomeApplied, "false", matchText("by", 4)))
	}
	return `SELECT entries.* FROM unnest($1::text[], $11::timestamptz[]) AS own (own_cluster, own_until), LATERAL (` +
		strings.Join(sources, "\n  UNION ALL") + `
) entries ORDER BY at DESC, id DESC LIMIT $10`
}

// auditRow is a row of auditSQL.
type auditRow struct {
	entry wire.AuditEntry
	// grants is the data of an event of a binding or token, or nil.
	grants []byte
	// id orders the rows that have the same time.
	id string
}

func scanAuditRow(from pgx.CollectableRow) (auditRow, error) {
	var row auditRow
	e := &row.entry
	err := from.Scan(&e.At, &e.Outcome, &e.What, &e.Tenant, &e.Fleet, &e.By, &e.Address, &e.RequestID, &e.Credential,
		&e.Detail, &e.Approval, &row.grants, &e.Outsider, &row.id)
	e.At = e.At.UTC()
	return row, err
}

// Audit returns a page of writes, administrative actions and denied requests, newest first. A write
// appears once it is archived.
func (a *Archive) Audit(ctx context.Context, q wire.AuditQuery) (*wire.Audit, error) {
	limit, err := pageLimit(q.Limit)
	if err != nil {
		return nil, err
	}
	rows, err := a.readAudit(ctx, q, limit+1)
	if err != nil {
		return nil, err
	}
	out := &wire.Audit{Items: []wire.AuditEntry{}}
	if len(rows) > limit {
		rows = rows[:limit]
		last := rows[limit-1]
		out.Next = last.entry.At.Format(time.RFC3339Nano) + " " + last.id
	}
	for _, row := range rows {
		e := row.entry
		if row.grants != nil {
			if e.Grant, e.PreviousGrant, err = visibleGrants(row.grants, q); err != nil {
				return nil, fmt.Errorf("decode the event %s of %s: %w", e.What, e.At, err)
			}
		}
		if e.Outsider && hidesOutsiders(q) {
			e.By, e.Address, e.Credential = "", "", ""
		}
		out.Items = append(out.Items, e)
	}
	return out, nil
}

func hidesOutsiders(q wire.AuditQuery) bool { return q.Tenant != "" && !q.ShowOutsiders }

// readAudit returns up to limit rows.
func (a *Archive) readAudit(ctx context.Context, q wire.AuditQuery, limit int) ([]auditRow, error) {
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
	var claimed string
	if q.By != "" {
		claimed = q.By + wire.Unverified
	}
	var out []auditRow
	err = a.onPool(ctx, beginPage, func(ctx context.Context, tx pgx.Tx) error {
		clusters, until, err := clustersOf(ctx, tx, a.cluster.State().Identity())
		if err != nil {
			return err
		}
		var isMigrated bool
		if err := tx.QueryRow(ctx, "SELECT to_regclass($1) IS NOT NULL", actionsTable).Scan(&isMigrated); err != nil {
			return err
		}
		rows, err := tx.Query(ctx, auditSQL(isMigrated), clusters, q.Tenant, q.Fleet, q.By, q.Since.UTC(), q.Until.UTC(),
			before, beforeID, q.Outcome, limit, until, claimed, hidesOutsiders(q))
		if err != nil {
			return err
		}
		out, err = pgx.CollectRows(rows, scanAuditRow)
		return err
	})
	return out, err
}

// eventGrant is a role and its holder in the data of an event.
type eventGrant struct {
	Grant                 *wire.Grant
	Subject, Group, Email string
}

// visibleGrants returns the new and the previous role in the data of an event. Either may be nil.
func visibleGrants(data []byte, q wire.AuditQuery) (grant, previous *wire.AuditGrant, err error) {
	var event struct {
		eventGrant
		Previous eventGrant
	}
	if err := json.Unmarshal(data, &event); err != nil {
		return nil, nil, err
	}
	return event.visibleIn(q), event.Previous.visibleIn(q), nil
}

// visibleIn returns nil if there is no role, or if it is outside the scope of a tenant's query. A
// replacement can move a name to another tenant or fleet, which the reader may not know of.
func (e eventGrant) visibleIn(q wire.AuditQuery) *wire.AuditGrant {
	g := e.Grant
	if g == nil {
		return nil
	}
	isInScope := g.Tenant == q.Tenant && (q.Fleet == "" || g.Fleet == q.Fleet)
	if q.Tenant != "" && !isInScope {
		return nil
	}
	return &wire.AuditGrant{Role: g.Role, Tenant: g.Tenant, Fleet: g.Fleet, Subject: e.Subject, Group: e.Group, Email: e.Email}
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
