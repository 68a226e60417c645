package archive

import (
	"context"
	"time"
)

// selectRewound reports whether the log time was set back in a timeline.
const selectRewound = `SELECT count(*) > 0 FROM fleet_events
WHERE cluster = $1 AND epoch = $2 AND tenant = '' AND kind = 'time_rewound'`

// bisectTime is a binary search for the time $5 among the sequences from $3 to below $4. Events
// below low are earlier than that time, and events from high on are not.
const bisectTime = `
WITH RECURSIVE bounds (low, high) AS (
    SELECT $3::bigint, $4::bigint
  UNION ALL
    SELECT CASE WHEN e.at < $5 THEN e.seq + 1 ELSE low END, CASE WHEN e.at < $5 THEN high ELSE (low + high) / 2 END
    FROM bounds LEFT JOIN LATERAL (
        SELECT seq, at FROM fleet_events WHERE cluster = $1 AND epoch = $2 AND seq >= (low + high) / 2 AND seq < high
        ORDER BY seq LIMIT 1) e ON true
    WHERE low < high)
SELECT max(low) FROM bounds`

// narrowToPeriod limits a span to the sequences of the query's period, so that every index that
// ends in seq also serves since and until. After a rewind of the log time, events are not in the
// order of their times, and only the monthly partitions limit the search.
func (r *reader) narrowToPeriod(ctx context.Context, sp span) (span, error) {
	since, until := r.query.Since, r.query.Until
	if since.IsZero() && until.IsZero() {
		return sp, nil
	}
	// The state remembers a rewind whose event has expired, and the archive one in an earlier cluster.
	if r.st.MonotonicStamp() != r.st.Stamp() {
		return sp, nil
	}
	var rewound bool
	err := r.tx.QueryRow(ctx, selectRewound, sp.clusterID, sp.epoch).Scan(&rewound)
	if err != nil || rewound {
		return sp, err
	}
	if !since.IsZero() {
		if sp.first, err = r.seqAt(ctx, sp, since); err != nil {
			return sp, err
		}
	}
	if !until.IsZero() {
		end, err := r.seqAt(ctx, sp, until)
		if err != nil {
			return sp, err
		}
		sp.through = end - 1
	}
	return sp, nil
}

// seqAt returns the lowest sequence of a span from which no event is earlier than at.
func (r *reader) seqAt(ctx context.Context, sp span, at time.Time) (uint64, error) {
	var seq int64
	err := r.tx.QueryRow(ctx, bisectTime, sp.clusterID, sp.epoch, int64(sp.first), int64(sp.through+1), at).Scan(&seq)
	return uint64(seq), err
}
