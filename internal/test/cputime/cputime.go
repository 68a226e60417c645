// Package cputime measures benchmarks in CPU time, which depends far less on the machine's other load
// than elapsed time does.
package cputime

import (
	"runtime"
	"syscall"
	"testing"
)

// Loop benchmarks f, and also reports the process's CPU time per call, including garbage collection.
func Loop(b *testing.B, f func()) {
	b.Helper()
	used := func() int64 {
		var u syscall.Rusage
		if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
			b.Fatal(err)
		}
		return u.Utime.Nano() + u.Stime.Nano()
	}
	b.ReportAllocs()
	runtime.GC()
	before := used()
	for b.Loop() {
		f()
	}
	b.ReportMetric(float64(used()-before)/1e6/float64(b.N), "cpu-ms/op")
}
