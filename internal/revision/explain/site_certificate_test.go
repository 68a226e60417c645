package explain

import (
	"strings"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

func TestValidityPeriod(t *testing.T) {
	year := func(n int) time.Time { return time.Date(n, 1, 1, 0, 0, 0, 0, time.UTC) }
	for _, c := range []struct {
		from, until int
		want        string
	}{
		{2020, 2040, ""},
		{2020, 2300, ""},
		{2020, 2560, ""}, // this overflows to a date before 2020
		{2020, 9999, ""},
		{2020, 2025, "has expired"},
		{2035, 2040, "not valid yet"},
		{2025, 2020, "ends before it begins"},
	} {
		chain := []*fsmpb.Certificate{{NotBefore: year(c.from).UnixNano(), NotAfter: year(c.until).UnixNano()}}
		if got, _ := chainProblem(chain, year(2030)); !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%d to %d: got %q, want %q", c.from, c.until, got, c.want)
		}
	}
}
