package widen

import (
	"regexp"
	"strings"
	"testing"
)

func FuzzWiden(f *testing.F) {
	for _, c := range [][3]string{
		{"/admin/(?!public).*", "/admin/a", "(?sssssss)/admin/.*"},
		{"^/a/(b|c)", "/a/c", "(?s)/a/.*"},
		{"/ab?", "/a", "/a.*"},
		{"(?i)/a", "/A", "(?i)/a.*"},
		{`/a[(]|/b`, "/b", "(?sss).*"},
		{"(", "", ".*"},
	} {
		if f.Add(c[0], c[1]); widen(c[0]) != c[2] {
			f.Errorf("%s became %s, want %s", c[0], widen(c[0]), c[2])
		}
	}
	f.Fuzz(func(t *testing.T, pattern, text string) {
		wide := regexp.MustCompile("^" + widen(pattern) + "$")
		exact, err := regexp.Compile(pattern)
		if err != nil || text == "" || strings.Contains(text, "\n") {
			return
		}
		if exact.Longest(); exact.FindString(text) == text && !wide.MatchString(text) {
			t.Errorf("%q matches %q, but %q does not", pattern, text, wide)
		}
	})
}
