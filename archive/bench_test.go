package archive_test

import (
	"fmt"
	"testing"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/test/local"
)

// BenchmarkStore measures how fast a new leader stores the events that wait in
// the outbox: 20,000 changes of endpoints, with two rows each.
func BenchmarkStore(b *testing.B) {
	const changes = 20_000
	url, l := local.TestDatabase(b), newLog(b, "c", "e")
	l.start(url, 1).stopDrained() // which makes the tables
	term := uint64(1)
	for b.Loop() {
		b.StopTimer()
		for i := range changes {
			body := fmt.Appendf(nil, `{"padding":"%0500d"}`, i)
			l.do(&fsmpb.Command{Op: &fsmpb.Command_PutEndpoints{PutEndpoints: &fsmpb.PutEndpoints{
				Tenant: "default", Service: "web", Body: body, Hash: fsm.ResourceHash(body, nil, 0),
			}}})
		}
		term++
		b.StartTimer()
		l.start(url, term).stopDrained()
	}
	b.ReportMetric(float64(2*changes*b.N)/b.Elapsed().Seconds(), "rows/s")
}

// stopDrained stops the archive once it has stored all events.
func (w *writer) stopDrained() {
	w.drained()
	w.stop()
}
