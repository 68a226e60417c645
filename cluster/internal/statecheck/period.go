package statecheck

import "time"

// Period is the log time between two checkpoints of a busy log. The other intervals derive from
// it, so that a test can shorten them together.
type Period time.Duration

const (
	// DefaultPeriod is the period of every cluster outside tests.
	DefaultPeriod = Period(10 * time.Minute)
	// PeriodVariable is the environment variable with which tests and benchmarks shorten the period
	// of a real process. It is not a setting, and may change in any release.
	PeriodVariable = "ECP_TEST_STATE_CHECK_PERIOD"

	minPeriod = 200 * time.Millisecond
)

// ParsePeriod reads the value of PeriodVariable. Anything but a shorter period gives DefaultPeriod,
// so the variable cannot turn the check off.
func ParsePeriod(text string) Period {
	d, err := time.ParseDuration(text)
	if err != nil || d < minPeriod {
		return DefaultPeriod
	}
	return min(Period(d), DefaultPeriod)
}

// OverdueAfter is how long a node may go without an agreement: an hour.
func (p Period) OverdueAfter() time.Duration { return 6 * time.Duration(p) }

// pollEvery is how often the Hasher looks for work: every 3 seconds.
func (p Period) pollEvery() time.Duration { return time.Duration(p) / 200 }

// idleAfter is how long the log must be idle before its end is a checkpoint: 30 seconds.
func (p Period) idleAfter() time.Duration { return time.Duration(p) / 20 }

// splitGrace is how long a difference without a majority waits for the hashes of the other nodes,
// which may be pausing: 2 minutes.
func (p Period) splitGrace() time.Duration { return time.Duration(p) / 5 }
