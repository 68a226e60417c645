package diagnosis

import (
	"context"
	"log/slog"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"
)

// maxNamed is the number of problems of each code that the metric ecp_problem and the leader's log name.
// The rest are counted in a series without a subject.
const maxNamed = 20

// series identifies a problem over time. Its cause may change.
type series struct {
	code     Code
	severity Severity
	subject  Subject
}

// Reporter publishes the leader's latest List as a metric, and logs its changes. Only one goroutine
// at a time may call Update and Reset.
type Reporter struct {
	log    *slog.Logger
	desc   *prometheus.Desc
	counts atomic.Pointer[map[series]int]
	// known has the problems of the last update, and whether each is named.
	known map[series]bool
}

// NewReporter returns a Reporter that exports nothing until its first update.
func NewReporter(log *slog.Logger) *Reporter {
	return &Reporter{log: log, desc: prometheus.NewDesc("ecp_problem",
		"1 for each problem that ecpctl status lists, up to 20 of each code. A series without a subject counts the rest, "+
			"and the series without labels is always 0. Only the leader reports it.",
		[]string{"code", "severity", "tenant", "fleet", "subject"}, nil)}
}

// Update replaces the published problems.
func (r *Reporter) Update(ctx context.Context, list List) {
	known := map[series]bool{}
	counts := map[series]int{{}: 0}
	named := map[Code]int{}
	// Problems keep their series while they last, because an alert's delay would start again.
	for _, wasNamed := range []bool{true, false} {
		for _, p := range list {
			key := series{p.Code, p.Severity, p.Subject}
			_, duplicate := known[key]
			if p.Severity == Note || duplicate || r.known[key] != wasNamed {
				continue
			}
			known[key] = named[p.Code] < maxNamed
			if !known[key] {
				counts[series{code: p.Code, severity: p.Severity}]++
				continue
			}
			named[p.Code]++
			counts[key] = 1
			if !wasNamed {
				r.logger(key).WarnContext(ctx, "problem began", "cause", p.Cause, "next", p.Next)
			}
		}
	}
	for key, wasNamed := range r.known {
		if wasNamed && !known[key] {
			r.logger(key).InfoContext(ctx, "problem ended")
		}
	}
	r.known = known
	r.counts.Store(&counts)
}

func (r *Reporter) logger(key series) *slog.Logger {
	return r.log.With("code", string(key.code), "severity", key.severity.String(),
		"tenant", key.subject.Tenant, "fleet", key.subject.Fleet, "subject", key.subject.Name)
}

// Reset withdraws the metric when the node stops leading. It logs nothing, because no problem has ended.
func (r *Reporter) Reset() {
	r.known = nil
	r.counts.Store(nil)
}

// Describe implements prometheus.Collector.
func (r *Reporter) Describe(out chan<- *prometheus.Desc) { out <- r.desc }

// Collect implements prometheus.Collector.
func (r *Reporter) Collect(out chan<- prometheus.Metric) {
	counts := r.counts.Load()
	if counts == nil {
		return
	}
	for key, n := range *counts {
		out <- prometheus.MustNewConstMetric(r.desc, prometheus.GaugeValue, float64(n),
			string(key.code), key.severity.String(), key.subject.Tenant, key.subject.Fleet, key.subject.Name)
	}
}
