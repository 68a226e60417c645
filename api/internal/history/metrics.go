package history

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/org/envoy-control-plane/api/internal/feed"
)

// metrics describes the event streams.
type metrics struct {
	subscribers prometheus.GaugeFunc
	deliveries  prometheus.Counter
	cut         *prometheus.CounterVec
}

func newMetrics(hub *feed.Hub) *metrics {
	return &metrics{
		subscribers: prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "ecp_event_subscribers",
			Help: "Open event streams (server-sent events and WebSocket).",
		}, func() float64 { return float64(hub.Readers()) }),
		deliveries: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "ecp_event_deliveries_total",
			Help: "Events sent to subscribers.",
		}),
		cut: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "ecp_event_subscribers_cut_total",
			Help: "Event streams that the node closed. The reason label is the error code sent to the client.",
		}, []string{"reason"}),
	}
}

// Collectors returns the metrics of the event streams.
func (s *Service) Collectors() []prometheus.Collector {
	return []prometheus.Collector{s.metrics.subscribers, s.metrics.deliveries, s.metrics.cut}
}
