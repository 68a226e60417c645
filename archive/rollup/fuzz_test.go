package rollup

import (
	"bytes"
	"encoding/json"
	"math"
	"testing"
	"time"
	"unicode/utf8"

	metricsv3 "github.com/envoyproxy/go-control-plane/envoy/service/metrics/v3"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
)

// FuzzTake takes two messages on one stream. Take must read whatever the library can read, and make
// only bounded rows that Postgres can hold.
func FuzzTake(f *testing.F) {
	f.Add(message(f, counted("a", "x=1", 3), gauged("b", "", -1)), message(f, counted("a", "x=1", 5)))
	f.Add(message(f, observed("h", 5, 9, 1, 0, 10, 0, 100, 4)), message(f, observed("h", 5, 9, 1, 0, 10, 0, 100, 4)))
	f.Add(message(f, gauged("g", "a=1 b=2", math.NaN())), []byte{2<<3 | 2, 2, 3 << 3, 9})
	f.Add(message(f, observed("h", math.MaxUint64, math.Inf(1), math.Inf(-1), 7)), []byte{0xff})
	live := func(n float64) []byte {
		return message(f, counted("cluster.grpc.upstream_rq_xx", "envoy.cluster_name=a envoy.response_code_class=5", n),
			gauged("cluster.grpc.membership_total", "envoy.cluster_name=a", n), observed("http.a.downstream_rq_time", 5, 9, 1, 0, 10, 4))
	}
	f.Add(live(1), live(2))
	f.Fuzz(func(t *testing.T, one, two []byte) {
		c := newCollector(t, func(c *Config) { c.ProxySeries = 8 })
		s := c.open(t, "p1")
		for i, b := range [][]byte{one, two} {
			_, err := s.Take(b, noon.Add(time.Duration(i)*time.Second))
			if err != nil && proto.Unmarshal(b, &metricsv3.StreamMetricsMessage{}) == nil {
				t.Fatalf("%x: %v", b, err)
			}
		}
		if _, err := json.Marshal(liveTraffic(c, noon.Add(time.Second))); err != nil {
			t.Fatal(err)
		}
		s.Close()
		rows := c.queue.take(100)
		if len(rows) > 8 || c.series.Load() != 0 {
			t.Fatalf("%d rows, %d series", len(rows), c.series.Load())
		}
		for _, r := range rows {
			if !finite(r.sum) || !finite(r.min) || !finite(r.max) || !finite(r.last) || r.count <= 0 || r.kind == counter && r.sum < 0 ||
				!utf8.ValidString(r.name) || !utf8.ValidString(r.labels) || len(r.le) != len(r.counts) || len(r.le) > maxBuckets {
				t.Fatal(r)
			}
			left := r.count
			for i := range r.le {
				left -= r.counts[i]
				if !finite(r.le[i]) || r.counts[i] < 0 || left < 0 || i > 0 && r.le[i] <= r.le[i-1] {
					t.Fatal(r)
				}
			}
		}
	})
}

// FuzzNextWith compares the shortcuts for tags and lengths with the library.
func FuzzNextWith(f *testing.F) {
	for _, size := range []int{0, 127, 128, 16383, 16384} {
		field := protowire.AppendBytes([]byte{tagMetric}, make([]byte, size))
		f.Add(field)
		f.Add(field[:len(field)-1])
		f.Add(append([]byte{tagType, 1}, field...))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		got, rest, err := nextWith(b, tagMetric)
		for len(b) > 0 {
			number, wire, n := protowire.ConsumeField(b)
			if n < 0 {
				if err == nil {
					t.Fatalf("%x is accepted", b)
				}
				return
			}
			if number == familyMetric {
				var want []byte
				if _, _, tag := protowire.ConsumeTag(b); wire == protowire.BytesType {
					want, _ = protowire.ConsumeBytes(b[tag:])
				}
				if rest == nil || !bytes.Equal(got, want) || !bytes.Equal(rest, b[n:]) {
					t.Fatalf("%x: got %x and %x, %v", b, got, rest, err)
				}
				return
			}
			b = b[n:]
		}
		if rest != nil || err != nil {
			t.Fatalf("a missing field gives %x and %x, %v", got, rest, err)
		}
	})
}
