// Package short lets a test say in which tiers it runs, and how much work it does in each:
//
//   - the quick tier, "make test", passes -short;
//   - the full tier, "make test-all", passes the build tag full;
//   - the soak tier, "make soak", passes that tag and sets ECP_SOAK.
//
// Plain go test uses the counts of the full tier. Call this package only from test files: the command
// in the directory repeat reads them to find the tests that CI must run in both tiers.
package short

import (
	"iter"
	"maps"
	"os"
	"slices"
	"testing"

	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// divisor is the same as that of the rapid library, which also observes -short.
const divisor = 5

// Count returns the number of random cases or repetitions: full, or with -short a fifth, rounded up.
func Count[N int | uint64](full N) N {
	if !testing.Short() {
		return full
	}
	return (full + divisor - 1) / divisor
}

// Seeds is like testkit.Seeds, but reduces the count as Count does.
func Seeds(t testkit.TB, full uint64) iter.Seq[uint64] {
	t.Helper()
	return testkit.Seeds(t, Count(full))
}

// Cases returns the variants of a scenario: all, or with -short the first fifth by name.
func Cases[T any](all map[string]T) map[string]T {
	names := slices.Sorted(maps.Keys(all))
	chosen := map[string]T{}
	for _, name := range names[:Count(len(names))] {
		chosen[name] = all[name]
	}
	return chosen
}

// Skip skips a test with -short. It is for tests that need their full size, such as those of a limit.
func Skip(t *testing.T) {
	t.Helper()
	if testing.Short() {
		t.Skip("too expensive for -short")
	}
}

// Soak skips a test outside "make soak", which sets ECP_SOAK. It is for tests that are too costly for
// every commit. The only test of a rule about access or data loss never calls it.
func Soak(t *testing.T) {
	t.Helper()
	if !Soaking() {
		t.Skip("runs in make soak, or with ECP_SOAK=1")
	}
}

// Soaking reports whether the soak tier is running, in which a test can add costly variants or steps.
func Soaking() bool { return os.Getenv("ECP_SOAK") != "" }

// Racing reports whether a race pass is running, which sets ECP_RACE.
func Racing() bool { return os.Getenv("ECP_RACE") != "" }
