package archive

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/proxyevent"
)

// event is an event and its epoch.
type event struct {
	wire.Event
	epoch string
}

func plainEvents(events []event) []wire.Event {
	out := make([]wire.Event, len(events))
	for i, ev := range events {
		out[i] = ev.Event
	}
	return out
}

// span is the part of a timeline that belongs to the cluster's present history: a
// timeline that another one branched off counts up to the branch.
type span struct {
	timeline
	first, through uint64
}

// History returns a page of a tenant's events, newest first; tenant "" has the
// cluster's own. What the read URL does not have yet comes from memory. So a change is in
// the history as soon as this node has applied it, even if the read URL is a replica that
// lags, as far back as the replay window reaches. The page follows the cluster's present
// history back through the epochs that it went on from.
func (a *Archive) History(ctx context.Context, tenant string, q wire.HistoryQuery) (*wire.History, error) {
	var err error
	if q.Limit, err = pageLimit(q.Limit); err != nil {
		return nil, err
	}
	out := &wire.History{Source: wire.SourceArchive}
	err = a.onPool(ctx, beginPage, func(ctx context.Context, tx pgx.Tx) error {
		r := &reader{tenant: tenant, query: q, tx: tx, st: a.cluster.State()}
		events, next, err := r.page(ctx)
		out.Items, out.Next = plainEvents(events), next
		return err
	})
	return out, err
}

// pageLimit returns how many rows a page has for the limit of a query.
func pageLimit(limit int) (int, error) {
	if limit < 0 || limit > wire.MaxLimit {
		return 0, fsm.Refusal(fsm.CodeInvalid, "limit: must be between 0 and %d", wire.MaxLimit)
	}
	return cmp.Or(limit, wire.DefaultLimit), nil
}

// reader reads one page.
type reader struct {
	tenant string
	query  wire.HistoryQuery
	tx     pgx.Tx
	st     *fsm.State
	events []event // of the page, newest first
	bytes  int     // of their data
	full   bool    // there are more events than the page holds
}

// add appends an event to the page. It returns false when there is no room for it; the first one always
// has room.
func (r *reader) add(ev event) bool {
	r.bytes += len(ev.Data)
	if n := len(r.events); n > 0 && (n == r.query.Limit || r.bytes > wire.MaxPageBytes) {
		r.full = true
		return false
	}
	r.events = append(r.events, ev)
	return true
}

func (r *reader) page(ctx context.Context) ([]event, string, error) {
	epoch, before, err := parseCursor(r.query.Cursor)
	if err != nil {
		return nil, "", err
	}
	here := timeline{r.st.Identity().GetClusterId(), r.st.Identity().GetEpoch()}
	if epoch == "" {
		epoch = here.epoch
	}
	spans, stored, err := r.lineage(ctx)
	if err != nil {
		return nil, "", err
	}
	own := firstOf(r.st, r.tenant)
	dropBelow(spans, own)
	found := false
	if epoch == here.epoch {
		found = true
		if err = r.pending(before, max(stored+1, own)-1); err != nil {
			return nil, "", err
		}
	}
	for _, sp := range spans {
		if sp.epoch == epoch {
			found = true
		}
		if !found || r.full {
			continue
		}
		if sp.epoch != epoch {
			before = math.MaxInt64
		}
		if err = r.stored(ctx, sp, before); err != nil {
			return nil, "", err
		}
	}
	if !found {
		return nil, "", fsm.Refusal(fsm.CodeEpochChanged, "the cursor is from epoch %q, which is not part of this cluster's history", epoch)
	}
	if !r.full {
		return r.events, "", nil
	}
	last := r.events[len(r.events)-1]
	return r.events, formatCursor(last.epoch, last.Seq), nil
}

// After a restore in place, the parent of an epoch has no cluster of its own.
const lineage = `
WITH RECURSIVE l AS (
    SELECT cluster, epoch, parent_cluster, parent_epoch, first_seq, $3::bigint AS through, 1 AS depth
    FROM archive_epochs WHERE cluster = $1 AND epoch = $2
  UNION ALL
    SELECT p.cluster, p.epoch, p.parent_cluster, p.parent_epoch, p.first_seq, l.first_seq - 1, l.depth + 1
    FROM l JOIN archive_epochs p ON p.cluster = coalesce(nullif(l.parent_cluster, ''), l.cluster) AND p.epoch = l.parent_epoch
    WHERE l.depth < 1000)
SELECT l.cluster, l.epoch, l.first_seq, least(l.through, c.seq)
FROM l JOIN archive_cursor c USING (cluster, epoch) ORDER BY l.depth`

// lineage returns the spans of the present history, newest first, and how far
// the present epoch is stored.
func (r *reader) lineage(ctx context.Context) (spans []span, stored uint64, err error) {
	spans, err = presentLineage(ctx, r.tx, r.st)
	if len(spans) > 0 {
		stored = spans[0].through
	}
	return spans, stored, err
}

// firstOf returns the sequence with which a tenant's history begins: what is older belongs to a
// former tenant of the name. Nothing belongs to a tenant that was deleted in the meantime.
func firstOf(st *fsm.State, tenant string) uint64 {
	row, ok := st.Tenant(tenant)
	if !ok && tenant != "" {
		return maxSeq
	}
	return max(1, row.GetFirstSeq())
}

// dropBelow takes the events below a sequence out of spans.
func dropBelow(spans []span, first uint64) {
	for i := range spans {
		spans[i].first = max(spans[i].first, first)
	}
}

// querier is a connection, a transaction or a pool of them.
type querier interface {
	Query(ctx context.Context, sql string, args ...any) (pgx.Rows, error)
	QueryRow(ctx context.Context, sql string, args ...any) pgx.Row
}

// readLineage returns the spans that lead to a timeline, as far as a sequence in
// it, newest first.
func readLineage(ctx context.Context, q querier, here timeline, through uint64) ([]span, error) {
	rows, err := q.Query(ctx, lineage, here.clusterID, here.epoch, int64(through))
	if err != nil {
		return nil, err
	}
	return collectSpans(rows)
}

func collectSpans(rows pgx.Rows) (spans []span, err error) {
	var sp span
	var first, last int64
	_, err = pgx.ForEachRow(rows, []any{&sp.clusterID, &sp.epoch, &first, &last}, func() error {
		sp.first, sp.through = uint64(first), uint64(last)
		spans = append(spans, sp)
		return nil
	})
	return spans, err
}

// pending adds the matching events above a sequence that only the memory has.
func (r *reader) pending(before, after uint64) error {
	var found []*fsmpb.Event
	for ev := range r.st.EventSummaries(after) {
		if ev.Seq >= before {
			break
		}
		selected := ev.Tenant == r.tenant && r.query.Selects(ev.Fleet, fsm.EventKind(ev), ev.By, timeOf(ev.At))
		if selected && proxyevent.Selects(r.query.Proxy, ev) {
			found = append(found, ev)
		}
	}
	for _, ev := range slices.Backward(found) {
		data, err := fsm.EventData(ev)
		if err != nil {
			return err
		}
		if !r.add(event{epoch: r.st.Identity().GetEpoch(), Event: wire.Event{
			Seq: ev.Seq, TenantSeq: ev.TenantSeq, Index: ev.Index, At: timeOf(ev.At),
			Tenant: ev.Tenant, Fleet: ev.Fleet, Kind: fsm.EventKind(ev), By: ev.By, Data: data,
		}}) {
			break
		}
	}
	return nil
}

// stored adds a span's matching events below a sequence. A page reads one timeline after the
// other by sequence, so that Postgres reads a range of an index and never sorts.
func (r *reader) stored(ctx context.Context, sp span, before uint64) error {
	sp, err := r.narrowToPeriod(ctx, sp)
	if err != nil {
		return err
	}
	sql, args := r.selectPage(sp, before)
	rows, err := r.tx.Query(ctx, sql, args...)
	if err != nil {
		return err
	}
	defer rows.Close()
	for rows.Next() {
		ev, err := scanEvent(rows)
		if err != nil {
			return err
		}
		if !r.add(ev) {
			return nil
		}
	}
	return rows.Err()
}

// newestFirst ends the query of selectPage.
const newestFirst = " ORDER BY seq DESC LIMIT $6"

// selectPage returns the query for a span's matching events below a sequence.
func (r *reader) selectPage(sp span, before uint64) (string, []any) {
	args := []any{
		sp.clusterID, sp.epoch, r.tenant, int64(sp.first), int64(min(sp.through, before-1)), r.query.Limit + 1 - len(r.events),
	}
	sql := `SELECT epoch, seq, tenant_seq, log_index, at, tenant, fleet, kind, by, data FROM fleet_events
		WHERE cluster = $1 AND epoch = $2 AND tenant = $3 AND seq BETWEEN $4 AND $5`
	where := func(condition string, value any) {
		args = append(args, value)
		sql += " AND " + condition + " $" + strconv.Itoa(len(args))
	}
	for _, f := range []struct{ column, value string }{{"fleet", r.query.Fleet}, {"kind", r.query.Kind}} {
		if f.value != "" {
			where(f.column+" =", f.value)
		}
	}
	if r.query.By != "" {
		args = append(args, r.query.By)
		sql += " AND " + matchText("by", len(args))
	}
	if !r.query.Since.IsZero() {
		where("at >=", r.query.Since)
	}
	if !r.query.Until.IsZero() {
		where("at <", r.query.Until)
	}
	if r.query.Proxy != "" {
		args = append(args, r.query.Proxy)
		return pageOfProxy(sql, len(args)), args
	}
	return sql + newestFirst, args
}

func scanEvent(row pgx.CollectableRow) (event, error) {
	var ev event
	var seq, tenantSeq, index int64
	err := row.Scan(&ev.epoch, &seq, &tenantSeq, &index, &ev.At, &ev.Tenant, &ev.Fleet, &ev.Kind, &ev.By, &ev.Data)
	ev.Seq, ev.TenantSeq, ev.Index, ev.At = uint64(seq), uint64(tenantSeq), uint64(index), ev.At.UTC()
	return ev, err
}

var errCursor = errors.New("malformed")

func formatCursor(epoch string, seq uint64) string {
	return base64.RawURLEncoding.EncodeToString(fmt.Appendf(nil, "%d@%s", seq, epoch))
}

// parseCursor returns the epoch and the sequence of the last event of the page before.
func parseCursor(cursor string) (epoch string, before uint64, err error) {
	if cursor == "" {
		return "", math.MaxInt64, nil
	}
	text, err := base64.RawURLEncoding.DecodeString(cursor)
	if err == nil {
		number, rest, ok := strings.Cut(string(text), "@")
		epoch = rest
		before, err = strconv.ParseUint(number, 10, 63)
		if !ok || epoch == "" || before == 0 {
			err = errCursor
		}
	}
	if err != nil {
		return "", 0, fsm.Refusal(fsm.CodeInvalid, "cursor: must come from a previous page of this list")
	}
	return epoch, before, nil
}
