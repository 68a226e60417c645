package gateway

import (
	"fmt"
	"regexp/syntax"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/internal/envoy/regexcost"
	"github.com/org/envoy-control-plane/internal/gateway/document"
)

// wideRanges takes seconds to parse as it is.
var wideRanges = "(?i)[" + strings.Repeat("B-\U0001e942", 1000) + "]"

func headerRoute(pattern string) string {
	return fmt.Sprintf("%s\n---\n{kind: HTTPRoute, metadata: {name: r}, spec: {parentRefs: [{name: edge}], "+
		"rules: [{matches: [{headers: [{type: RegularExpression, name: a, value: '%s'}]}]}]}}", plainGateway, pattern)
}

func TestSlowPatternsTakeShortcuts(t *testing.T) {
	if steps := regexcost.ParseSteps(cheapToParse(wideRanges)); steps > maxRegexSteps {
		t.Errorf("parsing takes %d steps", steps)
	}
	docs := admit(t, headerRoute(wideRanges))
	r := translate(t, Input{Documents: docs})
	if body := string(r.Resources[len(r.Resources)-1].Body); r.Problems != nil || !strings.Contains(body, wideRanges) {
		t.Errorf("the pattern was not passed on: %v", r.Problems)
	}
	for pattern, want := range map[string]string{
		`^a[^/]+\D$`:                    `(?:)a[^/]+[^0-9](?:)`,
		"^[$^一-龥]\\$$":                  "(?:)[$^一-龥]\\$(?:)",
		"(?i)^[[:alpha:]^B-\U0001e942]": "(?i)(?:)[[:alpha:]^B-\U0001e942]",
	} {
		if got, err := withoutAnchors(pattern); got != want {
			t.Errorf("%s: got %s (%v), want %s", pattern, got, err, want)
		}
	}
}

func TestStoredPatternsAreCheckedOnce(t *testing.T) {
	translator, docs := &Translator{}, admit(t, headerRoute(wideRanges))
	checked := func(docs []*document.Document) *outcome[checkedRegex] {
		if _, err := translator.Translate(t.Context(), Input{Documents: docs, Environment: testEnvironment{}}); err != nil {
			t.Fatal(err)
		}
		return translator.regexes.checked.current[wideRanges]
	}
	first := checked(docs)
	if first == nil || checked(docs) != first {
		t.Error("the second translation checked the pattern again")
	}
	if checked(docs[:1]) != nil || checked(docs) == first {
		t.Error("the cache kept an unused pattern")
	}
}

func TestPatternsMustBeValidAsBytes(t *testing.T) {
	for pattern, refused := range map[string]bool{
		`[\xe9-ü]`: true, `(?i)a[^\351-ÿ]`: true, `[\x{f5}-龥]`: true,
		`[\xe9-\xfc]`: false, `(é|ü)`: false, `[a-ü]`: false, `[\xc3-ü]`: false, `\xe9-ü`: false, `[а-я]`: false,
	} {
		r := translate(t, Input{Documents: admit(t, headerRoute(pattern))})
		if got := len(r.Problems) == 1 && r.Problems[0].Severity == Refusal; got != refused || !refused && r.Problems != nil {
			t.Errorf("%s: got %v, want refused: %v", pattern, r.Problems, refused)
		}
		if !strings.Contains(string(r.Resources[len(r.Resources)-1].Body), pattern) {
			t.Errorf("%s: a stored pattern would be dropped", pattern)
		}
	}
}

// FuzzRegexShortcuts compares the shortcuts with Go's own parser and printer.
func FuzzRegexShortcuts(f *testing.F) {
	for _, seed := range []string{
		`^a[^/]+\D$`, `(?i)a[^b]k(?-i)[^-x]\W`, `\[\\x-1[^\x00-a]`, `(?i)[一-龥(?i-U)]`, `(?i:[]^一-龥]\Q(?i)^\E)$`, `(?i)[龥-一][一-龥]`,
		`[^\n]|\A\S\z`, `(?i)[[:^ascii:]]`,
	} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, pattern string) {
		if len(pattern) > 100 {
			return
		}
		re, want := syntax.Parse(pattern, syntax.Perl)
		if _, got := syntax.Parse(cheapToParse(pattern), syntax.Perl); (got == nil) != (want == nil) {
			t.Fatalf("got %v, want %v", got, want)
		}
		if want != nil || regexcost.ParseSteps(pattern) > maxRegexSteps {
			return
		}
		if same, _ := syntax.Parse(pattern, syntax.Perl); prepareToPrint(same) > maxRegexSteps {
			return
		}
		for todo := []*syntax.Regexp{re}; len(todo) > 0; todo = append(todo[1:], todo[0].Sub...) {
			if todo[0].Op == syntax.OpBeginText || todo[0].Op == syntax.OpEndText {
				todo[0].Op = syntax.OpEmptyMatch
			}
		}
		if got, err := withoutAnchors(pattern); got != re.String() {
			t.Errorf("got %s (%v), want %s", got, err, re)
		}
	})
}
