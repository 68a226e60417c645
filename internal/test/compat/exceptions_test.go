package main

import (
	"regexp"
	"strings"
	"testing"
	"unicode/utf8"
)

func TestMalformedExceptions(t *testing.T) {
	for text, want := range map[string]string{
		"# comment\ncompat: abc TestA\n    Reason.\n": "line 2 does not have the form",
		"compat: abc e2e TestA":                       "line 1 has no reason",
		"compat: abc e2e TestA\n  \r\n":               "line 1 has no reason",
		"compat: abc e2e TestA\ngo: other\n":          "line 1 has no reason",
	} {
		if _, err := excusedTests(text, "abc"); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", text, err, want)
		}
	}
}

// FuzzExcusedTests checks that an entry never acts as a wildcard.
func FuzzExcusedTests(f *testing.F) {
	f.Add("compat: abc e2e TestA/b\r\n    Reason.\r\n")
	f.Add("compat: abc e2e Test.*|\n    Reason.\n")
	f.Fuzz(func(t *testing.T, text string) {
		excused, err := excusedTests(text, "abc")
		if err != nil || !utf8.ValidString(text) {
			return
		}
		for _, tests := range excused {
			// No entry can name this test, because spaces separate the fields.
			if pattern := skipPattern(tests); regexp.MustCompile(pattern).MatchString("Test other") {
				t.Errorf("%s matches another test", pattern)
			}
		}
	})
}
