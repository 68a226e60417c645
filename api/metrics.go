package api

import (
	"errors"
	"net"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/org/envoy-control-plane/api/internal/rest"
)

// metrics of the API.
type metrics struct {
	requests *prometheus.CounterVec
	seconds  *prometheus.HistogramVec
	active   prometheus.Gauge

	translation prometheus.Histogram
}

func newMetrics() *metrics {
	return &metrics{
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
		translation: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name:    "ecp_translation_duration_seconds",
			Help:    "Time taken to translate a fleet's Gateway API documents into Envoy resources.",
			Buckets: []float64{.001, .005, .025, .1, .5, 2.5, 10},
		}),
	}
}

// registerMetrics registers the metrics of the server and of its subjects, if there is a registry.
func (s *Server) registerMetrics() error {
	if s.deps.Registry == nil {
		return nil
	}
	cached := prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "ecp_translation_cache_bytes",
		Help: "Estimated memory used to cache decoded Gateway API documents and their translations.",
	}, func() float64 { return float64(s.caches.translations.Bytes()) })
	m := s.metrics
	own := []prometheus.Collector{m.requests, m.seconds, m.active, m.translation, cached}
	var errs []error
	for _, c := range slices.Concat(own, s.subjects.collectors()) {
		errs = append(errs, s.deps.Registry.Register(c))
	}
	return errors.Join(errs...)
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
func (m *metrics) observe(c *rest.Call, status int, took time.Duration) {
	path, method := "unmatched", c.Request.Method
	if c.Route != nil {
		path = c.Route.Pattern
	}
	switch method {
	case http.MethodGet, http.MethodHead, http.MethodPut, http.MethodPost, http.MethodDelete,
		http.MethodOptions, http.MethodPatch:
	default:
		method = "other"
	}
	m.requests.WithLabelValues(method, path, strconv.Itoa(status)).Inc()
	if !c.Waits {
		m.seconds.WithLabelValues(method, path).Observe(took.Seconds())
	}
}
