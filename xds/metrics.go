package xds

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/org/envoy-control-plane/xds/content"
)

// metrics holds the collectors of one Server.
type metrics struct {
	waiting     prometheus.Gauge
	handshaking prometheus.Gauge
	fairShare   prometheus.Gauge
	moved       prometheus.Counter
	streams     *prometheus.GaugeVec
	pushes      *prometheus.CounterVec
	pushBytes   *prometheus.CounterVec
	acks        *prometheus.CounterVec
	rejections  *prometheus.CounterVec
	pushToAck   *prometheus.HistogramVec
	encoded     prometheus.Counter
	reports     *prometheus.CounterVec
	refused     *prometheus.CounterVec
	kinds       []kindMetrics // by the order of the type; all that are not well known share the last one

	probes, probeRequests *prometheus.CounterVec
	remoteProxies         prometheus.Gauge
}

// kindMetrics are the metrics of one type.
type kindMetrics struct {
	pushes, pushBytes, acks, rejections prometheus.Counter
	pushToAck                           prometheus.Observer
}

func newMetrics(reg prometheus.Registerer) *metrics {
	counter := func(name, help string, labels ...string) *prometheus.CounterVec {
		return prometheus.NewCounterVec(prometheus.CounterOpts{Name: name, Help: help}, labels)
	}
	m := &metrics{
		streams: prometheus.NewGaugeVec(prometheus.GaugeOpts{
			Name: "ecp_xds_streams", Help: "Open xDS streams.",
		}, []string{"protocol"}),
		waiting: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "ecp_xds_streams_waiting", Help: "New xDS streams queued by admission control, which this node has not started serving yet.",
		}),
		handshaking: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "ecp_xds_connections_waiting", Help: "New xDS connections queued because the limit on concurrent handshakes is reached.",
		}),
		fairShare: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "ecp_xds_fair_share", Help: "Number of xDS streams that each control plane node would have if streams were evenly balanced. " +
				"A node with a region counts only the nodes of that region.",
		}),
		remoteProxies: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "ecp_xds_remote_proxies", Help: "Proxies that this node has tried to move to their own region, " +
				"and that have not arrived there. The limit is 100,000; further proxies are not moved.",
		}),
		moved: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "ecp_xds_moved_total", Help: "xDS streams moved to other control plane nodes for load balancing, or towards their proxy's region.",
		}),
		pushes:     counter("ecp_xds_pushes_total", "xDS responses sent.", "type"),
		pushBytes:  counter("ecp_xds_push_bytes_total", "Total size of the xDS responses sent, in bytes.", "type"),
		acks:       counter("ecp_xds_acks_total", "xDS responses that proxies accepted (ACKs).", "type"),
		rejections: counter("ecp_xds_rejections_total", "xDS responses that proxies rejected (NACKs).", "type"),
		pushToAck: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name: "ecp_xds_push_to_ack_seconds", Help: "Time from sending an xDS response to receiving its ACK.",
			Buckets: []float64{.001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5, 15},
		}, []string{"type"}),
		encoded: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "ecp_xds_frames_encoded_total", Help: "Distinct xDS responses encoded. A response is encoded once and " +
				"shared by all streams that need it.",
		}),
		reports: counter("ecp_xds_reports_total", "Proxy status reports from this node to the cluster, by outcome.", "outcome"),
		refused: counter("ecp_xds_refused_total",
			"xDS connections and streams rejected by TLS, identity or per-proxy limit checks.", "reason"),
		probes: counter("ecp_xds_probes_total", "Backend probes for this node's proxies, by outcome: completed, unfinished, "+
			"rejected, unavailable, silent or rate_limited.", "outcome"),
		probeRequests: counter("ecp_xds_probe_requests_total",
			"Requests in backend probes, by outcome: responded, unreachable, closed, silent or unfinished.", "outcome"),
	}
	if reg != nil {
		reg.MustRegister(m.streams, m.moved, m.fairShare, m.waiting, m.handshaking, m.pushes, m.pushBytes, m.acks, m.rejections, m.pushToAck, m.encoded, m.reports, m.refused)
		reg.MustRegister(m.probes, m.probeRequests, m.remoteProxies)
	}
	for _, k := range content.WellKnown {
		m.kinds = append(m.kinds, m.labelled(k.Name()))
	}
	m.kinds = append(m.kinds, m.labelled("other"))
	return m
}

// of returns the metrics of a type.
func (m *metrics) of(k *content.Kind) *kindMetrics { return &m.kinds[k.Order] }

// registerGauges registers the gauges that are computed when Prometheus reads them.
func (s *Server) registerGauges() {
	if s.deps.Registry == nil {
		return
	}
	gauge := func(name, help string, read func() float64) {
		s.deps.Registry.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, read))
	}
	gauge("ecp_xds_stale",
		"1 while this node serves possibly stale configuration because it has not reached a quorum since it started.",
		func() float64 { return float64(min(s.stale.Load(), 1)) })
	gauge("ecp_xds_secrets_unopened", "Secrets that proxies have requested but that this node cannot decrypt.",
		func() float64 { return float64(s.UndecryptableSecrets()) })
	gauge("ecp_xds_plain_streams",
		"xDS streams without a client certificate. When this is 0 on all control plane nodes, you can require mTLS.",
		func() float64 { return float64(s.plainStreams()) })
	gauge("ecp_xds_request_log_silent_proxies",
		"Proxies that send no request log because this node has reached --request-log-proxies.",
		func() float64 { return float64(s.hub.silentProxies()) })
	gauge("ecp_xds_lagging_streams",
		"xDS streams with an overdue ACK or NACK. Each keeps its unacknowledged responses in memory.",
		func() float64 { return float64(s.lagging(time.Now())) })
}

func (m *metrics) labelled(kind string) kindMetrics {
	return kindMetrics{
		pushes:     m.pushes.WithLabelValues(kind),
		pushBytes:  m.pushBytes.WithLabelValues(kind),
		acks:       m.acks.WithLabelValues(kind),
		rejections: m.rejections.WithLabelValues(kind),
		pushToAck:  m.pushToAck.WithLabelValues(kind),
	}
}
