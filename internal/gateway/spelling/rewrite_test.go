package spelling

import (
	"regexp"
	"regexp/syntax"
	"slices"
	"strings"
	"testing"
)

// whole compiles an expression as Envoy does for a path. An empty one matches no path.
func whole(pattern string) *regexp.Regexp { return regexp.MustCompile("^(?:" + pattern + ")$") }

func parse(t *testing.T, pattern string) *syntax.Regexp {
	t.Helper()
	re, err := syntax.Parse(pattern, syntax.Perl)
	if err != nil {
		t.Fatal(err)
	}
	return re
}

// eachText calls a function for every text of at most n words after a start.
func eachText(start string, words []string, n int, visit func(string)) {
	visit(start)
	if n == 0 {
		return
	}
	for _, word := range words {
		eachText(start+word, words, n-1, visit)
	}
}

func hasDotSegment(path string) bool {
	path, _, _ = strings.Cut(path, "?")
	return slices.ContainsFunc(strings.Split(path, "/"), func(segment string) bool { return segment == "." || segment == ".." })
}

func TestCreatesDotSegment(t *testing.T) {
	reference := regexp.MustCompile(`\\(\d)`)
	for _, c := range []struct {
		pattern, substitution string
		// safe means that the rewrite needs no check.
		safe bool
	}{
		{pattern: `^(?i)/p(.*)$`, substitution: `/public/\1`},
		{pattern: `^/p/?(.*)$`, substitution: `/\1`},
		{pattern: `^/p(?:-(.*))?$`, substitution: `/a/\1/b`},
		{pattern: `^/p/(.*)-a$`, substitution: `/\1/index`},
		{pattern: `^/p/(.*)\.a$`, substitution: `/\1`},
		{pattern: `^/p([^/]*)-(.*)$`, substitution: `/\1\2`},
		{pattern: `^/p([^/]*)-(.*)$`, substitution: `/\1.\2`},
		{pattern: `^/p(a*)-(a*)-(.*)$`, substitution: `/\1.\2.\3`},
		{pattern: `^/p(?:-(?P<name>[a.]+))+/(.*)$`, substitution: `/\1/\2`},
		{pattern: `^/p/((?:[^%]|%..)+).*$`, substitution: `/\1`},
		{pattern: `^/p/([^-]+).*$`, substitution: `/\1`},
		{pattern: `^/p`, substitution: `/public/`},
		{pattern: `-`, substitution: `/`},
		{pattern: `-a`, substitution: ``},
		{pattern: `^/p(/|$)(.*)$`, substitution: `/\2`, safe: true},
		{pattern: `^(?i)/p(/|(?:%0a)?$)(.*)$`, substitution: `/\2`, safe: true},
		{pattern: `^/p/([^/]+)(/.*)?$`, substitution: `/\1/b`, safe: true},
		{pattern: `^/p(.*)$`, substitution: `/public\1`, safe: true},
		{pattern: `^/p(.*)$`, substitution: `/index?path=/\1`, safe: true},
		{pattern: `^/p(\d+).*$`, substitution: `/\1`, safe: true},
		{pattern: `(.*)`, substitution: `/app/\1`, safe: true},
		{pattern: `^/p.*$`, substitution: `/`, safe: true},
	} {
		t.Run(c.pattern+" to "+c.substitution, func(t *testing.T) {
			guard := CreatesDotSegment(parse(t, c.pattern), c.substitution)
			if (guard == "") != c.safe {
				t.Errorf("the check is %q", guard)
			}
			refuses, rewrite := whole(guard), regexp.MustCompile(c.pattern)
			refusesPairs := whole(IsolatesTwoDots(parse(t, c.pattern), c.substitution))
			template := reference.ReplaceAllString(c.substitution, "$${$1}")
			eachText("/p", []string{"/", ".", "-", "a"}, 6, func(path string) {
				result := rewrite.ReplaceAllString(path, template)
				if !hasDotSegment(path) && hasDotSegment(result) && !refuses.MatchString(path) {
					t.Fatalf("%s becomes %s, but passes %s", path, result, guard)
				}
				// Single dots, which a rewrite could join, are beyond the simpler check.
				hasOnlyPair := strings.Count(path, ".") == 2 && strings.Contains(path, "..")
				isolatesPair := hasOnlyPair && !hasDotSegment(path) && slices.Contains(strings.Split(result, "/"), "..")
				if isolatesPair && !strings.ContainsAny(c.substitution, ".?") && !refusesPairs.MatchString(path) {
					t.Fatalf("%s becomes %s, but passes %s", path, result, refusesPairs)
				}
			})
			for _, path := range []string{"/p", "/p/", "/p/v1..v2", "/p/.well-known/a", "/p/a.b/[...slug].js", "/p/Inc.", "/p/..data/...main", "/p-a.b/c", "/p.js"} {
				if refuses.MatchString(path) {
					t.Errorf("%s is refused by %s", path, guard)
				}
			}
		})
	}
}

func TestIsolatesTwoDots(t *testing.T) {
	for pattern, harmless := range map[string]bool{`^/files(.*)$`: true, `^/files/(.*)-a$`: true, `^/files/a(.*)b$`: false} {
		refuses := whole(IsolatesTwoDots(parse(t, pattern), `/\1`))
		if refuses.MatchString("/files/a..b") == harmless || refuses.MatchString("/files/.a/Inc.") {
			t.Errorf("the check for %s is %s", pattern, refuses)
		}
	}
}

// FuzzCreatesDotSegment checks that the result is a valid expression in ASCII.
func FuzzCreatesDotSegment(f *testing.F) {
	f.Add(`^/p(?P<n>[^/é]*)(?:a|(.))*ü`, `/\1.\2\\/\0`)
	f.Add(`()|[^\x00-\x7f](.)`, `\1\2`)
	f.Fuzz(func(t *testing.T, pattern, substitution string) {
		re, err := syntax.Parse(pattern, syntax.Perl)
		if err != nil || len(pattern)+len(substitution) > 200 {
			return
		}
		guard := CreatesDotSegment(re, substitution)
		if _, err := syntax.Parse(guard, syntax.Perl); err != nil || strings.Contains(guard, `\x{`) && !strings.Contains(pattern, `x\{`) {
			t.Errorf("the check is %q: %v", guard, err)
		}
	})
}
