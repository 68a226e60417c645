package archive

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/archive/internal/readpool"
	"github.com/org/envoy-control-plane/fsm"
)

// The default and maximum time range of a report.
const (
	defaultRange = 30 * 24 * time.Hour
	// maxRange is the maximum time range of a report. A request for a longer range gets
	// invalid_argument.
	maxRange = 366 * 24 * time.Hour
	// Of the availability by month.
	defaultMonths = 365 * 24 * time.Hour
	maxMonths     = 5 * 366 * 24 * time.Hour
)

// reportQuery is a query about a tenant.
type reportQuery struct {
	wire.ReportQuery
	tenant string
}

// bound completes a query.
func (q *reportQuery) bound(usual, longest time.Duration) (err error) {
	if q.Limit, err = pageLimit(q.Limit); err != nil {
		return err
	}
	if q.Until.IsZero() {
		q.Until = time.Now()
	}
	if q.Since.IsZero() {
		q.Since = q.Until.Add(-usual)
	}
	q.Since, q.Until = q.Since.UTC(), q.Until.UTC()
	switch length := q.Until.Sub(q.Since); {
	case length <= 0:
		return fsm.Refusal(fsm.CodeInvalid, "since: must be earlier than until")
	case length > longest:
		return fsm.Refusal(fsm.CodeInvalid, "since: a report can cover at most %d days", longest/(24*time.Hour))
	}
	return nil
}

// skipFormerTenant leaves out the time in which the name belonged to a former tenant. It is for sums of days and
// for metrics, which have no sequence to compare; for events there is dropBelow.
func (q *reportQuery) skipFormerTenant(st *fsm.State) {
	row, _ := st.Tenant(q.tenant)
	if own := timeOf(row.GetFirstAt()); row.GetFirstTenantSeq() > 1 && q.Since.Before(own) {
		q.Since = own
	}
}

// newReport returns a report without rows.
func newReport[T any](q *reportQuery) *wire.Report[T] {
	return &wire.Report[T]{Items: []T{}, Since: q.Since, Until: q.Until}
}

// reading is the transaction of one report. It sees the database at one moment.
type reading struct {
	tx    querier
	st    *fsm.State
	spans []span
	// extents are those of the spans, in their order.
	extents []extent
}

// beginReading opens it. The output formats matter if the URL makes the driver read values as text.
const beginReading = `BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY;
SET LOCAL statement_timeout = '10s';
SET LOCAL idle_in_transaction_session_timeout = '30s';
SET LOCAL bytea_output = hex;
SET LOCAL extra_float_digits = 3;` + plannerSettings

// read runs f in one transaction on the read URL, see onConnection. The spans are those of a tenant's
// own history.
func (a *Archive) read(ctx context.Context, tenant string, f func(context.Context, *reading) error) error {
	return a.onConnection(ctx, func(ctx context.Context, conn *pgx.Conn) error {
		r := &reading{tx: conn, st: a.cluster.State()}
		if err := r.begin(ctx, conn); err != nil {
			return err
		}
		dropBelow(r.spans, firstOf(r.st, tenant))
		return f(ctx, r)
	})
}

// selectExtents selects how far the timelines of a lineage are digested.
const selectExtents = `
SELECT cluster, epoch, d.seq, d.at, d.first_at FROM (` + lineage + `) l JOIN archive_digests d USING (cluster, epoch)`

// begin opens the transaction, and reads the spans and their extents. That normally takes one round trip.
func (r *reading) begin(ctx context.Context, conn *pgx.Conn) error {
	here := timeline{r.st.Identity().GetClusterId(), r.st.Identity().GetEpoch()}
	args := []any{here.clusterID, here.epoch, int64(maxSeq)}
	extents := map[timeline]extent{}
	var b readpool.Batch
	b.Exec(beginReading)
	b.Query(lineage, args, func(rows pgx.Rows) (err error) {
		r.spans, err = collectSpans(rows)
		return err
	})
	b.Query(selectExtents, args, func(rows pgx.Rows) error {
		var t timeline
		var e extent
		_, err := pgx.ForEachRow(rows, []any{&t.clusterID, &t.epoch, &e.seq, &e.at, &e.first}, func() error {
			extents[t] = e
			return nil
		})
		return err
	})
	marks := here.queueMarks(&b, r.st, conn)
	if err := b.Send(ctx, conn); err != nil {
		return err
	}
	for _, sp := range r.spans {
		r.extents = append(r.extents, extents[sp.timeline])
	}
	return dropReverted(ctx, r.spans, r.st, marks)
}

// spanArrays are the spans as parameters.
func (r *reading) spanArrays() (clusters, epochs []string, first, through []int64) {
	for _, sp := range r.spans {
		clusters, epochs = append(clusters, sp.clusterID), append(epochs, sp.epoch)
		first, through = append(first, int64(sp.first)), append(through, int64(sp.through))
	}
	return clusters, epochs, first, through
}

// extent is the digested part of a span's events: from the time of the first one up to a position.
type extent struct {
	position
	first time.Time
}

// asOf is the time up to which the digest is complete: that of the first event that it
// does not have, or now.
func (r *reading) asOf(extents []extent) time.Time {
	switch {
	case len(extents) == 0:
		return time.Time{}
	case extents[0].seq < r.spans[0].through:
		return extents[0].at.UTC()
	}
	for ev := range r.st.EventSummaries(r.spans[0].through) {
		return timeOf(ev.At)
	}
	return time.Now().UTC().Truncate(time.Microsecond)
}

// eventCursor is where a page of events ends: the next one is below it.
type eventCursor struct {
	Epoch string    `json:"e"`
	At    time.Time `json:"a"`
	Seq   uint64    `json:"s"`
}

// placed is a row of a report about events, and the event that it is about.
type placed[T any] struct {
	row T
	eventCursor
}

// eachSpan reads the spans from the newest to the oldest, from a page's cursor on,
// until there is one row more than a page.
func eachSpan[T any](r *reading, q *reportQuery, stored func(sp span, below eventCursor, limit int) ([]placed[T], error)) ([]T, string, error) {
	below := eventCursor{At: q.Until}
	if err := decodeCursor(q.Cursor, &below); err != nil {
		return nil, "", err
	}
	items := []T{}
	var last eventCursor
	found := below.Epoch == ""
	for _, sp := range r.spans {
		if sp.epoch == below.Epoch {
			found = true
		} else {
			if !found {
				continue
			}
			below = eventCursor{Epoch: below.Epoch, At: q.Until}
		}
		more, err := stored(sp, below, q.Limit+1-len(items))
		if err != nil {
			return nil, "", err
		}
		for _, p := range more {
			if len(items) == q.Limit {
				return items, encodeCursor(last), nil
			}
			items, last = append(items, p.row), p.eventCursor
		}
	}
	if !found {
		return nil, "", fsm.Refusal(fsm.CodeEpochChanged, "the cursor is from epoch %q, which is not part of this cluster's history", below.Epoch)
	}
	return items, "", nil
}

func encodeCursor(v any) string {
	text, _ := json.Marshal(v) // strings, numbers and times always marshal
	return base64.RawURLEncoding.EncodeToString(text)
}

// decodeCursor reads a cursor into v. Without a cursor v stays as it is.
func decodeCursor(cursor string, v any) error {
	if cursor == "" {
		return nil
	}
	text, err := base64.RawURLEncoding.DecodeString(cursor)
	if err == nil {
		d := json.NewDecoder(strings.NewReader(string(text)))
		d.DisallowUnknownFields()
		err = d.Decode(v)
	}
	if err != nil {
		return fsm.Refusal(fsm.CodeInvalid, "cursor: must come from a previous page of this report")
	}
	return nil
}
