package envoyfile

import (
	"encoding/json"
	"regexp"
	"strings"
	"testing"
	"unicode/utf8"
)

var jsonErrors = map[string]string{
	"{\n\"a\": 1,\n}":                  "line 2, column 7: JSON does not allow a trailing comma",
	"{\"a\": [1,\r\n]}":                "line 1, column 9: JSON does not allow a trailing comma",
	"{\n\"a\": 1\n\"b\": 2}":           "line 3, column 1: expected a comma",
	`[{"a": 1} {}]`:                    "line 1, column 11: expected a comma",
	"{\n\t// why\n}":                   "line 2, column 2: JSON does not allow comments",
	"{'a': 1}":                         "line 1, column 2: found single or curly quotes",
	`{"é": “b”}`:                       "line 1, column 7: found single or curly quotes",
	"{\"a\":\u00a01}":                  "line 1, column 6: found a no-break space",
	"{a: 1}":                           "line 1, column 2: expected a key in double quotes",
	`{"a" 1}`:                          "line 1, column 6: expected a colon",
	`{"a": 5s}`:                        "line 1, column 8: expected a value",
	`{"a": True}`:                      "line 1, column 7: expected a value",
	`{"a": }`:                          "line 1, column 7: expected a value",
	`{"a": ${PORT}}`:                   "line 1, column 7: this is a template",
	`{"a": {{ port }}}`:                "line 1, column 8: this is a template",
	"{\"a\": \"b,\n\"c\": 1}":          "line 1, column 10: the string is not closed",
	`{"a": "b\`:                        "line 1, column 10: the string is not closed",
	"{\"a\": \"\t\"}":                  "line 1, column 8: the string contains a control character",
	`{"a": "\"}\d+"}`:                  "line 1, column 12: invalid escape sequence",
	"{\"a\":\n[1,\n2}":                 "line 3, column 2: this } does not match the [ on line 2",
	"{\"a\":\n{\"b\": [],\n\"c\": 1\n": "line 3, column 6: the input ends before the { on line 2 is closed",
	"{}\n}":                            "line 2, column 1: unexpected text after the end",
	"name: web":                        "line 1, column 2: expected JSON",
	"```json\n{}":                      "line 1, column 1: this is a Markdown code fence",
	"{\n\"a\": \"\xe9\"}":              "line 2: the text is not UTF-8",
	"\xff\xfe{\x00}\x00":               "the text is UTF-16",
}

func TestJSONErrors(t *testing.T) {
	for text, want := range jsonErrors {
		if err := CheckJSON([]byte(text)); err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("CheckJSON(%q) = %v, want %s", text, err, want)
		}
		if err := lastJSONError(text); err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("ReadJSON(%q) = %v, want %s", text, err, want)
		}
	}
	if err := lastJSONError("{}\n[]\n{\"a\": 1,}"); err == nil || !strings.HasPrefix(err.Error(), "line 3, column 8: ") {
		t.Errorf("error in the third value: %v", err)
	}
	if err := CheckJSON([]byte(strings.Repeat("[", 20_000))); err == nil || !strings.Contains(err.Error(), "nested deeper") {
		t.Errorf("deep nesting: %v", err)
	}
}

func lastJSONError(stream string) (last error) {
	for _, err := range ReadJSON([]byte(stream)) {
		last = err
	}
	return last
}

func FuzzJSON(f *testing.F) {
	for text := range jsonErrors {
		f.Add(text)
	}
	position := regexp.MustCompile(`^line [1-9]\d*, column [1-9]\d*: .`)
	f.Fuzz(func(t *testing.T, text string) {
		IndexJSON([]byte(text)).Line(1, "a[0].b")
		err := CheckJSON([]byte(text))
		if !utf8.ValidString(text) {
			return
		}
		if (err == nil) != json.Valid([]byte(text)) {
			t.Errorf("CheckJSON(%q) = %v", text, err)
		}
		for _, err := range []error{err, lastJSONError(text)} {
			if err != nil && !position.MatchString(err.Error()) {
				t.Errorf("%q: no position in %v", text, err)
			}
		}
	})
}
