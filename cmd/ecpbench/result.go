package main

import (
	"encoding/json"
	"fmt"
	"io"
	"runtime"
	"slices"
	"strings"
	"text/tabwriter"
	"time"
)

// result is what a run prints.
type result struct {
	Benchmark     string    `json:"benchmark"`
	*XDSSetup               // fanout and connect
	*ClusterSetup           // write and failover
	Rounds        int       `json:"rounds"`
	CPUs          int       `json:"cpus"`
	Go            string    `json:"go"`
	Baseline      string    `json:"baseline,omitempty"` // of the ratios
	Servers       []outcome `json:"servers"`
	// Violations are the targets that the cluster benchmark has missed.
	Violations []violation `json:"violations,omitempty"`
}

// XDSSetup tells how fanout or connect measured.
type XDSSetup struct {
	Protocol  protocol `json:"protocol"`
	Streams   int      `json:"streams"`
	Fleets    int      `json:"fleets"`
	Clusters  int      `json:"clusters"` // per fleet
	Endpoints int      `json:"endpoints"`
	Changes   int      `json:"changes,omitempty"` // per round
	Rate      int      `json:"rate,omitempty"`    // changes per second
	Distinct  bool     `json:"distinct,omitempty"`
}

// outcome is what was measured of one server.
type outcome struct {
	Server string `json:"server"`
	// Updates counts the acknowledged updates of all rounds, Extra the responses
	// that no change explains.
	Updates uint64   `json:"updates,omitempty"`
	Extra   uint64   `json:"extra,omitempty"`
	Figures []figure `json:"figures"`
}

// figure is one measured quantity. If it was measured per round, Value is the
// median of Rounds.
type figure struct {
	Name   string    `json:"name"`
	Unit   string    `json:"unit"`
	Value  float64   `json:"value"`
	Ratio  *float64  `json:"ratio,omitempty"`
	Rounds []float64 `json:"rounds,omitempty"`
}

func summarize(benchmark string, o *options, samples map[string][]sample) *result {
	r := &result{
		Benchmark: benchmark, Rounds: o.rounds, CPUs: runtime.NumCPU(), Go: runtime.Version(),
		XDSSetup: &XDSSetup{
			Protocol: o.protocol, Streams: o.streams, Fleets: o.fleets, Clusters: o.clusters, Endpoints: o.endpoints,
			Changes: o.changes, Rate: o.rate, Distinct: o.distinct,
		},
	}
	for _, name := range o.servers {
		r.Servers = append(r.Servers, outcomeOf(name, o, samples[name]))
	}
	switch {
	case o.release != "":
		r.compare(release)
	case o.tls:
		r.compare("ecp")
	case o.strategy != "":
		r.compare(atOnce)
	default:
		r.compare("b0")
	}
	return r
}

func outcomeOf(name string, o *options, samples []sample) outcome {
	out := outcome{Server: name}
	for _, s := range samples {
		out.Updates += s.updates
		out.Extra += s.extra
	}
	switch {
	case o.rate > 0:
		out.Figures = ratedFigures(o, samples)
	case o.changes > 0:
		out.Figures = fanoutFigures(o, samples)
	default:
		out.Figures = connectFigures(o, samples)
	}
	return out
}

// compare adds the ratios to one server's figures.
func (r *result) compare(baseline string) {
	base := slices.IndexFunc(r.Servers, func(o outcome) bool { return o.Server == baseline })
	if base < 0 {
		return
	}
	r.Baseline = baseline
	for _, o := range r.Servers {
		for i, f := range o.Figures {
			if to := r.Servers[base].figure(f.Name); to != nil && to.Value > 0 {
				ratio := f.Value / to.Value
				o.Figures[i].Ratio = &ratio
			}
		}
	}
}

// figure returns the figure with a name, or nil.
func (o outcome) figure(name string) *figure {
	for i := range o.Figures {
		if o.Figures[i].Name == name {
			return &o.Figures[i]
		}
	}
	return nil
}

// median makes a figure that was measured per round.
func median[S any](name, unit string, samples []S, of func(S) float64) figure {
	f := figure{Name: name, Unit: unit}
	for _, s := range samples {
		f.Rounds = append(f.Rounds, of(s))
	}
	sorted := slices.Sorted(slices.Values(f.Rounds))
	if n := len(sorted); n > 0 {
		f.Value = (sorted[(n-1)/2] + sorted[n/2]) / 2
	}
	return f
}

// quantile returns the smallest of the sorted values that is not below the
// share q of them.
func quantile(sorted []float64, q float64) float64 {
	if len(sorted) == 0 {
		return 0
	}
	i := int(q*float64(len(sorted))+0.999999) - 1
	return sorted[min(max(i, 0), len(sorted)-1)]
}

func micros(d time.Duration) float64 { return float64(d) / float64(time.Microsecond) }

func seconds(d time.Duration) string { return fmt.Sprintf("%.2f s", d.Seconds()) }

// write prints a result as a table, or as one JSON object.
func (r *result) write(out io.Writer, format string) error {
	if format == "json" {
		e := json.NewEncoder(out)
		e.SetIndent("", "  ")
		if err := e.Encode(r); err != nil {
			return fmt.Errorf("write JSON: %w", err)
		}
		return nil
	}
	var text strings.Builder
	r.head(&text)
	w := tabwriter.NewWriter(&text, 0, 0, 2, ' ', tabwriter.AlignRight)
	r.table(w)
	_ = w.Flush() // a strings.Builder takes everything
	for _, v := range r.Violations {
		fmt.Fprintf(&text, "violation (%s): %s\n", v.Kind, v.Detail)
	}
	if _, err := io.WriteString(out, text.String()); err != nil {
		return fmt.Errorf("write table: %w", err)
	}
	return nil
}

func (r *result) head(text *strings.Builder) {
	text.WriteString(r.Benchmark)
	if r.XDSSetup != nil {
		r.XDSSetup.head(text)
	} else {
		r.ClusterSetup.head(text)
	}
	fmt.Fprintf(text, ", %d rounds; %d CPUs for servers and clients, %s\n", r.Rounds, r.CPUs, r.Go)
}

func (s *XDSSetup) head(text *strings.Builder) {
	fmt.Fprintf(text, ", %s: %d streams", s.Protocol, s.Streams)
	if s.Fleets > 1 {
		fmt.Fprintf(text, " in %d fleets", s.Fleets)
	}
	fmt.Fprintf(text, ", %d clusters of %d endpoints", s.Clusters, s.Endpoints)
	if s.Changes > 0 {
		fmt.Fprintf(text, ", %d changes a round", s.Changes)
	}
	if s.Rate > 0 {
		fmt.Fprintf(text, " at %d a second", s.Rate)
	}
	if s.Distinct {
		text.WriteString(", each proxy with a name of its own")
	}
}

// table writes a row per figure: the servers' values, then their ratios.
func (r *result) table(w io.Writer) {
	width := len("updates delivered and acknowledged")
	for _, f := range r.longest() {
		width = max(width, len(f.Name))
	}
	row := func(cells []string) {
		cells[0] = fmt.Sprintf("%-*s", width, cells[0]) // names to the left, numbers to the right
		_, _ = fmt.Fprintln(w, strings.Join(cells, "\t")+"\t")
	}
	cells := []string{"", ""}
	for _, o := range r.Servers {
		cells = append(cells, o.Server)
	}
	for _, o := range r.compared() {
		cells = append(cells, o.Server+"/"+r.Baseline)
	}
	row(cells)
	for _, f := range r.longest() {
		cells := []string{f.Name, f.Unit}
		for _, o := range r.Servers {
			cells = append(cells, value(o.figure(f.Name)))
		}
		for _, o := range r.compared() {
			cells = append(cells, ratio(o.figure(f.Name)))
		}
		row(cells)
	}
	if r.XDSSetup == nil {
		return
	}
	row(r.spread())
	if r.Changes == 0 || r.Rate > 0 {
		return
	}
	updates, extra := []string{"updates delivered and acknowledged", ""}, []string{"responses beyond them", ""}
	for _, o := range r.Servers {
		updates, extra = append(updates, fmt.Sprint(o.Updates)), append(extra, fmt.Sprint(o.Extra))
	}
	row(updates)
	row(extra)
}

// spread is a row with the lowest and the highest CPU of each server's rounds.
// A wide range means that something else used the machine.
func (r *result) spread() []string {
	at := slices.IndexFunc(r.Servers[0].Figures, func(f figure) bool { return strings.HasPrefix(f.Name, "server CPU") })
	cells := []string{"server CPU, lowest to highest round", r.Servers[0].Figures[at].Unit}
	lowest := map[string]float64{}
	for _, o := range r.Servers {
		rounds := o.Figures[at].Rounds
		lowest[o.Server] = slices.Min(rounds)
		cells = append(cells, short(slices.Min(rounds))+"-"+short(slices.Max(rounds)))
	}
	for _, o := range r.compared() { // the lowest rounds: a disturbance only ever adds CPU
		cells = append(cells, short(lowest[o.Server]/lowest[r.Baseline]))
	}
	return cells
}

// longest returns the figures of the server that has the most.
func (r *result) longest() (figures []figure) {
	for _, o := range r.Servers {
		if len(o.Figures) > len(figures) {
			figures = o.Figures
		}
	}
	return figures
}

// compared returns the servers that have ratios.
func (r *result) compared() []outcome {
	var out []outcome
	for _, o := range r.Servers {
		if r.Baseline != "" && o.Server != r.Baseline {
			out = append(out, o)
		}
	}
	return out
}

// short formats a value with about three digits.
func short(v float64) string {
	switch {
	case v >= 100:
		return fmt.Sprintf("%.0f", v)
	case v >= 10:
		return fmt.Sprintf("%.1f", v)
	default:
		return fmt.Sprintf("%.2f", v)
	}
}

func value(f *figure) string {
	if f == nil {
		return "-"
	}
	return short(f.Value)
}

func ratio(f *figure) string {
	if f == nil || f.Ratio == nil {
		return "-"
	}
	return fmt.Sprintf("%.2f", *f.Ratio)
}

// quantiles makes figures over the durations of all rounds.
func quantiles[S any](name, unit string, in time.Duration, samples []S, of func(S) []time.Duration) []figure {
	var all []float64
	for _, s := range samples {
		for _, d := range of(s) {
			all = append(all, float64(d)/float64(in))
		}
	}
	slices.Sort(all)
	return []figure{
		{Name: name + ", p50", Unit: unit, Value: quantile(all, 0.5)},
		{Name: name + ", p99", Unit: unit, Value: quantile(all, 0.99)},
		{Name: name + ", max", Unit: unit, Value: quantile(all, 1)},
	}
}
