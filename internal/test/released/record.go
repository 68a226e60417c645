package released

import (
	"maps"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// Check fails the test if facts break the promises of a record, a file of the folder interfaces, or if some are not in it
// yet. With ECP_GENERATE=1, which `make generate` sets, it first adds the new ones.
func Check(t testkit.TB, file string, facts []string) {
	t.Helper()
	recorded, err := readRecord(file)
	if err != nil && !os.IsNotExist(err) {
		t.Fatalf("%v", err)
	}
	found := compare(recorded, facts)
	if os.Getenv("ECP_GENERATE") != "" && len(found.added) > 0 {
		all := slices.Sorted(slices.Values(slices.Concat(recorded, found.added)))
		if err := os.WriteFile(file, []byte(strings.Join(all, "\n")+"\n"), 0o644); err != nil { //nolint:gosec // a file of the repository
			t.Fatalf("%v", err)
		}
		found.added = nil
	}
	if len(found.broken) > 0 {
		t.Fatalf("programs rely on the released interface in %s:\n  %s\n"+
			"If the break is deliberate, delete each line that is gone from that file, add each new one, "+
			"and add an upgrade step to CHANGELOG.md.",
			file, strings.Join(found.broken, "\n  "))
	}
	if len(found.added) > 0 {
		t.Fatalf("%s lacks what is new: run make generate, and commit the file:\n  %s", file, strings.Join(found.added, "\n  "))
	}
}

// comparison is what differs between a record and the facts of today.
type comparison struct {
	broken []string // promises, with what is wrong
	added  []string // facts that are not recorded
}

func compare(recorded, facts []string) comparison {
	var c comparison
	today, old := setOf(facts), setOf(recorded)
	subjects := map[string]bool{}
	for _, line := range recorded {
		subjects[subject(line)] = true
		if !today[line] && !isNeed(line) {
			c.broken = append(c.broken, "gone: "+line)
		}
	}
	for _, line := range slices.Sorted(maps.Keys(today)) {
		if old[line] {
			continue
		}
		if isNeed(line) && subjects[subject(line)] && !weaker(line, recorded) {
			c.broken = append(c.broken, "new: "+line)
			continue
		}
		c.added = append(c.added, line)
	}
	return c
}

// subject is what a fact is about.
func subject(line string) string {
	name, _, _ := strings.Cut(line, ": ")
	return name
}

func isNeed(line string) bool { return strings.Contains(line, ": needs ") }

// bound is a need such as "x: needs limit at most 1000".
var bound = regexp.MustCompile(`^(.*) at (most|least) ([0-9.]+)$`)

// weaker reports whether a need is a bound that leaves more room than all recorded bounds of the same thing.
func weaker(line string, recorded []string) bool {
	now := bound.FindStringSubmatch(line)
	if now == nil {
		return false
	}
	known := false
	for _, other := range recorded {
		then := bound.FindStringSubmatch(other)
		if then == nil || then[1] != now[1] || then[2] != now[2] {
			continue
		}
		known = true
		a, _ := strconv.ParseFloat(then[3], 64)
		b, _ := strconv.ParseFloat(now[3], 64)
		if now[2] == "most" && b < a || now[2] == "least" && b > a {
			return false
		}
	}
	return known
}

func readRecord(file string) ([]string, error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	return strings.FieldsFunc(string(text), func(r rune) bool { return r == '\n' || r == '\r' }), nil
}

func setOf(lines []string) map[string]bool {
	out := make(map[string]bool, len(lines))
	for _, line := range lines {
		out[line] = true
	}
	return out
}
