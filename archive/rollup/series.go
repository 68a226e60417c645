package rollup

import (
	"bytes"
	"encoding/json"
	"slices"
	"time"
	"unicode/utf8"

	"github.com/org/envoy-control-plane/internal/probe/probename"
)

// series is one metric of a proxy with its labels: the sums of the present interval and, for a
// counter, its last total.
type series struct {
	name, labels string
	kind         kind
	stored       bool // else it is only summed up
	budget       budget
	seen         bool // in this interval
	idle         int  // intervals since it was seen

	total float64
	known bool // total is known

	count          int64
	sum            float64
	min, max, last float64
	bounds         []float64
	counts         []uint64 // in each bucket

	admin    bool // of Envoy's admin port, the agent's health URL or a probe
	failures bool // counts answers with 5xx
}

// row has the sums of one interval of a series.
type row struct {
	at    time.Time
	proxy *proxy
	*series
	count          int64
	sum            float64
	min, max, last float64
	le             []float64
	counts         []int64
}

// addCounter adds the increase since the last total. Envoy could send increases instead of totals. But
// then a lost message would lose its increase, which the next total still has.
//
// A total that went down began again at 0. A counter that appears after the first messages (born) began
// at 0 as well, so its first total counts: otherwise the first error of a proxy would be missing. The first
// total of any other counter adds nothing.
func (x *series) addCounter(total float64, born bool) bool {
	up := 0.0
	switch {
	case !finite(total) || total < 0:
		return false
	case x.known && total >= x.total:
		up = total - x.total
	case x.known || born:
		up = total
	}
	if !finite(x.sum + up) {
		return false
	}
	x.total, x.known = total, true
	x.count, x.sum, x.last = x.count+1, x.sum+up, total
	return true
}

func (x *series) addGauge(v float64) bool {
	if !finite(v) || !finite(x.sum+v) {
		return false
	}
	if x.count == 0 {
		x.min, x.max = v, v
	}
	x.count, x.sum, x.last = x.count+1, x.sum+v, v
	x.min, x.max = min(x.min, v), max(x.max, v)
	return true
}

// addHistogram adds the observations since the message before. Rows keep the buckets, because the
// percentiles of a fleet can be computed from buckets, not from the percentiles of its proxies.
func (x *series) addHistogram(o *observations) bool {
	if !o.valid() || !finite(x.sum+o.sum) || x.count+int64(o.count) > maxCount {
		return false
	}
	if x.count == 0 {
		x.bounds = append(x.bounds[:0], o.bounds...)
		x.counts = append(x.counts[:0], make([]uint64, len(o.bounds))...)
	}
	if !slices.Equal(x.bounds, o.bounds) {
		return false // the bounds come from Envoy's bootstrap and do not change
	}
	before := uint64(0)
	for i, through := range o.through {
		x.counts[i] += through - before
		before = through
	}
	x.count, x.sum = x.count+int64(o.count), x.sum+o.sum
	return true
}

// close returns the interval's row and begins the next one.
func (x *series) close(at time.Time, p *proxy) row {
	r := row{at: at, proxy: p, series: x, count: x.count, sum: x.sum, min: x.min, max: x.max, last: x.last}
	if x.kind == histogram {
		r.le, r.counts = x.buckets()
	}
	x.count, x.sum = 0, 0
	return r
}

// buckets returns the buckets with observations, and the one before each, whose bound is where it
// begins.
func (x *series) buckets() (le []float64, counts []int64) {
	le, counts = []float64{}, []int64{}
	rest := uint64(x.count)
	for _, n := range x.counts {
		rest -= n
	}
	for i, n := range x.counts {
		above := rest
		if i+1 < len(x.counts) {
			above = x.counts[i+1]
		}
		if n > 0 || above > 0 {
			le, counts = append(le, x.bounds[i]), append(counts, int64(n))
		}
	}
	return le, counts
}

// Bounds of the labels of a series.
const (
	maxLabels     = 16
	maxLabelName  = 128 // bytes
	maxLabelValue = 512 // bytes
)

// newSeries returns the series of a metric, nil when its name or labels are invalid.
func newSeries(f family, metric []byte) *series {
	if !storable(f.name) {
		return nil
	}
	labels := map[string]string{}
	for b := metric; len(b) > 0; {
		field, rest, err := next(b)
		if err != nil {
			return nil
		}
		if b = rest; field.number != metricLabel {
			continue
		}
		name, value, err := readPair(field.bytes)
		if err != nil || len(name) > maxLabelName || len(value) > maxLabelValue || !storable(name) || !storable(value) {
			return nil
		}
		if labels[string(name)] = string(value); len(labels) > maxLabels {
			return nil
		}
	}
	if f.owner != nil {
		if len(f.owner) > maxLabelValue || !storable(f.owner) {
			return nil
		}
		relabel(labels, f)
	}
	text, _ := json.Marshal(labels) // strings always marshal
	prefix := labels["envoy.http_conn_manager_prefix"]
	ofProbe := false
	for _, value := range labels {
		ofProbe = ofProbe || probename.Is(value)
	}
	return &series{
		name: string(f.name), kind: f.kind, labels: string(text), stored: f.stored && !ofProbe, budget: budgetOf(f.name),
		admin: prefix == "admin" || prefix == agentHealth || ofProbe, failures: labels["envoy.response_code_class"] == "5",
	}
}

// storable reports whether Postgres' text and jsonb can hold a text.
func storable(b []byte) bool { return utf8.Valid(b) && !bytes.ContainsRune(b, 0) }
