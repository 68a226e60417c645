package rollup

import (
	"bytes"
	"math"

	"github.com/org/envoy-control-plane/internal/envoy/names"
	"github.com/org/envoy-control-plane/internal/envoy/xdscluster"
	"github.com/org/envoy-control-plane/internal/probe/probename"
	"github.com/org/envoy-control-plane/internal/traffic"
)

// liveBatch collects the samples of one message for live traffic. Batches are pooled, because a
// buffer per stream would hold on to the memory of each proxy's largest message.
type liveBatch struct {
	samples  []traffic.Sample // zero beyond its length
	names    []byte           // backs the names that are not contiguous in the message
	stamp    int64
	observed observations
	// origins is set if the proxy has a cluster whose own name ends in ".internal" or ".external". Otherwise,
	// such families only repeat a cluster's statistics by the origin of the request, and are not parsed.
	origins bool
	admin   adminResponses
	// room is the memory that further samples may use. The batch is truncated if it is negative.
	room int
}

// reset prepares the batch for reuse, and drops its references to the message.
func (b *liveBatch) reset() {
	clear(b.samples)
	b.samples, b.names, b.stamp, b.admin = b.samples[:0], b.names[:0], 0, adminResponses{}
}

// byClass is a response counter whose status class is in a label.
const byClass = traffic.Metric(math.MaxUint8)

// byStatus is a response counter whose status is in a label.
const byStatus = byClass - 1

// Labels that Envoy derives from the names of its statistics.
const clusterLabel, virtualHostLabel, routeLabel = "envoy.cluster_name", "envoy.virtual_host", "envoy.route"

// liveName is a parsed family name.
type liveName struct {
	kind   traffic.Kind
	metric traffic.Metric
	// label has the name of the cluster or listener, but only up to its first dot. Envoy leaves the
	// rest in the family name: the family of cluster "a.b" is "cluster.b.upstream_rq_xx".
	label string
	rest  []byte // with its leading dot
}

// parse reads the name of a family, and reports whether live traffic uses that family.
func (out *liveName) parse(name []byte) (ok bool) {
	first := len("cluster")
	if !bytes.HasPrefix(name, []byte("cluster.")) { // most families have that prefix
		first = bytes.IndexByte(name, '.')
	}
	if first < 0 {
		return false
	}
	last := first
	if bytes.IndexByte(name[first+1:], '.') >= 0 { // rare, and much faster than LastIndexByte
		last = bytes.LastIndexByte(name, '.')
	}
	out.rest = name[first:last]
	switch stat := name[last+1:]; string(name[:first]) {
	case "cluster":
		out.kind, out.label = traffic.Cluster, clusterLabel
		if out.metric, ok = clusterMetric(stat); out.metric == traffic.GRPCErrors {
			out.rest, _, ok = bytes.Cut(out.rest, []byte(".grpc")) // the service and method may follow
		} else if out.metric == traffic.UntrustedCertificates || out.metric == traffic.MisnamedCertificates {
			out.rest, ok = bytes.CutSuffix(out.rest, []byte(".ssl"))
		}
	case "http":
		out.kind, out.label = traffic.HTTPListener, "envoy.http_conn_manager_prefix"
		if out.metric, ok = httpMetric(stat); out.metric == traffic.ExtraAttempts {
			out.rest, ok = bytes.CutSuffix(out.rest, []byte(".tracing"))
		}
	case "tcp":
		out.kind, out.label = traffic.TCPListener, "envoy.tcp_prefix"
		out.metric, ok = tcpMetric(stat)
	case "udp":
		out.kind, out.label = traffic.UDPListener, "envoy.udp_prefix"
		out.metric, ok = udpMetric(stat)
	case "vhost":
		out.kind, out.label = traffic.Route, virtualHostLabel
		out.metric, ok = routeMetric(stat)
		ok = ok && bytes.Contains(out.rest, []byte(".route")) // not a virtual cluster
	case "runtime":
		out.metric, ok = traffic.RuntimeLoads, string(stat) == "load_success"
	}
	return ok
}

func routeMetric(stat []byte) (traffic.Metric, bool) {
	switch string(stat) {
	case "upstream_rq":
		return byStatus, true
	case "upstream_rq_304":
		return traffic.NotModified, true
	}
	m, ok := clusterMetric(stat)
	return m, ok && (m <= traffic.ExtraAttempts || m == byClass || m == traffic.Latency)
}

func clusterMetric(stat []byte) (traffic.Metric, bool) {
	switch string(stat) {
	case "upstream_rq_xx":
		return byClass, true
	case "upstream_rq_1xx", "upstream_rq_2xx", "upstream_rq_3xx", "upstream_rq_4xx", "upstream_rq_5xx":
		return responsesOf(stat[len(stat)-3]), true
	case "upstream_rq_time":
		return traffic.Latency, true
	case "upstream_rq_total":
		return traffic.Attempts, true
	case "upstream_rq_retry":
		return traffic.ExtraAttempts, true
	case "upstream_cx_total":
		return traffic.Connections, true
	case "upstream_cx_http1_total":
		return traffic.HTTP1Connections, true
	case "upstream_cx_http2_total", "upstream_cx_http3_total":
		return traffic.MultiplexedConnections, true
	case "membership_healthy":
		return traffic.HealthyHosts, true
	case "membership_total":
		return traffic.TotalHosts, true
	case "membership_excluded":
		return traffic.ExcludedHosts, true
	}
	return clusterFailure(stat)
}

func clusterFailure(stat []byte) (traffic.Metric, bool) {
	switch string(stat) {
	case "upstream_cx_connect_fail":
		return traffic.ConnectFailures, true
	case "upstream_cx_connect_attempts_exceeded":
		return traffic.ConnectAttemptsExceeded, true
	case "upstream_cx_none_healthy":
		return traffic.NoHealthyUpstream, true
	case "upstream_rq_timeout":
		return traffic.Timeouts, true
	case "upstream_rq_per_try_timeout":
		return traffic.PerTryTimeouts, true
	case "upstream_cx_protocol_error":
		return traffic.ProtocolErrors, true
	case "upstream_rq_rx_reset":
		return traffic.StreamResets, true
	case "upstream_cx_destroy_remote_with_active_rq":
		return traffic.ConnectionResets, true
	case "upstream_rq_cancelled":
		return traffic.Cancelled, true
	case "upstream_rq_tx_reset":
		return traffic.Aborts, true
	case "upstream_cx_destroy_local_with_active_rq":
		return traffic.AbortedConnections, true
	case "upstream_cx_overflow":
		return traffic.ConnectionOverflows, true
	case "upstream_rq_pending_overflow":
		return traffic.PendingOverflows, true
	case "upstream_rq_active_overflow":
		return traffic.ActiveOverflows, true
	case "fail_verify_error":
		return traffic.UntrustedCertificates, true
	case "fail_verify_san":
		return traffic.MisnamedCertificates, true
	case "2", "4", "12", "13", "14", "15": // UNKNOWN, DEADLINE_EXCEEDED, UNIMPLEMENTED, INTERNAL, UNAVAILABLE, DATA_LOSS
		return traffic.GRPCErrors, true
	}
	return 0, false
}

func tcpMetric(stat []byte) (traffic.Metric, bool) {
	if string(stat) == "downstream_cx_no_route" {
		return traffic.NoCluster, true
	}
	return traffic.Connections, string(stat) == "downstream_cx_total"
}

func udpMetric(stat []byte) (traffic.Metric, bool) {
	switch string(stat) {
	case "downstream_sess_total":
		return traffic.Connections, true
	case "downstream_sess_rx_datagrams":
		return traffic.Attempts, true
	case "downstream_sess_tx_datagrams":
		return traffic.Responses2xx, true
	}
	return 0, false
}

func httpMetric(stat []byte) (traffic.Metric, bool) {
	switch string(stat) {
	case "downstream_rq_xx":
		return byClass, true
	case "downstream_rq_1xx", "downstream_rq_2xx", "downstream_rq_3xx", "downstream_rq_4xx", "downstream_rq_5xx":
		return responsesOf(stat[len(stat)-3]), true
	case "downstream_rq_time":
		return traffic.Latency, true
	case "downstream_cx_total":
		return traffic.Connections, true
	case "downstream_rq_total":
		return traffic.Attempts, true
	case "health_check":
		return traffic.ExtraAttempts, true
	case "downstream_rq_rx_reset":
		return traffic.Aborts, true
	case "no_route":
		return traffic.NoRoute, true
	case "no_cluster":
		return traffic.NoCluster, true
	}
	return 0, false
}

// responsesOf returns the counter for a status class from '1' to '5'.
func responsesOf(class byte) traffic.Metric { return traffic.Responses1xx + traffic.Metric(class-'1') }

// agentHealth is the stat prefix of the agent's health URL, whose responses are not traffic.
const agentHealth = "ecp_agent_health"

// isInternal reports whether a name belongs to Envoy itself, to its connection to the control plane, to
// its agent or to a probe.
func isInternal(kind traffic.Kind, name []byte) bool {
	switch string(name) {
	case xdscluster.Name:
		return kind == traffic.Cluster
	case "admin", "async-client":
		return kind == traffic.HTTPListener
	}
	ofAgent := string(name) == "ecp_agent_gate" || string(name) == agentHealth
	return len(name) == 0 || ofAgent || probename.Is(name)
}

// addFamily adds the samples of an encoded family, if live traffic uses it.
func (b *liveBatch) addFamily(f *family, encoded []byte) error {
	var name liveName
	if !name.parse(f.name) {
		return b.admin.addFamily(f.name, encoded)
	}
	if b.room < 0 || f.kind == summary || (f.kind == histogram) != (name.metric == traffic.Latency) {
		return nil
	}
	if name.kind == traffic.Cluster && hasOriginSuffix(name.rest) {
		if b.origins = b.origins || name.metric != byClass && !name.metric.Dependent(); !b.origins {
			return nil
		}
	}
	for len(encoded) > 0 && b.room >= 0 {
		metric, rest, err := nextWith(encoded, tagMetric)
		if err != nil || rest == nil {
			return err
		}
		if err := b.addMetric(&name, metric); err != nil {
			return err
		}
		encoded = rest
	}
	return nil
}

func hasOriginSuffix(name []byte) bool {
	return bytes.HasSuffix(name, []byte(".external")) || bytes.HasSuffix(name, []byte(".internal"))
}

// liveLabels are the labels that identify a sample.
type liveLabels struct {
	name, class, status []byte
	// Envoy mistakes "b" and "c" in cluster "a.grpc.b.c" for a gRPC service and method, and removes
	// them from the family name too. Rate limits and external authorization have such a tag each. The
	// first part of a route's stat_prefix is in the same place.
	second, third []byte
}

func (l *liveLabels) read(encoded []byte, nameLabel string) error {
	key, value, err := readPair(encoded)
	switch string(key) {
	case nameLabel:
		l.name = value
	case "envoy.response_code_class":
		l.class = value
	case "envoy.response_code":
		l.status = value
	default:
		if part := namePart(string(key)); part == 2 {
			l.second = value
		} else if part == 3 {
			l.third = value
		}
	}
	return err
}

// namePart returns 2 or 3 for the labels of liveLabels.second and third, and otherwise 0.
func namePart(label string) int {
	switch label {
	case "envoy.grpc_bridge_service", "envoy.ratelimit_prefix", "envoy.ext_authz_prefix", routeLabel:
		return 2
	case "envoy.grpc_bridge_method":
		return 3
	}
	return 0
}

// fullName reassembles the name of a cluster, listener or route.
func (b *liveBatch) fullName(l *liveLabels, rest []byte) []byte {
	switch {
	case len(rest) == 0:
		return l.name
	case l.name == nil: // the proxy sends tags as part of the name
		return rest[1:]
	}
	start, cut := len(b.names), len(rest)
	if i := bytes.IndexByte(rest[1:], '.'); i >= 0 {
		cut = i + 1
	}
	b.names = append(append(b.names, l.name...), rest[:cut]...)
	for _, part := range [][]byte{l.second, l.third} {
		if part != nil {
			b.names = append(append(b.names, '.'), part...)
		}
	}
	b.names = append(b.names, rest[cut:]...)
	return b.names[start:]
}

func (b *liveBatch) addMetric(name *liveName, encoded []byte) error {
	var labels liveLabels
	var value []byte
	for len(encoded) > 0 {
		if label, rest := short(encoded, tagLabel); rest != nil {
			if err := labels.read(label, name.label); err != nil {
				return err
			}
			encoded = rest
			continue
		}
		f, rest, err := next(encoded)
		if err != nil {
			return err
		}
		switch encoded = rest; f.number {
		case metricLabel:
			if err := labels.read(f.bytes, name.label); err != nil {
				return err
			}
		case metricTimestamp:
			b.stamp = int64(f.bits)
		case metricCounter, metricGauge:
			if name.metric != traffic.Latency {
				value = f.bytes
			}
		case metricHistogram:
			if name.metric == traffic.Latency {
				value = f.bytes
			}
		}
	}
	if name.metric == traffic.GRPCErrors {
		labels.second, labels.third = nil, nil // here, they really are a service and method
	}
	isOtherStatus := name.metric == byStatus && string(labels.status) != "304"
	if isOtherStatus || !b.reserve(&labels, name.rest) {
		return nil
	}
	metric, owner := name.metric, b.fullName(&labels, name.rest)
	if metric == byStatus {
		metric = traffic.NotModified
	}
	if bytes.IndexByte(owner, ':') >= 0 { // only some Envoy versions sanitize a stat_prefix
		owner = names.StatBytes(owner)
	}
	if metric == byClass {
		if len(labels.class) != 1 || labels.class[0] < '1' || labels.class[0] > '5' {
			return nil
		}
		metric = responsesOf(labels.class[0])
	}
	if metric != traffic.RuntimeLoads && (isInternal(name.kind, owner) || len(owner) > maxLabelValue) {
		if metric == traffic.Responses2xx {
			b.samples = append(b.samples, traffic.Sample{Metric: traffic.Internal})
		}
		return nil
	}
	// A sample is large, so it is built in the place that reserve has made for it.
	n := len(b.samples)
	x := &b.samples[:n+1][n]
	x.Kind = name.kind
	x.Metric = metric
	x.Name = owner
	ok, err := b.readValue(x, value)
	if ok && (metric != traffic.ExcludedHosts || x.Value > 0) {
		b.samples = b.samples[:n+1]
	} else {
		*x = traffic.Sample{}
	}
	return err
}

// readValue reads a sample's value, and reports whether it is usable.
func (b *liveBatch) readValue(x *traffic.Sample, encoded []byte) (ok bool, err error) {
	if x.Metric != traffic.Latency {
		x.Value, err = readValue(encoded)
		return err == nil && x.Value >= 0 && x.Value <= math.MaxUint64, err
	}
	o := &b.observed
	if err := o.read(encoded); err != nil || o.count == 0 || !o.valid() {
		return false, err
	}
	before := uint64(0)
	for i, through := range o.through {
		if through > before {
			x.Latency.Add(o.bounds[i], through-before)
		}
		before = through
	}
	if len(o.bounds) > 0 && o.count > before {
		x.Latency.Add(math.Nextafter(o.bounds[len(o.bounds)-1], math.Inf(1)), o.count-before)
	}
	return true, nil
}
