package change

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"unicode"
)

// TestCompareKeepsBothTexts checks that the kept and removed lines are the first
// text, the kept and added lines the second, and that no shorter list of edits
// exists.
func TestCompareKeepsBothTexts(t *testing.T) {
	t.Parallel()
	r := rand.New(rand.NewPCG(1, 2))
	text := func() []string {
		lines := make([]string, r.IntN(12))
		for i := range lines {
			lines[i] = string(rune('a' + r.IntN(4)))
		}
		return lines
	}
	for range 2000 {
		a, b := text(), text()
		var before, after []string
		changed := 0
		for _, e := range compare(a, b) {
			if e.op != '+' {
				before = append(before, e.text)
			}
			if e.op != '-' {
				after = append(after, e.text)
			}
			if e.op != ' ' {
				changed++
			}
		}
		if !slices.Equal(before, a) || !slices.Equal(after, b) {
			t.Fatalf("%q and %q became %q and %q", a, b, before, after)
		}
		if least := distance(a, b); changed != least {
			t.Fatalf("%q and %q: %d edits, %d would do", a, b, changed, least)
		}
	}
}

// distance returns the least number of lines to remove and add.
func distance(a, b []string) int {
	if len(a) == 0 || len(b) == 0 {
		return len(a) + len(b)
	}
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range a {
		diagonal := row[0]
		row[0] = i + 1
		for j := range b {
			cost := 1 + min(row[j], row[j+1])
			if a[i] == b[j] {
				cost = diagonal
			}
			diagonal, row[j+1] = row[j+1], cost
		}
	}
	return row[len(b)]
}

func TestLargeDifferencesAreCutShort(t *testing.T) {
	t.Parallel()
	var a, b []string
	for i := range 3000 {
		a, b = append(a, fmt.Sprint("a", i)), append(b, fmt.Sprint("b", i))
	}
	if edits := compare(a, b); len(edits) != 6000 || edits[0].op != '-' || edits[5999].op != '+' {
		t.Errorf("%d edits", len(edits))
	}
}

func TestUnifiedShowsOnlyWhatIsNear(t *testing.T) {
	t.Parallel()
	a := strings.Split("1 2 3 4 5 6 7 8 9 10 11 12", " ")
	b := slices.Clone(a)
	b[1], b[10] = "two", "eleven"
	want := "@@ -1,5 +1,5 @@/ 1/-2/+two/ 3/ 4/ 5/@@ -8,5 +8,5 @@/ 8/ 9/ 10/-11/+eleven/ 12"
	if got := strings.Join(unified(a, b), "/"); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
	if got := unified(a, a); got != nil {
		t.Errorf("no difference became %q", got)
	}
}

// TestHunkHeaders expects what diff -u prints.
func TestHunkHeaders(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ before, after, want string }{
		{"a b c", "", "@@ -1,3 +0,0 @@"},
		{"", "a b", "@@ -0,0 +1,2 @@"},
		{"a", "b", "@@ -1 +1 @@"},
		{"1 2 3 4 5", "1 2 3 4 5 6", "@@ -3,3 +3,4 @@"},
		{"x 1 2 3 4 5 6 7 8", "1 2 3 4 5 6 7 8 y", "@@ -1,4 +1,3 @@@@ -7,3 +6,4 @@"},
	} {
		lines := unified(strings.Fields(c.before), strings.Fields(c.after))
		if got := strings.Join(slices.DeleteFunc(lines, func(l string) bool { return l[0] != '@' }), ""); got != c.want {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}

// endpointLines returns the YAML of n endpoints. changed selects those that get another port.
func endpointLines(n int, changed func(i int) bool) (lines []string) {
	for i := range n {
		port := 8080
		if changed(i) {
			port = 9090
		}
		lines = append(lines,
			"  - endpoint:",
			"      address:",
			"        socket_address:",
			fmt.Sprintf("          address: 10.0.%d.%d", i/256, i%256),
			fmt.Sprintf("          port_value: %d", port),
		)
	}
	return lines
}

func noEndpoint(int) bool { return false }

func countMarked(edits []edit) (marked int) {
	for _, e := range edits {
		if e.op != ' ' {
			marked++
		}
	}
	return marked
}

func TestDistantChangesMarkOnlyTheirLines(t *testing.T) {
	t.Parallel()
	before := endpointLines(420, noEndpoint)
	after := endpointLines(420, func(i int) bool { return i == 0 || i == 419 })
	if marked := countMarked(compare(before, after)); marked != 4 {
		t.Errorf("%d lines are marked, want 4", marked)
	}
}

func TestLargeInsertionMarksOnlyItsLines(t *testing.T) {
	t.Parallel()
	after := endpointLines(10_000, noEndpoint)
	before := slices.Concat(after[:500], after[len(after)-500:])
	if marked, want := countMarked(compare(before, after)), len(after)-len(before); marked != want {
		t.Errorf("%d lines are marked, want %d", marked, want)
	}
}

func TestMoreLinesThanCodePoints(t *testing.T) {
	t.Parallel()
	after := make([]string, unicode.MaxRune)
	for i := range after {
		after[i] = strconv.Itoa(i)
	}
	if marked := countMarked(compare([]string{"a"}, after)); marked != len(after)+1 {
		t.Errorf("%d lines are marked", marked)
	}
}
