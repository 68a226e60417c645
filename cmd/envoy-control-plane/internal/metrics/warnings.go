package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/org/envoy-control-plane/cmd/envoy-control-plane/internal/config"
)

// newWarningCollector shows the warnings as metrics.
func newWarningCollector(all []config.Warning) prometheus.Collector {
	gauge := prometheus.NewGaugeVec(prometheus.GaugeOpts{
		Name: "ecp_unsafe_setting", Help: "1 if a setting of this node allows unauthorized access, 0 otherwise.",
	}, []string{"setting"})
	for _, setting := range []string{config.DataDir} {
		gauge.WithLabelValues(setting)
	}
	for _, w := range all {
		gauge.WithLabelValues(w.Setting).Set(1)
	}
	return gauge
}
