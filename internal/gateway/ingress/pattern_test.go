package ingress

import (
	"regexp"
	"strings"
	"testing"
)

// A pattern matches the escaped path exactly if the regular expression matches the decoded one.
func FuzzPattern(f *testing.F) {
	for _, text := range []string{
		"/@me", "/a.b", `/a(/|$)(.*)`, `/[^/]+/b`, `/.*3$`, `/\W{2}`, `/(a|@)+?b`, `/[a-z@,-]{2,3}$`, `/a\.b(.+)`, `/[^a]`, `/(?P<x>.*)c`, "/a b",
	} {
		for _, path := range []string{"/@me", "/a@b", "/A", "/a/b", "/#", "/%3", "/a b", "/@,", "/a.b?", "/@-", "/@b", "/\x7fc"} {
			f.Add(text, path)
		}
	}
	f.Fuzz(func(t *testing.T, text, path string) {
		p, err := prefixPattern(text)
		// Go reads UTF-8, and its $ does not allow a final line feed. A server refuses NUL.
		if err != nil || len(p.regex) > maxPathBytes || !strings.HasPrefix(text, "/") ||
			strings.ContainsFunc(path, func(r rune) bool { return r > 0x7f || r == '\n' || r == 0 }) {
			return
		}
		want, re := regexp.MustCompile("(?i)^"+text).MatchString(path), regexp.MustCompile("^(?:"+p.regex+")$")
		for _, spelling := range []string{escapePath(path), strings.ReplaceAll(escapePath(path), "@", "%40")} {
			if re.MatchString(spelling) != want {
				t.Errorf("%s became %s, which must match %s: %t", text, p.regex, spelling, want)
			}
		}
		if want && !strings.HasPrefix(strings.ToLower(path), strings.ToLower(p.start)) {
			t.Errorf("%s matches %s, which does not start with %s", text, path, p.start)
		}
	})
}

func TestLineFeeds(t *testing.T) {
	for _, c := range []struct {
		text, path string
		want       bool
	}{{"/admin$", "/admin%0A", true}, {`/.*\.css`, "/admin/%0A.css", false}, {"/[^/]+$", "/a%0A%2Fb", true}} {
		p, err := prefixPattern(c.text)
		if err != nil || regexp.MustCompile("^(?:"+p.regex+")$").MatchString(c.path) != c.want {
			t.Errorf("%s became %s (%v), which must match %s: %t", c.text, p.regex, err, c.path, c.want)
		}
	}
}
