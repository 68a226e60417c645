package archive

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
)

// The digest has the sums that reports about many proxies read, because a report cannot read a
// million events. The leader makes it of stored events, when no batch waits. So it also covers
// events that a node of an older release has stored. One transaction moves a cursor of its own
// (archive_digests) and updates the tables of the digest, so each event counts once.
//
//	proxy_status          each proxy as of that cursor; envoy_proxies may be ahead of it
//	fleet_days            the time that proxies have spent in each status, by day in UTC
//	proxy_rejections      what proxies have rejected
//	revision_convergence  how far each node's proxies are with a revision
//
// When the status of a proxy changes, fleet_days gets the time that it has spent in the old one. At
// the end of a day this happens for all proxies, so past days are complete and a report adds only
// the time since. If the outbox has collapsed changes of a proxy into one event, they count as one.
// When events are missing, the proxies are copied from envoy_proxies. Only the corrections in
// digest_corrections.go change a past day.

const (
	// digestPage bounds the events of one transaction.
	digestPage = 2000
	// digestAgain is the pause after a failure.
	digestAgain = 10 * time.Second
)

// position is how far a timeline is digested; zero while it is not.
type position struct {
	seq uint64
	at  time.Time
	// first is the log time at which the timeline's digest begins.
	first time.Time
}

// digest is the work of one transaction.
type digest struct {
	*session
	tx pgx.Tx
	// span is the part of a timeline that is digested.
	span span
}

// digestSome digests some of the stored events and reports whether there are more. A
// failure does not stop the writer.
func (s *session) digestSome(ctx context.Context) (more bool) {
	if s.digested == s.cursor || time.Now().Before(s.digestAt) {
		return false
	}
	err := s.inTx(ctx, func(tx pgx.Tx) error {
		d := &digest{session: s, tx: tx}
		var err error
		more, err = d.oldest(ctx)
		return err
	})
	if isLockTimeout(err) { // the digest of a leader that vanished
		err = errors.Join(err, s.endHolder(ctx, "archive_digests"))
	}
	if err != nil {
		s.digestAt = time.Now().Add(digestAgain)
		s.noteError(err)
		s.log.Error("archive: cannot aggregate events; reports are falling behind", "error", err)
		return false
	}
	if !more {
		s.digested = s.cursor
	}
	return more
}

// oldest digests some of the oldest timeline of the lineage that is not digested
// yet: a timeline begins with the proxies that the one before it ended with.
func (d *digest) oldest(ctx context.Context) (more bool, err error) {
	spans, err := readLineage(ctx, d.tx, d.timeline, d.cursor)
	if err != nil {
		return false, err
	}
	for i := len(spans) - 1; i >= 0; i-- {
		d.span = spans[i]
		pos, err := d.lock(ctx)
		if err != nil {
			return false, err
		}
		if pos.seq >= d.span.through {
			continue
		}
		var parent *span
		if i+1 < len(spans) {
			parent = &spans[i+1]
		}
		if err := d.page(ctx, pos, parent); err != nil {
			return false, fmt.Errorf("cannot aggregate events for reports (epoch %s, after event %d): %w", d.span.epoch, pos.seq, err)
		}
		return true, nil
	}
	return false, nil
}

// lock reads how far the span's timeline is digested, and locks that row.
func (d *digest) lock(ctx context.Context) (position, error) {
	var seq int64
	var pos position
	err := d.tx.QueryRow(ctx, `SELECT seq, at, first_at FROM archive_digests WHERE cluster = $1 AND epoch = $2 FOR UPDATE`,
		d.span.clusterID, d.span.epoch).Scan(&seq, &pos.at, &pos.first)
	if errors.Is(err, pgx.ErrNoRows) {
		return position{}, nil
	}
	pos.seq = uint64(seq)
	return pos, err
}

const digestedEvents = `
SELECT seq, at, tenant, fleet, kind, data FROM fleet_events
WHERE cluster = $1 AND epoch = $2 AND seq > $3 AND seq <= $4 AND kind IN (
    'proxy_connected', 'proxy_disconnected', 'proxy_rejected', 'proxy_deleted', 'proxy_collapsed', 'convergence_recorded',
    'proxies_retired', 'tenant_deleted', 'time_rewound')
    AND NOT data ? 'quarantined'
ORDER BY seq LIMIT $5`

// page digests the next events after a position: all of one day, and at most digestPage. A rewind of the
// log time starts a new page.
func (d *digest) page(ctx context.Context, pos position, parent *span) error {
	whole := true // nothing before the position is missing
	if pos.seq == 0 {
		var err error
		if pos, whole, err = d.begin(ctx, parent); err != nil {
			return err
		}
	}
	rows, err := d.tx.Query(ctx, digestedEvents, d.span.clusterID, d.span.epoch,
		int64(pos.seq), int64(d.span.through), digestPage)
	if err != nil {
		return err
	}
	events, err := pgx.CollectRows(rows, scanDigested)
	if err != nil {
		return err
	}
	to := position{seq: d.span.through, at: pos.at}
	if len(events) == digestPage {
		to.seq = events[digestPage-1].seq
	}
	for i, ev := range events {
		if i > 0 && (ev.kind == kindTimeRewound || !dayOf(ev.at).Equal(dayOf(events[0].at))) {
			events, to.seq = events[:i], events[i-1].seq
			break
		}
	}
	if n := len(events); n > 0 {
		to.at = events[n-1].at
		if err := d.digestDay(ctx, pos, events); err != nil {
			return err
		}
	}
	gap, err := d.gap(ctx, pos.seq, to.seq)
	if err != nil {
		return err
	}
	if gap || !whole {
		if err := d.resync(ctx, to.at); err != nil {
			return err
		}
	}
	_, err = d.tx.Exec(ctx, `UPDATE archive_digests SET seq = $3, at = $4 WHERE cluster = $1 AND epoch = $2`,
		d.span.clusterID, d.span.epoch, int64(to.seq), to.at)
	return err
}

// begin makes the row of a timeline that has not been digested yet, and copies the proxies
// of the timeline before it. whole reports whether these proxies, and all events since,
// are known.
func (d *digest) begin(ctx context.Context, parent *span) (pos position, whole bool, err error) {
	var seq int64
	err = d.tx.QueryRow(ctx, `SELECT seq, at FROM fleet_events WHERE cluster = $1 AND epoch = $2 ORDER BY seq LIMIT 1`,
		d.span.clusterID, d.span.epoch).Scan(&seq, &pos.at)
	if errors.Is(err, pgx.ErrNoRows) { // all in a gap, or dropped
		seq, pos.at, err = int64(d.span.through)+1, time.Unix(0, d.cluster.State().Stamp()).UTC(), nil
	}
	if err != nil {
		return pos, false, err
	}
	pos.seq = uint64(seq) - 1
	pos.first = pos.at
	_, err = d.tx.Exec(ctx, `INSERT INTO archive_digests (cluster, epoch, seq, at, first_at) VALUES ($1, $2, $3, $4, $4)`,
		d.span.clusterID, d.span.epoch, int64(pos.seq), pos.at)
	if err != nil || parent == nil {
		return pos, pos.seq < d.span.first, err
	}
	_, err = d.tx.Exec(ctx, `INSERT INTO proxy_status (cluster, epoch, tenant, proxy, fleet, build, connected, since)
		SELECT $1, $2, tenant, proxy, fleet, build, connected, since FROM proxy_status p
		JOIN archive_digests d USING (cluster, epoch) WHERE cluster = $3 AND epoch = $4 AND d.seq <= $5`,
		d.span.clusterID, d.span.epoch, parent.clusterID, parent.epoch, int64(parent.through))
	if err != nil {
		return pos, false, err
	}
	return pos, false, d.closeDays(ctx, dayOf(pos.at))
}

// gap reports whether events between two sequences are missing or in quarantine.
func (d *digest) gap(ctx context.Context, after, through uint64) (missing bool, err error) {
	err = d.tx.QueryRow(ctx, `SELECT EXISTS (SELECT FROM archive_gaps
		WHERE cluster = $1 AND epoch = $2 AND to_seq > $3 AND from_seq <= $4)
		OR EXISTS (SELECT FROM archive_quarantine WHERE cluster = $1 AND epoch = $2 AND seq > $3 AND seq <= $4)`,
		d.span.clusterID, d.span.epoch, int64(after), int64(through)).Scan(&missing)
	return missing, err
}

// digested has the parts of an event that the digest reads.
type digested struct {
	seq                 uint64
	at                  time.Time
	tenant, fleet, kind string
	data                digestedData
}

type digestedData struct {
	Proxy       string `json:"proxy"`
	Build       string `json:"build"`
	StreamsLeft int    `json:"streams_left"`
	Connected   bool   `json:"connected"`
	Deleted     bool   `json:"deleted"`
	Rejection   struct {
		Type     string `json:"type"`
		Detail   string `json:"detail"`
		Revision uint64 `json:"revision"`
	} `json:"rejection"`
	converged
	correction
	// Proxies are the retired ones.
	Proxies []string `json:"proxies"`
	// Text is the whole event if jsonb could not hold it.
	Text string `json:"text"`
}

func scanDigested(row pgx.CollectableRow) (*digested, error) {
	var ev digested
	var seq int64
	var raw []byte
	if err := row.Scan(&seq, &ev.at, &ev.tenant, &ev.fleet, &ev.kind, &raw); err != nil {
		return nil, err
	}
	ev.seq, ev.at = uint64(seq), ev.at.UTC()
	err := json.Unmarshal(raw, &ev.data)
	if err == nil && ev.data.Text != "" {
		err = json.Unmarshal([]byte(ev.data.Text), &ev.data)
	}
	if err != nil {
		// A newer node may store another shape: that event is ignored.
		ev.data = digestedData{}
	}
	return &ev, nil
}

// dayOf is the first moment of a day, UTC.
func dayOf(t time.Time) time.Time { return t.UTC().Truncate(24 * time.Hour) }

// converged is the data of an event about how far one node's proxies are with a
// revision.
type converged struct {
	Node        string    `json:"node"`
	Revision    uint64    `json:"revision"`
	CommittedAt time.Time `json:"committed_at"`
	Expected    int       `json:"expected"`
	Synced      int       `json:"synced"`
	Rejected    int       `json:"rejected"`
	Departed    int       `json:"departed"`
	Reached     []struct {
		WithinMS int32 `json:"within_ms"`
		Streams  int32 `json:"streams"`
	} `json:"reached"`
	Slowest json.RawMessage `json:"slowest"`
	Waiting []string        `json:"waiting"`
}

// converge stores a node's newest summary of a revision.
func (d *digest) converge(ctx context.Context, ev *digested) error {
	c := &ev.data.converged
	if c.Revision == 0 {
		return nil // an unknown shape
	}
	within, streams := []int32{}, []int32{}
	for _, r := range c.Reached {
		within, streams = append(within, r.WithinMS), append(streams, r.Streams)
	}
	if c.Slowest == nil {
		c.Slowest = json.RawMessage("[]")
	}
	if c.Waiting == nil {
		c.Waiting = []string{}
	}
	_, err := d.tx.Exec(ctx, `INSERT INTO revision_convergence (cluster, epoch, tenant, fleet, at, revision, node,
			expected, synced, rejected, departed, within_ms, streams, slowest, waiting)
		VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9, $10, $11, $12, $13, $14, $15)
		ON CONFLICT (cluster, epoch, tenant, fleet, at, revision, node) DO UPDATE SET
			expected = excluded.expected, synced = excluded.synced, rejected = excluded.rejected, departed = excluded.departed,
			within_ms = excluded.within_ms, streams = excluded.streams, slowest = excluded.slowest, waiting = excluded.waiting`,
		d.span.clusterID, d.span.epoch, ev.tenant, ev.fleet, timeOf(c.CommittedAt.UnixNano()), int64(c.Revision), c.Node,
		c.Expected, c.Synced, c.Rejected, c.Departed, within, streams, c.Slowest, c.Waiting)
	if err != nil {
		return fmt.Errorf("store convergence: %w", err)
	}
	return nil
}
