package rollup

import "slices"

// maxLiveBytes is the memory for the live traffic samples of one metrics message, which may also
// be at most four times the size of the message. Further samples are left out, and the API reports
// the fleet's traffic as truncated; set a stats_matcher in the bootstrap.
//
// Envoy repeats the name of a family for each metric, so its samples need about twice their encoded size.
const maxLiveBytes = 48 << 20

// sampleBytes is the size of a traffic.Sample.
const sampleBytes = 120

func roomFor(message []byte) int { return min(4*len(message)+4<<10, maxLiveBytes) }

// reserve makes room for a sample and its name before they are built, and reports whether they fit.
func (b *liveBatch) reserve(l *liveLabels, rest []byte) bool {
	name := len(l.name) + len(l.second) + len(l.third) + len(rest)
	if b.room -= sampleBytes + name; b.room < 0 {
		return false
	}
	// Doubling leaves much less garbage than append does with large slices.
	if len(b.samples) == cap(b.samples) {
		b.samples = slices.Grow(b.samples, max(1, len(b.samples)))
	}
	if len(b.names)+name > cap(b.names) {
		b.names = slices.Grow(b.names, len(b.names)+name)
	}
	return true
}
