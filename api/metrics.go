package api

import (
	"errors"
	"net"
	"net/http"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/org/envoy-control-plane/api/feed"
	"github.com/org/envoy-control-plane/api/internal/translation"
)

// metrics of the API.
type metrics struct {
	requests *prometheus.CounterVec
	seconds  *prometheus.HistogramVec
	active   prometheus.Gauge

	deliveries prometheus.Counter
	cut        *prometheus.CounterVec

	translation prometheus.Histogram
}

func newMetrics(reg prometheus.Registerer, hub *feed.Hub, translations *translation.Cache) (*metrics, error) {
	m := &metrics{
		requests: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "http_requests_total",
			Help: "REST API requests, by method, path template and status code.",
		}, []string{"method", "path", "status"}),
		seconds: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name:    "http_request_duration_seconds",
			Help:    "Latency of REST API requests, excluding long polls, backup transfers and event streams.",
			Buckets: []float64{.0005, .001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5, 10, 30},
		}, []string{"method", "path"}),
		active: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "http_connections_active",
			Help: "Open client connections to the REST API.",
		}),
		deliveries: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "ecp_event_deliveries_total",
			Help: "Events sent to subscribers.",
		}),
		cut: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "ecp_event_subscribers_cut_total",
			Help: "Event streams that the node closed. The reason label is the error code sent to the client.",
		}, []string{"reason"}),
		translation: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name:    "ecp_translation_duration_seconds",
			Help:    "Time taken to translate a fleet's Gateway API documents into Envoy resources.",
			Buckets: []float64{.001, .005, .025, .1, .5, 2.5, 10},
		}),
	}
	if reg == nil {
		return m, nil
	}
	subscribers := prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "ecp_event_subscribers",
		Help: "Open event streams (server-sent events and WebSocket).",
	}, func() float64 { return float64(hub.Readers()) })
	cached := prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "ecp_translation_cache_bytes",
		Help: "Estimated memory used to cache decoded Gateway API documents and their translations.",
	}, func() float64 { return float64(translations.Bytes()) })
	var errs []error
	for _, c := range []prometheus.Collector{m.requests, m.seconds, m.active, m.deliveries, m.cut, subscribers, m.translation, cached} {
		errs = append(errs, reg.Register(c))
	}
	return m, errors.Join(errs...)
}

// connState counts connections. Each begins once, and ends once.
func (m *metrics) connState(_ net.Conn, state http.ConnState) {
	switch state {
	case http.StateNew:
		m.active.Inc()
	case http.StateClosed, http.StateHijacked:
		m.active.Dec()
	}
}

// observe counts an answered request. Unknown paths and unknown methods share one label
// value each, so that clients cannot create series.
func (m *metrics) observe(c *call, status int, took time.Duration) {
	path, method := "unmatched", c.r.Method
	if c.route != nil {
		path = c.route.Pattern
	}
	switch method {
	case http.MethodGet, http.MethodHead, http.MethodPut, http.MethodPost, http.MethodDelete,
		http.MethodOptions, http.MethodPatch:
	default:
		method = "other"
	}
	m.requests.WithLabelValues(method, path, strconv.Itoa(status)).Inc()
	if !c.waits {
		m.seconds.WithLabelValues(method, path).Observe(took.Seconds())
	}
}
