package ingress

import (
	"fmt"
	"reflect"
	"strings"
	"testing"
)

func TestParseSnippet(t *testing.T) {
	for text, want := range map[string]string{
		"":                                   "[]",
		"a b;\r\n\t# c;\n d 'e;' \"f\\\"\";": `[{[a b] []} {[d e; f"] []}]`,
		"a b#c ${d}e\\.f;":                   `[{[a b#c ${d}e\.f] []}]`,
		"a /b{c;} d;":                        "[{[a /b] [{[c] []}]} {[d] []}]",
		"a b":                                "a semicolon or a closing brace is missing",
		"a { b;":                             "a semicolon or a closing brace is missing",
		"a 'b;":                              "a quote or an escape is not closed",
		"a { b { c; } }":                     `it has a nested block, or an unexpected "{"`,
		"} location / { a;":                  `it has a nested block, or an unexpected "}"`,
		strings.Repeat("a;", 8193):           "it has more than 16384 bytes",
	} {
		directives, err := parseSnippet(text)
		got := fmt.Sprint(directives)
		if err != nil {
			got = err.Error()
		}
		if got != want {
			t.Errorf("%.40q: got %s, want %s", text, got, want)
		}
	}
}

// Quoting every word and parsing the result gives the same directives.
func FuzzSnippet(f *testing.F) {
	f.Add(`more_set_headers "A: b\"" 'c'; # d`)
	f.Add(`location ~ \.git${x} { deny all; }`)
	var format func([]directive) string
	format = func(directives []directive) (text string) {
		for _, d := range directives {
			for _, word := range d.words {
				text += `"` + strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace(word) + `" `
			}
			if d.block == nil {
				text += ";"
			} else {
				text += "{" + format(d.block) + "}"
			}
		}
		return text
	}
	f.Fuzz(func(t *testing.T, text string) {
		directives, err := parseSnippet(text)
		if err != nil || len(format(directives)) > maxSnippetBytes {
			return
		}
		if again, err := parseSnippet(format(directives)); !reflect.DeepEqual(again, directives) {
			t.Errorf("%q is %v, but then %v: %v", text, directives, again, err)
		}
	})
}
