package cli

import (
	"slices"
	"strings"
	"testing"
)

func TestFitTable(t *testing.T) {
	t.Parallel()
	const reason = `connection refused; see "ecpctl logs shop.example.com" for the requests`
	long := strings.Repeat("a", 45) + ".test"
	rows := [][]string{
		{"SITE", "HEALTH", "P50", "P99", "BACKENDS", "NOTE", "DETAIL"},
		{"shop.example.com", "failing", "1ms", "9ms", "10.0.0.5:3000,10.0.0.6:3000", "-", reason},
		{long, "failing", "1ms", "9ms", "-", "-", "no endpoints"},
	}
	want := []string{
		"SITE              HEALTH   P99",
		"shop.example.com  failing  9ms",
		"    backends:",
		"    10.0.0.5:3000,10.0.0.6:3000",
		"    connection refused; see",
		`    "ecpctl logs shop.example.com"`,
		"    for the requests",
		long,
		"                  failing  9ms",
		"    no endpoints",
		`Not shown: P50. Add "-o wide" to`,
		"see all columns.",
	}
	got := fitTable(rows, []string{"P99", "P50"}, 34)
	if !slices.Equal(got, want) {
		t.Errorf("got\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
	for width := 1; width < 200; width++ {
		text := strings.Join(strings.Fields(strings.Join(fitTable(rows, []string{"P99", "P50"}, width), " ")), " ")
		for _, kept := range []string{long, reason, rows[1][4], "failing"} {
			if text != "" && !strings.Contains(text, kept) {
				t.Fatalf("width %d loses %q: %s", width, kept, text)
			}
		}
	}
	if got := fitTable(rows, nil, 200); got != nil {
		t.Errorf("a table that fits is changed: %q", got)
	}
	if got := fitTable([][]string{{"To revert:", reason}}, nil, 20); got != nil {
		t.Errorf("a labelled value is changed: %q", got)
	}
}

func TestClosestName(t *testing.T) {
	t.Parallel()
	names := []string{"edge", "production", "shop.example.com"}
	for typed, want := range map[string]string{
		"egde": "edge", "Edge": "edge", "edg": "edge", "prod": "production", "prodcuton": "production",
		"shop": "shop.example.com", "shpo.example.con": "shop.example.com",
		"edge": "", "mesh": "", "staging": "", "wiki.example.com": "", "": "",
	} {
		if got := ClosestName(typed, names); got != want {
			t.Errorf("%q resembles %q, want %q", typed, got, want)
		}
	}
}

func FuzzFold(f *testing.F) {
	f.Add(`the backend refused the connection; run "ecpctl logs shop.example.com" for more`, 20)
	f.Fuzz(func(t *testing.T, text string, width int) {
		printed := func(text string) string { return strings.Join(strings.Fields(text), "") }
		if lines := Fold(text, width); printed(strings.Join(lines, " ")) != printed(text) {
			t.Errorf("%q became %q", text, lines)
		}
	})
}
