package backup

import (
	"math"

	"github.com/prometheus/client_golang/prometheus"
)

// metrics are about the backups that this node has made, or has seen as leader.
type metrics struct {
	made, failures prometheus.Counter
	seconds        prometheus.Histogram
	kept           prometheus.Gauge
}

func newMetrics(registry prometheus.Registerer, k *Keeper) *metrics {
	m := &metrics{
		made: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "ecp_backups_total", Help: "Backups created and verified by this node.",
		}),
		failures: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "ecp_backup_failures_total", Help: "Failed attempts by this node to create a backup or remove old ones.",
		}),
		seconds: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name: "ecp_backup_seconds", Help: "Time taken to create and verify a backup.",
			Buckets: prometheus.ExponentialBuckets(0.01, 4, 10),
		}),
		kept: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "ecp_backup_kept", Help: "Number of backups at the --backup-to location when this node last checked.",
		}),
	}
	if registry == nil {
		return m
	}
	registry.MustRegister(m.made, m.failures, m.seconds, m.kept,
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "ecp_backup_last_success_timestamp_seconds",
			Help: "Timestamp of the newest backup that this node has verified, or 0 if there is none (NaN on a follower without --backup-to). Use the maximum across all nodes.",
		}, k.lastSuccess),
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "ecp_backup_interval_seconds", Help: "Interval between backups (--backup-every).",
		}, func() float64 { return k.cfg.Every.Seconds() }),
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "ecp_backup_last_size_bytes", Help: "Size of the newest backup that this node has verified.",
		}, func() float64 { return float64(k.newestKnown().Size) }),
	)
	return m
}

// lastSuccess returns the time of the newest verified backup. A follower with the default target
// expects none, since the leader may be an older release, so it must not trigger BackupTooOld.
func (k *Keeper) lastSuccess() float64 {
	if last := k.newestKnown(); last.Name != "" {
		return float64(last.At.Unix())
	}
	if k.local != nil && k.Report() == nil {
		return math.NaN()
	}
	return 0
}
