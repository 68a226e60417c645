package spelling

import (
	"path"
	"regexp"
	"regexp/syntax"
	"slices"
	"strings"
	"testing"
)

func TestScopeOf(t *testing.T) {
	for pattern, want := range map[string]Scope{
		`/admin`:                            {"/admin", Nothing, true},
		`^/admin$`:                          {"/admin", Nothing, true},
		`(?i)/admin(?:%0a)?$.*`:             {"/admin", Nothing, true},
		`(?sss)/admin(?:/.*)?`:              {"/admin", Subpaths, true},
		`(?i)/Admin(/|(?:%0a)?$)(.*)`:       {"/admin", Subpaths, true},
		`/(admin)($|/).*$`:                  {"/admin", Subpaths, true},
		`/(?i:@|%40)me/caf(?i:%c3)(?i:%a9)`: {"/@me/caf%c3%a9", Nothing, true},
		`/app/?(.*)`:                        {"/app", Anything, true},
		`.*`:                                {"", Anything, true},
		`/admin/.+`:                         {"/admin/", Unknown, true},
		`/admin([;/].*)?`:                   {"/admin", Unknown, true},
		`/users/[0-9]+/keys.*`:              {"/users/", Unknown, true},
		`.*\.css`:                           {"", Unknown, true},
		`/a/b|/c`:                           {"/", Unknown, true},
		`/a/\..*`:                           {"/a", Unknown, true},
		`/a%2Fb.*`:                          {"/a", Unknown, true},
		`/a;b.*`:                            {"/a", Unknown, true},
		`/a\{b`:                             {"/a", Unknown, true},
		`admin`:                             {"", Unknown, true},
	} {
		if got := ScopeOf(parse(t, pattern)); got != want {
			t.Errorf("%s has the scope %+v, want %+v", pattern, got, want)
		}
	}
}

// The parts of a path that some backends remove.
var (
	parameters = regexp.MustCompile(`;[^/]*`)
	host       = regexp.MustCompile(`^//+[^/]+(/)`)
	repeated   = regexp.MustCompile(`//+`)
)

// readings returns the paths that backends may take a path for: each step is optional.
func readings(sent string) []string {
	steps := []func(string) string{
		func(p string) string { return host.ReplaceAllString(p, "$1") },
		func(p string) string { return parameters.ReplaceAllString(p, "") },
		strings.NewReplacer("%2F", "/").Replace,
		func(p string) string {
			if strings.Contains(sent, ";") { // no backend drops parameters before it looks for a host
				return p
			}
			return host.ReplaceAllString(p, "$1")
		},
		func(p string) string { return parameters.ReplaceAllString(p, "") },
		func(p string) string { return repeated.ReplaceAllString(p, "/") },
		func(p string) string {
			if strings.HasSuffix(p, "/") {
				return strings.TrimSuffix(path.Clean(p), "/") + "/"
			}
			return path.Clean(p)
		},
	}
	all := []string{sent}
	for _, step := range steps {
		for _, p := range all {
			if next := step(p); !slices.Contains(all, next) {
				all = append(all, next)
			}
		}
	}
	return all
}

// TestSpellings compares the expressions with the readings of every short path, in both directions.
func TestSpellings(t *testing.T) {
	scopes := map[Scope]*regexp.Regexp{
		{"/a", Subpaths, false}: whole(`/a(/.*)?`), {"/a/b", Subpaths, false}: whole(`/a/b(/.*)?`),
		{"/a/b", Nothing, false}: whole(`/a/b`), {"/a/b", Anything, false}: whole(`/a/b.*`),
	}
	spellings := map[Scope]*regexp.Regexp{}
	for scope := range scopes {
		spellings[scope] = whole(scope.Spellings())
	}
	hidden := whole(Allowed{}.HiddenParent())
	// The expressions let a parameter or a host end at any escaped slash, not only at the first.
	imprecise := regexp.MustCompile(`(;|^/(/|%2F))[^/]*%2F|^/%2F.*;`)
	eachText("/", []string{"/", "%2F", ";", ".", "a", "b"}, 5, func(sent string) {
		if hasDotSegment(sent) || hidden.MatchString(sent) { // Envoy resolves the former
			return
		}
		all := readings(sent)
		for scope, rule := range scopes {
			reached, matched := slices.ContainsFunc(all, rule.MatchString), spellings[scope].MatchString(sent)
			if reached && !matched || matched && !reached && !imprecise.MatchString(sent) {
				t.Fatalf("%s is read as %q; the spellings of %+v match it: %t", sent, all, scope, matched)
			}
		}
	})
}

func TestHiddenParent(t *testing.T) {
	hidden := whole(Allowed{}.HiddenParent())
	for sent, want := range map[string]bool{
		"/a%2F..%2Fb": true, "/a/..%5cb": true, "/a/..;x/b": true, "/a%2f..": true,
		"/a..%2Fb": false, "/a%2F..b": false, "/a/...%2Fb": false, "/a/.%2Fb": false,
	} {
		if hidden.MatchString(sent) != want {
			t.Errorf("%s is hidden: %t", sent, !want)
		}
	}
}

// FuzzScopeOf checks that the spellings of a scope include every plain path that its expression matches.
func FuzzScopeOf(f *testing.F) {
	f.Add(`(?i)/a(/|$)(.*)`, "/A/b")
	f.Add(`/a/[^/]+|/a/b`, "/a/b")
	plain := regexp.MustCompile(`^/[\w/.@-]*$`)
	f.Fuzz(func(t *testing.T, pattern, sent string) {
		re, err := syntax.Parse(pattern, syntax.Perl)
		if err != nil || len(pattern) > 200 {
			return
		}
		spellings := whole(ScopeOf(re).Spellings())
		matches := regexp.MustCompile(pattern)
		matches.Longest()
		if plain.MatchString(sent) && matches.FindString(sent) == sent && !spellings.MatchString(sent) {
			t.Errorf("%s does not match %s", spellings, sent)
		}
	})
}
