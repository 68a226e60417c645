package agentserver

import (
	"path"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/org/envoy-control-plane/internal/agent/agentapi"
)

type metrics struct {
	requests *prometheus.CounterVec
	dropped  prometheus.Counter
}

func newMetrics(s *Server) *metrics {
	m := &metrics{
		requests: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "ecp_agent_requests_total",
			Help: "Requests from proxy agents and joining nodes, by route and result (ok or an error code).",
		}, []string{"route", "result"}),
		dropped: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "ecp_agent_connections_dropped_total",
			Help: "Agent connections that failed, or exceeded a limit, before they delivered a request.",
		}),
	}
	m.requests.WithLabelValues(path.Base(agentapi.PathSync), "ok")
	s.deps.Registry.MustRegister(m.requests, m.dropped, prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "ecp_agent_connections", Help: "Open agent connections. Each one lasts for a single request.",
	}, func() float64 {
		s.mu.Lock()
		defer s.mu.Unlock()
		return float64(len(s.conns))
	}))
	return m
}

// count counts a request. Clients choose the path, so unknown ones share a label.
func (m *metrics) count(route, result string) {
	if _, known := routes[route]; !known && route != agentapi.PathJoin && route != agentapi.PathJoinNode {
		route = "other"
	}
	m.requests.WithLabelValues(path.Base(route), result).Inc()
}
