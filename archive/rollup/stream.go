package rollup

import (
	"time"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/traffic"
)

// Stream sums up the metrics of one stream of a proxy. Only one goroutine at a time may use it.
type Stream struct {
	collector *Collector
	proxy     *proxy
	series    map[string]*series
	used      *usage
	// dotted has the proxy's clusters with a dot in their names, up to Config.ProxySeries.
	dotted map[string]bool
	// at is where the interval begins, by the node's clock: among thousands of proxies some clocks
	// are wrong.
	at time.Time
	// first is the time of the first messages, by the proxy's clock. A counter that appears
	// later is new, unless something was lost.
	first int64
	lost  [budgets]bool

	live     *traffic.Stream // nil without Deps.Traffic
	unstored bool
	origins  bool       // see liveBatch
	admin    [5]float64 // see adminResponses.appendTo

	key      []byte // of the present metric
	observed observations
	traffic  *fsmpb.Traffic // in the present message
}

// maxKey bounds the name and labels of a metric, as received.
const maxKey = 16 << 10

// Take sums up one message of the metrics service (StreamMetricsMessage) that arrived at a time.
// It never waits. It returns what the proxy has served since the message before, and fails when the
// bytes are not such a message.
func (s *Stream) Take(message []byte, now time.Time) (*fsmpb.Traffic, error) {
	s.endInterval(now)
	s.traffic = &fsmpb.Traffic{}
	// Live traffic has its own limit, and must work for proxies with thousands of clusters.
	oversized := len(message) > s.collector.cfg.MaxMessage && !s.unstored
	if oversized {
		s.lost = [budgets]bool{true, true, true}
		s.collector.metrics.drop(tooLarge, 1)
	}
	if s.live == nil {
		if oversized {
			return s.traffic, nil
		}
		return s.traffic, s.takeFamilies(message, nil, false)
	}
	batch, _ := s.collector.batches.Get().(*liveBatch)
	defer s.collector.batches.Put(batch)
	defer batch.reset()
	batch.origins, batch.room = s.origins, roomFor(message)
	err := s.takeFamilies(message, batch, oversized)
	if err == nil && batch.origins && !s.origins { // some families were skipped by mistake
		s.origins = true
		batch.reset()
		batch.room = roomFor(message)
		err = s.takeFamilies(message, batch, true)
	}
	if err != nil {
		return nil, err
	}
	if batch.samples = batch.admin.appendTo(batch.samples, &s.admin); len(batch.samples) > 0 {
		s.live.Add(batch.samples, batch.stamp, now)
	}
	if batch.room < 0 {
		s.live.Truncate()
	}
	return s.traffic, nil
}

// takeFamilies reads a message once, for live traffic if batch is not nil, and for the sums unless
// liveOnly is set.
func (s *Stream) takeFamilies(b []byte, batch *liveBatch, liveOnly bool) error {
	if len(s.dotted) >= s.collector.cfg.ProxySeries {
		clear(s.dotted) // some may have been deleted; the message shows the others again
	}
	var later []dottedFamily
	var f family
	for len(b) > 0 {
		encoded, rest, err := nextWith(b, tagFamily)
		if err != nil {
			return err
		}
		if b = rest; rest == nil {
			break
		}
		metrics, err := f.read(encoded)
		if err == nil && batch != nil {
			err = batch.addFamily(&f, metrics)
		}
		if err == nil && !liveOnly && s.maySum(f.name) {
			later, err = s.takeOrDefer(f, metrics, later)
		}
		if err != nil {
			return err
		}
	}
	for i := range later {
		if err := s.takeDotted(&later[i]); err != nil {
			return err
		}
	}
	return nil
}

// maySum is false for the many families that takeFamily would neither sum nor count as invalid.
func (s *Stream) maySum(name []byte) bool {
	return !s.unstored || isTraffic(name) || len(name) > maxName
}

// SkipStorage keeps the stream's metrics out of Postgres. Live traffic and rollouts still use them.
// Call it before Take.
func (s *Stream) SkipStorage() { s.unstored = true }

// Close queues the sums of the present interval.
func (s *Stream) Close() {
	s.emit()
	for key := range s.series {
		s.forget(key)
	}
	if s.live != nil {
		s.live.Close()
	}
	s.collector.closed(s.proxy)
}

// takeFamily calls take for each metric of a family, if the family is needed.
func (s *Stream) takeFamily(family family, b []byte, take func(family, []byte) error) error {
	if len(family.name) > maxName {
		s.collector.metrics.drop(invalid, 1)
		return nil
	}
	family.stored = !s.unstored && s.collector.allow.allows(family.name)
	if !family.stored && !isTraffic(family.name) {
		return nil
	}
	switch family.kind {
	case counter, gauge, histogram:
	case summary:
		return nil // Envoy sends each histogram as a summary too; summaries cannot be added
	default:
		s.collector.metrics.drop(invalid, 1)
		return nil
	}
	for len(b) > 0 {
		f, rest, err := next(b)
		if err != nil {
			return err
		}
		if b = rest; f.number != familyMetric {
			continue
		}
		if err := take(family, f.bytes); err != nil {
			return err
		}
	}
	return nil
}

func (s *Stream) takeMetric(f family, metric []byte) error {
	var value []byte
	var at int64
	want := protowire.Number(metricCounter)
	switch f.kind {
	case gauge:
		want = metricGauge
	case histogram:
		want = metricHistogram
	}
	s.key = append(append(append(s.key[:0], byte(f.kind)), f.name...), 0)
	s.key = protowire.AppendBytes(s.key, f.owner)
	for b := metric; len(b) > 0; {
		field, rest, err := next(b)
		if err != nil {
			return err
		}
		switch b = rest; field.number {
		case metricLabel:
			if len(s.key)+len(field.bytes) > maxKey {
				s.collector.metrics.drop(invalid, 1)
				return nil
			}
			s.key = protowire.AppendBytes(s.key, field.bytes)
		case metricTimestamp:
			at = int64(field.bits)
		case want:
			value = field.bytes
		}
	}
	if s.first == 0 {
		s.first = at
	}
	x := s.find(f, metric)
	if x == nil {
		return nil
	}
	return s.add(x, value, at)
}

// find returns the series of s.key, nil when it is invalid or beyond a bound.
func (s *Stream) find(f family, metric []byte) *series {
	if x, ok := s.series[string(s.key)]; ok {
		return x
	}
	b := budgetOf(f.name)
	if !s.collector.addSeries(s.used, b) {
		s.lost[b] = true // a counter that appears later may not be new
		s.collector.metrics.drop(tooMany, 1)
		return nil
	}
	x := newSeries(f, metric)
	if x == nil {
		s.collector.removeSeries(s.used, b)
		s.collector.metrics.drop(invalid, 1)
		return nil
	}
	s.series[string(s.key)] = x
	return x
}

func (s *Stream) add(x *series, value []byte, at int64) error {
	var ok bool
	sum := x.sum
	switch x.kind {
	case histogram:
		if err := s.observed.read(value); err != nil {
			return err
		}
		ok = x.addHistogram(&s.observed)
	case counter:
		v, err := readValue(value)
		if err != nil {
			return err
		}
		ok = x.addCounter(v, at > s.first && !s.lost[x.budget])
	default:
		v, err := readValue(value)
		if err != nil {
			return err
		}
		ok = x.addGauge(v)
	}
	x.seen = true
	if !ok {
		s.collector.metrics.drop(invalid, 1)
		return nil
	}
	addTraffic(s.traffic, x, x.sum-sum, &s.observed)
	s.collector.metrics.samples.Inc()
	return nil
}

// endInterval ends the interval when it is over.
func (s *Stream) endInterval(now time.Time) {
	at := now.UTC().Truncate(s.collector.cfg.Interval)
	if at.Equal(s.at) {
		return
	}
	s.emit()
	s.at = at
}

// idleIntervals is after how many intervals without a value a series is forgotten. One is too
// few: a flush may come in several messages, and an interval may end between them.
const idleIntervals = 3

// emit queues the interval's rows and forgets idle series.
func (s *Stream) emit() {
	rows := make([]row, 0, len(s.series))
	for key, x := range s.series {
		if !x.seen {
			if x.idle++; x.idle == idleIntervals {
				s.forget(key)
			}
			continue
		}
		x.seen, x.idle = false, 0
		if x.count == 0 {
			continue // a histogram may have no observations
		}
		if r := x.close(s.at, s.proxy); x.stored {
			rows = append(rows, r)
		}
	}
	s.collector.queue.offer(rows)
}

func (s *Stream) forget(key string) {
	s.collector.removeSeries(s.used, s.series[key].budget)
	delete(s.series, key)
}
