package statecheck

import (
	"testing"
	"time"
)

func TestParsePeriod(t *testing.T) {
	for text, want := range map[string]Period{
		"2s": Period(2 * time.Second), "": DefaultPeriod, "0": DefaultPeriod, "1ns": DefaultPeriod, "24h": DefaultPeriod,
	} {
		if got := ParsePeriod(text); got != want {
			t.Errorf("%q gives %s, want %s", text, time.Duration(got), time.Duration(want))
		}
	}
}

func FuzzParsePeriod(f *testing.F) {
	f.Add("2s")
	f.Add("-1h")
	f.Fuzz(func(t *testing.T, text string) {
		if p := ParsePeriod(text); p.pollEvery() < time.Millisecond || p > DefaultPeriod {
			t.Errorf("%q gives %s", text, time.Duration(p))
		}
	})
}
