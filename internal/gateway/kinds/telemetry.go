package kinds

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// The annotations of a Gateway for statistics, logs and traces.
const (
	AnnotationRouteMetrics    = OwnPrefix + "route-metrics"
	AnnotationRequestLog      = OwnPrefix + "request-log"
	AnnotationAccessLog       = OwnPrefix + "access-log"
	AnnotationAccessLogFormat = OwnPrefix + "access-log-format"
	AnnotationOTLP            = OwnPrefix + "otlp"
	AnnotationTracing         = OwnPrefix + "tracing"
)

// ForbiddenPrefix is put before the value of [AnnotationOTLP] by the Kubernetes controller, if
// Gateways may not use that host.
const ForbiddenPrefix = "forbidden "

// Telemetry holds a Gateway's settings for statistics, logs and traces. An invalid annotation leaves
// its setting empty.
type Telemetry struct {
	RouteMetrics, RequestLog Switch
	// LogStdout, LogJSON and LogOTLP are the items of [AnnotationAccessLog].
	LogStdout, LogJSON, LogOTLP bool
	LogFormat                   LogFormat
	// Collector receives OTLP. Its port is 0 if there is none.
	Collector          Address
	CollectorForbidden bool
	// Traces means that TracePercent is set.
	Traces       bool
	TracePercent float64
}

// Switch is "true", "false", or empty if the fleet's default applies.
type Switch string

// Or returns the value of the switch, or the default if it has none.
func (s Switch) Or(byDefault bool) bool { return s == "true" || s == "" && byDefault }

func (s *Switch) parse(value string) error {
	err := oneOf(value, "true", "false")
	if err == nil {
		*s = Switch(value)
	}
	return err
}

func (t *Telemetry) annotations() []annotation {
	return []annotation{
		{AnnotationRouteMetrics, t.RouteMetrics.parse},
		{AnnotationRequestLog, t.RequestLog.parse},
		{AnnotationAccessLog, t.parseAccessLog},
		{AnnotationAccessLogFormat, t.LogFormat.parse},
		{AnnotationOTLP, t.parseCollector},
		{AnnotationTracing, t.parseTracing},
	}
}

func (t *Telemetry) parseAccessLog(value string) error {
	items := splitList(value)
	if items == nil {
		return errors.New("at least one of stdout, json and otlp is required")
	}
	for _, item := range items {
		if err := oneOf(item, "stdout", "json", "otlp"); err != nil {
			return err
		}
	}
	t.LogStdout, t.LogJSON, t.LogOTLP = slices.Contains(items, "stdout"), slices.Contains(items, "json"), slices.Contains(items, "otlp")
	return nil
}

func (t *Telemetry) parseCollector(value string) error {
	value, forbidden := strings.CutPrefix(value, ForbiddenPrefix)
	a, ok := ParseAddress(strings.TrimSpace(value))
	if !ok {
		return fmt.Errorf("%q must have the form HOST:PORT, without a scheme, as in collector.example:4317", value)
	}
	t.Collector, t.CollectorForbidden = a, forbidden
	return nil
}

func (t *Telemetry) parseTracing(value string) error {
	percent, err := strconv.ParseFloat(value, 64)
	if err != nil || !(percent >= 0 && percent <= 100) {
		return fmt.Errorf("%q is not a percentage from 0 to 100, such as 5 or 0.1", value)
	}
	t.Traces, t.TracePercent = true, percent
	return nil
}
