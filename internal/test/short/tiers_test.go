package short

import (
	"slices"
	"testing"
)

func TestCountOfEachTier(t *testing.T) {
	all := Tiers{Quick: 1, Full: 25, Soak: 4000}
	for name, c := range map[string]struct {
		tiers         Tiers
		quick         bool
		soak, percent string
		want          uint64
	}{
		"quick":                 {tiers: all, quick: true, want: 1},
		"full":                  {tiers: all, percent: "10", want: 25},
		"soak":                  {tiers: all, soak: "1", want: 4000},
		"a shortened soak":      {tiers: all, soak: "1", percent: "10", want: 400},
		"the shortest soak":     {tiers: all, soak: "1", percent: "0", want: 25},
		"quick without a count": {tiers: Tiers{Full: 3}, quick: true, want: 3},
		"soak without a count":  {tiers: Tiers{Full: 3}, soak: "1", want: 3},
	} {
		t.Setenv("ECP_SOAK", c.soak)
		t.Setenv("ECP_SOAK_PERCENT", c.percent)
		if got := c.tiers.choose(t, c.quick); got != c.want {
			t.Errorf("%s: got %d, want %d", name, got, c.want)
		}
	}
}

func TestCountOfTheRacePass(t *testing.T) {
	t.Setenv("ECP_RACE", "1")
	if got := (Tiers{Race: 5, Full: 25}).choose(t, false); got != 5 {
		t.Errorf("got %d", got)
	}
}

func TestSchedulesMultiplyTheCountOnce(t *testing.T) {
	t.Setenv("ECP_SEED", "7")
	t.Setenv("ECP_SCHEDULES", "2")
	tiers := Tiers{Full: 2}
	if got := tiers.Count(t); got != 4 {
		t.Errorf("the count is %d, want 4", got)
	}
	if got := slices.Collect(tiers.Seeds(t)); !slices.Equal(got, []uint64{7, 8, 9, 10}) {
		t.Errorf("the seeds are %v, want 7 to 10", got)
	}
}
