package main

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// excusedTests returns, by suite, the tests that the entries "compat: RELEASE SUITE TEST" excuse.
// Only the entries of the given releases apply.
func excusedTests(exceptions string, releases ...string) (map[string][]string, error) {
	excused := map[string][]string{}
	lines := strings.Split(exceptions, "\n")
	for i, line := range lines {
		entry, ok := strings.CutPrefix(line, "compat:")
		if !ok {
			continue
		}
		fields := strings.Fields(entry)
		if len(fields) != 3 {
			return nil, fmt.Errorf(`line %d does not have the form "compat: RELEASE SUITE TEST"`, i+1)
		}
		if i+1 == len(lines) || !reason.MatchString(lines[i+1]) {
			return nil, fmt.Errorf("line %d has no reason: write it below, indented with spaces", i+1)
		}
		if slices.Contains(releases, fields[0]) {
			suite := fields[1]
			excused[suite] = append(excused[suite], fields[2])
		}
	}
	return excused, nil
}

var reason = regexp.MustCompile(`^ +\S`)

// skipPattern returns a value for go test's -skip flag that matches exactly these tests or subtests.
func skipPattern(tests []string) string {
	patterns := make([]string, len(tests))
	for i, test := range tests {
		patterns[i] = "^" + strings.ReplaceAll(regexp.QuoteMeta(test), "/", "$/^") + "$"
	}
	return strings.Join(patterns, "|")
}
