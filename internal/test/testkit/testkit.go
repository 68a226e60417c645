// Package testkit provides helpers for the tests of all packages: waiting for events, seeding
// random tests, checking generated files and simulating a network.
package testkit

import (
	"iter"
	"os"
	"strconv"
	"time"
)

// TB is the part of testing.TB that this package needs.
type TB interface {
	Helper()
	Fatalf(format string, args ...any)
	Logf(format string, args ...any)
}

// Patience is how long a test waits for an event that must happen. It is long enough
// for slow machines, so only a bug can exceed it.
const Patience = 3 * time.Minute

// Eventually calls try until it returns no error. After Patience the test fails.
func Eventually(t TB, what string, try func() error) {
	t.Helper()
	var err error
	if !poll(func() bool { err = try(); return err == nil }) {
		t.Fatalf("%s: %v", what, err)
	}
}

// Until waits until a condition holds. After Patience the test fails.
func Until(t TB, what string, holds func() bool) {
	t.Helper()
	if !poll(holds) {
		t.Fatalf("never came true: %s", what)
	}
}

const minPause, maxPause = 5 * time.Millisecond, 200 * time.Millisecond

// poll reports whether done returns true within Patience. It pauses for a tenth of the time waited
// so far, which keeps short waits precise and long ones cheap. It also pauses for as long as the
// last attempt took, so that a check which starts a process does not occupy a whole core.
func poll(done func() bool) bool {
	start := time.Now()
	for {
		attempt := time.Now()
		if done() {
			return true
		}
		waited := time.Since(start)
		if waited > Patience {
			return false
		}
		time.Sleep(min(max(minPause, waited/10, time.Since(attempt)), maxPause))
	}
}

// Seed returns the seed for a random test: ECP_SEED, by default 0. `make soak` sets a random one.
func Seed(t TB) uint64 {
	t.Helper()
	seed := envNumber(t, "ECP_SEED", 0)
	t.Logf("ECP_SEED=%d", seed)
	return seed
}

// Scale returns the factor by which a test multiplies its repetitions or its duration:
// ECP_SCHEDULES, by default 1. `make simulate` raises it.
func Scale(t TB) uint64 {
	t.Helper()
	return envNumber(t, "ECP_SCHEDULES", 1)
}

// Seeds yields the seeds of random schedules: count times Scale consecutive numbers, starting at
// Seed.
func Seeds(t TB, count uint64) iter.Seq[uint64] {
	t.Helper()
	first := Seed(t)
	count *= Scale(t)
	t.Logf("%d schedules", count)
	return func(yield func(uint64) bool) {
		for seed := first; seed < first+count && yield(seed); seed++ {
		}
	}
}

func envNumber(t TB, name string, fallback uint64) uint64 {
	t.Helper()
	text, ok := os.LookupEnv(name)
	if !ok {
		return fallback
	}
	n, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	return n
}
