package controller

import (
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
)

type metrics struct {
	leader             prometheus.Gauge
	held               *prometheus.GaugeVec
	reconciles, errors *prometheus.CounterVec
}

func newMetrics(registry prometheus.Registerer) *metrics {
	with := promauto.With(registry)
	return &metrics{
		leader: with.NewGauge(prometheus.GaugeOpts{
			Name: "ecp_controller_leader", Help: "1 if this replica holds the Lease, otherwise 0.",
		}),
		held: with.NewGaugeVec(prometheus.GaugeOpts{
			Name: "ecp_controller_held_objects", Help: "Objects whose current version is not served, because it was refused or its rollout failed.",
		}, []string{"fleet"}),
		reconciles: with.NewCounterVec(prometheus.CounterOpts{
			Name: "ecp_controller_reconciles_total", Help: "Items that a work queue has processed, including those that needed no write.",
		}, []string{"queue"}),
		errors: with.NewCounterVec(prometheus.CounterOpts{
			Name: "ecp_controller_errors_total", Help: "Items that a work queue failed to process, and will retry.",
		}, []string{"queue"}),
	}
}
