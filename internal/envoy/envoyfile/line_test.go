package envoyfile

import (
	"slices"
	"strings"
	"testing"
)

func TestLines(t *testing.T) {
	const document = `
upsert:
  - "@type": listener
    filterChains:
      - &chain
        filters: [{name: a}, {name: b}]
      - *chain
    metadata:
      "a.b[0]":
        c: 1
`
	want := map[string]int{
		"": 2, "upsert": 2, "upsert[0]": 3, "upsert[0].filter_chains": 4, "upsert[0].filter_chains[0].filters[1].name": 6,
		"upsert[0].filter_chains[1].filters": 6, `upsert[0].metadata["a.b[0]"].c`: 10,
		"upsert[0].address.port": 3, "upsert[7].name": 2, "upsert[0].metadata..c": 8, "query.limit": 0, "[99999999999999999999]": 0,
	}
	for path, line := range want {
		if got := Lines(t.Context(), []byte(document), []string{path}); !slices.Equal(got, []int{line}) {
			t.Errorf("%q is in line %v, want %d", path, got, line)
		}
	}
	if got := Lines(t.Context(), []byte("a: ["), []string{"a"}); got[0] != 0 {
		t.Errorf("invalid YAML has the line %d", got[0])
	}
}

func TestLineIndex(t *testing.T) {
	inYAML := IndexYAML(t.Context(), []byte(`# empty
---
---
base: &base
  timeout: 1s
  name: base
own: &own
  <<: [*own, *base]
  name: own
  Name: other
`))
	inJSON := IndexJSON([]byte("{}\r\n{\r\n\t\"own\": {\"x\": [[], \"name\"],\r\n\t\t\"name\":\r\n1e999},\r\n\t\"list\": [\r\n{},\r\n{}]}"))
	for _, c := range []struct {
		index          *LineIndex
		document, want int
		path           string
	}{
		{inYAML, 2, 4, ""},
		{inYAML, 2, 4, "missing"},
		{inYAML, 2, 9, "own.name"},
		{inYAML, 2, 5, "own.timeout"},
		{inYAML, 2, 7, "own.missing"},
		{inYAML, 3, 0, ""},
		{inJSON, 2, 2, ""},
		{inJSON, 2, 4, "own.name"},
		{inJSON, 2, 8, "list[1].missing"},
	} {
		if got := c.index.Line(c.document, c.path); got != c.want {
			t.Errorf("document %d, %q: line %d, want %d", c.document, c.path, got, c.want)
		}
	}
}

// For most of these errors, the parser names the line before the enclosing mapping, or none.
func TestYAMLErrorsNameTheOffendingLine(t *testing.T) {
	const valid = "# comment\na: 1\n---\nb:\n  c: 1\n  d: 2\n" // six lines
	for text, want := range map[string]string{
		valid + "  e:\n    f: 1\n   g: 2\nh: 3\n": "yaml: line 9: did not find expected key",
		valid + "- e\nh: 3\n":                     "yaml: line 7: did not find expected key",
		valid + "  e: *f\nh: 3\n":                 "yaml: line 7: unknown anchor",
		valid + "  e: \x01\nh: 3\n":               "yaml: line 7: control characters",
		valid + "  e: [1\nh: 3\n":                 "yaml: line 7: did not find expected ',' or ']'",
		valid + "  e: \"f\nh: 3\n":                "yaml: line 7: found unexpected end of stream",
		"a: b: c\nd: 1\n":                         "yaml: line 1: mapping values",
	} {
		var got error
		for _, err := range Documents(t.Context(), []byte(text), 1<<20) {
			got = err
		}
		if got == nil || !strings.HasPrefix(got.Error(), want) {
			t.Errorf("%q: %v, want %s", text, got, want)
		}
	}
}
