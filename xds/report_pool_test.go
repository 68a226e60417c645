package xds

import (
	"bytes"
	"runtime"
	"testing"
	"weak"

	"google.golang.org/grpc/mem"
)

func TestLargeReportsKeepTheirContent(t *testing.T) {
	m := metricsMessage{large: &reportPool{}}
	for i, size := range []int{maxDefaultPooled, 2 * maxDefaultPooled, maxDefaultPooled, 100} {
		part := bytes.Repeat([]byte{byte(i + 1)}, size)
		m.raw = mem.BufferSlice{mem.SliceBuffer(part), mem.SliceBuffer("end")}
		if !bytes.Equal(m.bytes(), append(part, "end"...)) {
			t.Errorf("report %d has other content", i)
		}
		m.raw.Free()
	}
}

// With 5,000 HTTPS sites, a report has 20 MiB.
func TestIdleReportBuffersDoNotSurviveACollection(t *testing.T) {
	var pool reportPool
	buffer := pool.Get(maxDefaultPooled)
	pool.Put(buffer)
	if pool.Get(maxDefaultPooled) != buffer {
		t.Error("the buffer was not reused")
	}
	pool.Put(buffer)
	idle := weak.Make(buffer)
	runtime.GC()
	if idle.Value() != nil {
		t.Error("the pool keeps an idle buffer alive")
	}
	if got := len(*pool.Get(maxDefaultPooled)); got != maxDefaultPooled {
		t.Errorf("after a collection, the buffer has %d bytes", got)
	}
}
