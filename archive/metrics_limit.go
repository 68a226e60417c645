package archive

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/org/envoy-control-plane/internal/ddl"
)

// limitMetricsEvery is how often the size of the stored proxy metrics is checked.
const limitMetricsEvery = time.Minute

// limitMetrics deletes the oldest days of proxy metrics that exceed the size limit, when that is
// due. Metrics share the database with events, and a full database eventually blocks changes.
// A failure does not stop the writer.
func (s *session) limitMetrics(ctx context.Context) {
	if s.cfg.MaxMetricsBytes <= 0 || time.Since(s.metricsLimited) < limitMetricsEvery {
		return
	}
	s.metricsLimited = time.Now()
	var emptied []string
	err := s.inTx(ctx, func(tx pgx.Tx) error {
		rows, err := tx.Query(ctx, "SELECT proxy_metrics_limit_size($1)", s.cfg.MaxMetricsBytes)
		if err != nil {
			return err
		}
		emptied, err = pgx.CollectRows(rows, pgx.RowTo[string])
		return err
	})
	if ddl.RefusedWith(err, "42883") { // undefined_function
		err = fmt.Errorf("proxy metrics have no size limit; run envoy-control-plane migrate as the schema's owner: %w", err)
	}
	if err != nil {
		s.noteError(err)
		s.log.Error("archive: cannot limit the size of proxy metrics", "error", err)
		return
	}
	for _, name := range emptied {
		s.metrics.evictedDays.Inc()
		s.log.Warn("archive: deleted a day of proxy metrics; store fewer, or raise --proxy-metrics-max-gib", "partition", name)
	}
}
