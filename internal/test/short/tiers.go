package short

import (
	"cmp"
	"iter"
	"os"
	"strconv"
	"testing"

	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// Tiers is a test's number of random cases or repetitions in each tier, and in the race pass.
// The other counts default to Full.
type Tiers struct{ Quick, Race, Full, Soak uint64 }

// Count returns the number for the current tier, multiplied by testkit.Scale.
func (c Tiers) Count(t testkit.TB) uint64 {
	t.Helper()
	return c.choose(t, testing.Short()) * testkit.Scale(t)
}

// Seeds yields Count consecutive seeds, starting at testkit.Seed.
func (c Tiers) Seeds(t testkit.TB) iter.Seq[uint64] {
	t.Helper()
	return testkit.Seeds(t, c.choose(t, testing.Short()))
}

func (c Tiers) choose(t testkit.TB, quick bool) uint64 {
	t.Helper()
	if quick {
		return cmp.Or(c.Quick, c.Full)
	}
	if c.Race > 0 && Racing() {
		return c.Race
	}
	if !Soaking() {
		return c.Full
	}
	// "make soak SCHEDULES=n" shortens or extends all tests in proportion.
	percent, err := strconv.ParseUint(cmp.Or(os.Getenv("ECP_SOAK_PERCENT"), "100"), 10, 32)
	if err != nil {
		t.Fatalf("ECP_SOAK_PERCENT: %v", err)
	}
	return max(c.Full, c.Soak*percent/100)
}
