package gateway

import (
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/org/envoy-control-plane/internal/gateway/kinds"
)

// telemetryAnnotations configure logs, route statistics and traces.
var telemetryAnnotations = []string{
	kinds.AnnotationRouteMetrics, kinds.AnnotationRequestLog, kinds.AnnotationAccessLogFormat, kinds.AnnotationOTLP, kinds.AnnotationTracing,
}

// checkTelemetry checks how a Gateway's annotations for logs and traces fit together, and turns off
// what cannot work. None of these problems takes the Gateway out of service.
func (b *builder) checkTelemetry(g *gateway, annotations map[string]string) {
	report := func(severity Severity, key, format string, args ...any) {
		b.advise(severity, annotationAt(g.id, key), "annotation %s "+format, append([]any{key}, args...)...)
	}
	if g.LogFormat != "" && !g.LogStdout && !g.LogOTLP {
		if !g.LogJSON {
			report(Warning, kinds.AnnotationAccessLogFormat, "has no effect without %s", kinds.AnnotationAccessLog)
		} else if g.LogFormat.Fields() == nil {
			report(Refusal, kinds.AnnotationAccessLogFormat, "must be a JSON object for the access log json; for a line of text, use stdout")
		}
	}
	_, named := annotations[kinds.AnnotationOTLP]
	const needsCollector = "needs a collector: set " + kinds.AnnotationOTLP + " to its HOST:PORT"
	switch {
	case !named && g.LogOTLP:
		report(Refusal, kinds.AnnotationAccessLog, needsCollector)
	case !named && g.Traces:
		report(Refusal, kinds.AnnotationTracing, needsCollector)
	case g.CollectorForbidden:
		b.fail(&g.conditions, resolvedRefs, annotationAt(g.id, kinds.AnnotationOTLP), failuref(gatewayv1.GatewayReasonRefNotPermitted,
			"Gateways may not use the host %s; add it to the controller's --external-hosts (in Helm, gatewayController.externalHosts)",
			g.Collector.Host))
	case named && !g.LogOTLP && !g.Traces:
		report(Warning, kinds.AnnotationOTLP, "has no effect; add otlp to %s, or set %s", kinds.AnnotationAccessLog, kinds.AnnotationTracing)
	}
	if g.Collector.Port == 0 || g.CollectorForbidden {
		g.LogOTLP, g.Traces = false, false
	}
}
