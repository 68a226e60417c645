package rollup

import (
	"encoding/binary"
	"errors"
	"math"

	"google.golang.org/protobuf/encoding/protowire"
)

// Fields of the messages, by number. A message of the metrics service has thousands of metrics,
// of which dozens are kept. So it is not decoded as a whole: a metric that is not kept costs
// only the reading of its name.
const (
	messageFamily = 2

	familyName, familyType, familyMetric = 1, 3, 4

	metricLabel, metricGauge, metricCounter, metricTimestamp, metricHistogram = 1, 2, 3, 6, 7

	labelName, labelValue = 1, 2

	counterValue = 1 // a gauge has the same field

	histogramCount, histogramSum, histogramBucket = 1, 2, 3

	bucketCount, bucketBound = 1, 2
)

var errMalformed = errors.New("malformed metrics service message")

// kind is the kind of a series. The values are those of the message's types.
type kind uint8

const (
	counter   kind = 0
	gauge     kind = 1
	summary   kind = 2
	histogram kind = 4
)

// String returns the kind as in the table.
func (k kind) String() string {
	switch k {
	case counter:
		return "counter"
	case gauge:
		return "gauge"
	default:
		return "histogram"
	}
}

// field is one field of a message: its bytes, or its bits.
type field struct {
	number protowire.Number
	wire   protowire.Type
	bytes  []byte
	bits   uint64
}

// float returns the field as a double, NaN when it has another type.
func (f field) float() float64 {
	if f.wire != protowire.Fixed64Type {
		return math.NaN()
	}
	return math.Float64frombits(f.bits)
}

// The functions below have shortcuts for the layout that Envoy writes. Any other
// valid encoding takes the general path.

// One-byte tags of that layout.
const (
	tagFamily = messageFamily<<3 | byte(protowire.BytesType)
	tagName   = familyName<<3 | byte(protowire.BytesType)
	tagType   = familyType<<3 | byte(protowire.VarintType)
	tagMetric = familyMetric<<3 | byte(protowire.BytesType)
	tagLabel  = metricLabel<<3 | byte(protowire.BytesType)
	tagDouble = counterValue<<3 | byte(protowire.Fixed64Type)
	tagKey    = labelName<<3 | byte(protowire.BytesType)
	tagValue  = labelValue<<3 | byte(protowire.BytesType)
	tagBucket = histogramBucket<<3 | byte(protowire.BytesType)
	tagCount  = bucketCount<<3 | byte(protowire.VarintType)
	tagBound  = bucketBound<<3 | byte(protowire.Fixed64Type)
)

// short returns the first field of b if it has the tag and fewer than 128 bytes. Otherwise, rest is nil.
func short(b []byte, tag byte) (value, rest []byte) {
	if len(b) < 2 || b[0] != tag || b[1] >= 0x80 || int(b[1]) > len(b)-2 {
		return nil, nil
	}
	return b[2 : 2+int(b[1])], b[2+int(b[1]):]
}

// medium is like short, for a field with fewer than 16 KiB.
func medium(b []byte, tag byte) (value, rest []byte) {
	if len(b) < 3 || b[0] != tag || b[1] < 0x80 || b[2] >= 0x80 {
		return short(b, tag)
	}
	end := 3 + int(b[1]&0x7f) + int(b[2])<<7
	if end > len(b) {
		return nil, nil
	}
	return b[3:end], b[end:]
}

// nextWith returns the content of the first field that has the tag's number, and what follows it. rest
// is nil if there is no such field.
func nextWith(b []byte, tag byte) (value, rest []byte, err error) {
	if value, rest := medium(b, tag); rest != nil {
		return value, rest, nil
	}
	for len(b) > 0 {
		f, rest, err := next(b)
		if err != nil || f.number == protowire.Number(tag>>3) {
			return f.bytes, rest, err
		}
		b = rest
	}
	return nil, nil, nil
}

// next returns the first field of a message, and the rest.
func next(b []byte) (f field, rest []byte, err error) {
	n := 1
	if len(b) > 0 && b[0] >= 1<<3 && b[0] < 0x80 {
		f.number, f.wire = protowire.Number(b[0]>>3), protowire.Type(b[0]&7)
	} else if f.number, f.wire, n = protowire.ConsumeTag(b); n < 0 {
		return f, nil, errMalformed
	}
	b = b[n:]
	switch f.wire {
	case protowire.VarintType:
		f.bits, n = protowire.ConsumeVarint(b)
	case protowire.Fixed64Type:
		f.bits, n = protowire.ConsumeFixed64(b)
	case protowire.BytesType:
		f.bytes, n = protowire.ConsumeBytes(b)
	default:
		n = protowire.ConsumeFieldValue(f.number, f.wire, b)
	}
	if n < 0 {
		return f, nil, errMalformed
	}
	return f, b[n:], nil
}

// family is the name and type of a metric family, and whether it is to be stored.
type family struct {
	name   []byte
	kind   kind
	stored bool
	// owner is the reassembled name of a metric's cluster or route, if that has dots.
	owner []byte
}

// read reads the name and the type of a family, which may come after its metrics. It returns a suffix
// of b that has all metrics.
func (out *family) read(b []byte) (metrics []byte, err error) {
	*out = family{}
	metrics = b
	if name, rest := short(b, tagName); len(rest) > 2 && rest[0] == tagType && rest[1] < 0x80 {
		out.name, out.kind = name, kind(rest[1])
		metrics = rest[2:]
		b = metrics
		if _, rest := medium(b, tagMetric); rest != nil {
			b = rest
		}
	}
	for len(b) > 0 {
		var f field
		if f, b, err = next(b); err != nil {
			return nil, err
		}
		switch f.number {
		case familyName:
			out.name = f.bytes
		case familyType:
			out.kind = kind(min(f.bits, math.MaxUint8))
		}
	}
	return metrics, nil
}

// readValue returns the value of a counter or gauge; 0 when it is absent.
func readValue(b []byte) (v float64, err error) {
	if len(b) == 9 && b[0] == tagDouble {
		return math.Float64frombits(binary.LittleEndian.Uint64(b[1:])), nil
	}
	for len(b) > 0 {
		var f field
		if f, b, err = next(b); err != nil {
			return 0, err
		}
		if f.number == counterValue {
			v = f.float()
		}
	}
	return v, nil
}

// readPair reads a label.
func readPair(b []byte) (name, value []byte, err error) {
	if name, rest := short(b, tagKey); rest != nil {
		if value, rest := short(rest, tagValue); rest != nil && len(rest) == 0 {
			return name, value, nil
		}
	}
	for len(b) > 0 {
		var f field
		if f, b, err = next(b); err != nil {
			return nil, nil, err
		}
		switch f.number {
		case labelName:
			name = f.bytes
		case labelValue:
			value = f.bytes
		}
	}
	return name, value, nil
}

// observations are those of a histogram since the message before.
type observations struct {
	count   uint64
	sum     float64
	bounds  []float64
	through []uint64 // cumulative
}

// read reads a histogram into o. It reuses the slices.
func (o *observations) read(b []byte) error {
	*o = observations{bounds: o.bounds[:0], through: o.through[:0]}
	for len(b) > 0 {
		if bucket, rest := short(b, tagBucket); len(bucket) > 0 && bucket[0] == tagCount {
			through, n := protowire.ConsumeVarint(bucket[1:])
			if n > 0 && len(bucket) == n+10 && bucket[n+1] == tagBound {
				o.addBucket(math.Float64frombits(binary.LittleEndian.Uint64(bucket[n+2:])), through)
				b = rest
				continue
			}
		}
		f, rest, err := next(b)
		if err != nil {
			return err
		}
		switch b = rest; f.number {
		case histogramCount:
			o.count = f.bits
		case histogramSum:
			o.sum = f.float()
		case histogramBucket:
			if err := o.readBucket(f.bytes); err != nil {
				return err
			}
		}
	}
	return nil
}

func (o *observations) readBucket(b []byte) error {
	var through uint64
	var bound float64
	for len(b) > 0 {
		f, rest, err := next(b)
		if err != nil {
			return err
		}
		switch b = rest; f.number {
		case bucketCount:
			through = f.bits
		case bucketBound:
			bound = f.float()
		}
	}
	o.addBucket(bound, through)
	return nil
}

func (o *observations) addBucket(bound float64, through uint64) {
	// The infinite bucket is left out: count has its number. One bucket more than allowed is
	// kept, so that valid refuses it.
	if !math.IsInf(bound, 1) && len(o.bounds) <= maxBuckets {
		o.bounds, o.through = append(o.bounds, bound), append(o.through, through)
	}
}

// maxBuckets bounds the buckets of a histogram. Envoy's histograms have 20.
const maxBuckets = 100

// valid reports whether this is a histogram: its numbers are finite, its buckets in order.
func (o *observations) valid() bool {
	if !finite(o.sum) || o.count > maxCount || len(o.bounds) > maxBuckets {
		return false
	}
	for i, bound := range o.bounds {
		if !finite(bound) || o.through[i] > o.count {
			return false
		}
		if i > 0 && (bound <= o.bounds[i-1] || o.through[i] < o.through[i-1]) {
			return false
		}
	}
	return true
}

// Bounds of numbers, so that Postgres can hold their sums and refuses no row for its content.
const (
	maxValue = 1e200
	maxCount = 1 << 40 // observations in a row
)

// finite reports whether a number can be summed up.
func finite(x float64) bool { return math.Abs(x) <= maxValue }
