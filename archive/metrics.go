package archive

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/org/envoy-control-plane/api/wire"
)

// metrics of the archive. The gauges are computed from the replicated state when they are
// read, so every node has them.
type metrics struct {
	batches, events, errors, gaps, evictedDays prometheus.Counter
	seconds                                    prometheus.Histogram
	// defaultRows has values only while this node writes.
	defaultRows  *prometheus.GaugeVec
	waitingReads prometheus.Gauge
}

func newMetrics(registry prometheus.Registerer, a *Archive) *metrics {
	counter := func(name, help string) prometheus.Counter {
		return prometheus.NewCounter(prometheus.CounterOpts{Name: name, Help: help})
	}
	gauge := func(name, help string, value func() float64) prometheus.Collector {
		return prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, value)
	}
	m := &metrics{
		batches: counter("ecp_archive_batches_total", "Event batches that this node wrote to the archive."),
		events:  counter("ecp_archive_events_total", "Events that this node wrote to the archive."),
		errors:  counter("ecp_archive_errors_total", "Errors that this node encountered while writing to or maintaining the archive database."),
		gaps:    counter("ecp_archive_gap_events_total", "Events dropped from the outbox before this node could archive them."),
		evictedDays: counter("ecp_archive_metrics_evicted_days_total",
			"Days of proxy metrics that this node deleted to stay below --proxy-metrics-max-gib."),
		waitingReads: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "ecp_archive_waiting_reads", Help: "Archive queries on this node that are waiting for a database connection.",
		}),
		seconds: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name: "ecp_archive_batch_seconds", Help: "Time taken to write a batch of events to the archive.",
			Buckets: prometheus.ExponentialBuckets(0.001, 2, 15),
		}),
		defaultRows: prometheus.NewGaugeVec(prometheus.GaugeOpts{
			Name: "ecp_archive_default_rows", Help: "Archive rows that fall outside all monthly partitions; counting stops " +
				"at 10,000. Reported by the leader.",
		}, []string{"table"}),
	}
	if registry == nil {
		return m
	}
	registry.MustRegister(m.batches, m.events, m.errors, m.gaps, m.seconds, m.defaultRows, m.waitingReads,
		a.refusals.dropped, a.actions.dropped, a.actions.spoolErrors, a.denials.folded, m.evictedDays,
		gauge("ecp_archive_waiting_audit_entries", "Denied requests and administrative actions that this node has yet to write to the audit log.",
			func() float64 { return float64(a.refusals.len() + a.actions.len()) }),
		gauge("ecp_archive_lag_events", "Events not yet written to the archive.", func() float64 {
			st := a.cluster.State()
			return float64(st.Seq() - min(st.Seq(), st.ArchivedSeq()))
		}),
		gauge("ecp_archive_lag_seconds", "Age of the oldest event not yet written to the archive.", func() float64 {
			return a.Lag().Seconds()
		}),
		gauge("ecp_archive_outbox_bytes", "Total size of the events not yet written to the archive.", func() float64 {
			return float64(a.cluster.State().OutboxBytes())
		}),
		gauge("ecp_archive_quarantined_events", "Events quarantined because Postgres rejected them. Reported by the leader.", func() float64 {
			return float64(a.Quarantined())
		}),
		gauge("ecp_archive_up", "0 if this node is the leader and cannot write to the archive, otherwise 1.", func() float64 {
			if a.Status().State == wire.ArchiveDown {
				return 0
			}
			return 1
		}),
	)
	return m
}
