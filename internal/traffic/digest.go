package traffic

import "math/bits"

// digest is a compact copy of a stream's latest report, without its routes. A query sums the reports
// of thousands of streams, and reading their large, mostly empty series would miss the CPU's cache
// several times for each.
type digest struct {
	// valid is false if the series have changed since the digest was built.
	valid   bool
	entries []digestEntry
	// values has the used counters and then the used latency buckets of each entry in turn.
	values []float32
	// troubled has the series with unhealthy hosts or mostly failing requests.
	troubled []*series
}

type digestEntry struct {
	row  *row
	used usedAmounts
}

// digested returns the digest of the latest report.
func (s *Stream) digested() *digest {
	d := &s.digest
	if d.valid {
		return d
	}
	clear(d.entries) // they must not keep expired rows and series alive
	clear(d.troubled)
	*d = digest{valid: true, entries: d.entries[:0], values: d.values[:0], troubled: d.troubled[:0]}
	for _, x := range s.summed {
		if x.report != s.reports {
			continue
		}
		d.entries = append(d.entries, digestEntry{x.row, x.used})
		d.values = appendUsed(d.values, x.counters[:], x.used.counters)
		d.values = appendUsed(d.values, x.latency[:], x.used.latency)
		if x.hosts.anyUnhealthy() || x.mostlyFails() {
			d.troubled = append(d.troubled, x)
		}
	}
	return d
}

func (x *series) mostlyFails() bool {
	n := x.sum(Responses5xx)
	return n >= minEvents && ratio(n, x.requests()) >= failingShare
}

// appendUsed appends the elements of from that are in a bit set.
func appendUsed(values, from []float32, used uint32) []float32 {
	for ; used != 0; used &= used - 1 {
		values = append(values, from[bits.TrailingZeros32(used)])
	}
	return values
}

// addUsed adds what appendUsed has appended to the same elements of to, and returns the other values.
func addUsed(to, values []float32, used uint32, weight float32) []float32 {
	n := 0
	for ; used != 0; used &= used - 1 {
		to[bits.TrailingZeros32(used)] += values[n] * weight
		n++
	}
	return values[n:]
}
