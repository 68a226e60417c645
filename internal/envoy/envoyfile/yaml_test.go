package envoyfile_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/internal/envoy/envoyfile"
	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

const limit = 10 << 20

// read returns the documents of a stream, each as JSON or as its mistake.
func read(stream string) (out []string) {
	for raw, err := range envoyfile.Documents(context.Background(), []byte(stream), limit) {
		if err != nil {
			raw = []byte(err.Error())
		}
		out = append(out, string(raw))
	}
	return out
}

func TestDocuments(t *testing.T) {
	for name, c := range map[string]struct {
		in   string
		want []string
	}{
		"one":                        {"a: 1\n", []string{`{"a":1}`}},
		"two":                        {"a: 1\n---\nb: 2", []string{`{"a":1}`, `{"b":2}`}},
		"empty ones":                 {"---\n---\n# c\n---\na: 1\n---\n", []string{`{"a":1}`}},
		"nothing":                    {"\n# only this\n", nil},
		"windows":                    {"a: 1\r\n---\r\nb: 2\r\n", []string{`{"a":1}`, `{"b":2}`}},
		"end marker":                 {"a: 1\n...\n---\nb: 2\n", []string{`{"a":1}`, `{"b":2}`}},
		"on the marker":              {"--- {a: 1}\n--- {b: 2}\n", []string{`{"a":1}`, `{"b":2}`}},
		"no marker":                  {"a: |\n  ---\n  x\n----: 2\n", []string{`{"a":"---\nx\n","----":2}`}},
		"directive":                  {"%YAML 1.1\n---\na: 1\n", []string{`{"a":1}`}},
		"byte order mark":            {"\ufeffa: 1\n", []string{`{"a":1}`}},
		"a list":                     {"- a\n- <&>\n", []string{`["a","<&>"]`}},
		"alias":                      {"a: &x [1]\nb: *x\n", []string{`{"a":[1],"b":[1]}`}},
		"merge":                      {"a: &x {k: 1, l: 2}\nb: {<<: *x, l: 3}\n", []string{`{"a":{"k":1,"l":2},"b":{"l":3,"k":1}}`}},
		"merge of many":              {"- &x {k: 1}\n- &y {<<: *x, k: 2, l: 2}\n- {<<: [*x, *y, *x]}\n", []string{`[{"k":1},{"k":2,"l":2},{"k":1,"l":2}]`}},
		"ignored":                    {"!ignore shared: &x {k: 1}\na: *x\n", []string{`{"a":{"k":1}}`}},
		"keys are text":              {"no: a\n1.10: b\n010: c\n~: d\n", []string{`{"no":"a","1.10":"b","010":"c","null":"d"}`}},
		"a key twice":                {"a: 1\nb: {c: 1,\n c: 2}\n---\na: 1\n", []string{`line 3: duplicate key "c", first defined on line 2`, `{"a":1}`}},
		"a key that is none":         {"? [a]\n: 1\n", []string{"line 1: a key must be a string"}},
		"a merge of no mapping":      {"a: 1\n<<: 5\n", []string{"line 2: the merge key << requires a mapping or a list of mappings"}},
		"in itself":                  {"a: &a [*a]\n", []string{"line 1: nested deeper than 200 levels"}},
		"merged in itself":           {"a: &a {<<: *a}\n", []string{"line 1: nested deeper than 200 levels"}},
		"not UTF-8":                  {"a: 1\nb: \xff", []string{"line 2: the text is not UTF-8: save it as UTF-8"}},
		"UTF-16":                     {"\xff\xfea\x00", []string{"the text is UTF-16: save it as UTF-8"}},
		"a tab as indentation":       {"a:\n  b: 1\n\tc: 2\n", []string{"line 3: the indentation contains a tab: YAML allows only spaces"}},
		"a tab elsewhere":            {"a:\t1\t\nb: {\n\tc: 2}\n", []string{`{"a":1,"b":{"c":2}}`}},
		"a Markdown fence":           {"```yaml\na: 1\n```\n", []string{"line 1: this is a Markdown code fence: remove the line"}},
		"a no-break space":           {"a: 1\n\u00a0b: 2\n", []string{"line 2: found a no-break space: use an ordinary space"}},
		"a no-break space, behind":   {"a: 1\nb:\u00a02\nc: 3\n", []string{"line 2: found a no-break space: use an ordinary space"}},
		"curly quotes":               {"a: “b: c”\n", []string{`line 1: found curly quotes: use " or '`}},
		"curly quotes around a key":  {"“a”: 1\n", []string{`line 1: found curly quotes: use " or '`}},
		"typography":                 {"L’été: “a b”\n# \u00a0\nb: 1 # “\n\"“c”\": '“d”'\n", []string{`{"L’été":"“a b”","b":1,"“c”":"“d”"}`}},
		"curly quotes around a word": {"a: “b”\n", []string{`line 1: found curly quotes: use " or '`}},
		"a template":                 {"a: 1\nb: {{ .Values.port }}\n", []string{"line 2: this is a template: render it first (helm template)"}},
		"a template with a loop":     {"a:\n{{- range .x }}\n  - b\n{{- end }}\n", []string{"line 2: this is a template: render it first (helm template)"}},
		"a template of envsubst":     {"a: {b: ${PORT}}\n", []string{"line 1: this is a template: fill in ${PORT} first (envsubst)"}},
		"a mistake ends it":          {"a: 1\n---\na: [\n---\na: 1\n", []string{`{"a":1}`, "yaml: line 3: did not find expected node content"}},
		"an alias of nothing at all": {"a: *b\n", []string{"yaml: line 1: unknown anchor 'b' referenced"}},
	} {
		if got := read(c.in); !slices.Equal(got, c.want) {
			t.Errorf("%s: got  %q\nwant %q", name, got, c.want)
		}
	}
}

// TestAliasesCount: what aliases stand for counts as if it were written out, be it
// hidden by other keys.
func TestAliasesCount(t *testing.T) {
	for name, level := range map[string]string{"lists": "&a%d [%s]", "merges": "&a%d {<<: [%s], k: 1}"} {
		text := "- &a0 {k: 1}\n"
		for i := 1; i < 12; i++ {
			text += "- " + fmt.Sprintf(level, i, strings.Repeat(fmt.Sprintf("*a%d,", i-1), 10)) + "\n"
		}
		for _, err := range envoyfile.Documents(t.Context(), []byte(text), limit) {
			if !errors.Is(err, envoyfile.ErrTooLarge) {
				t.Errorf("%s: %v", name, err)
			}
		}
	}
}

// TestAliasesTakeLittleMemory: a large mapping within itself is refused before it has taken memory at each level.
func TestAliasesTakeLittleMemory(t *testing.T) {
	var text strings.Builder
	text.WriteString("a: &a\n x: *a\n")
	for i := range 100_000 {
		fmt.Fprintf(&text, " %d: 1\n", i)
	}
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	read(text.String())
	runtime.ReadMemStats(&after)
	if took := (after.TotalAlloc - before.TotalAlloc) >> 20; took > 200 {
		t.Errorf("it took %d MB", took)
	}
}

// TestDocumentsEndWithTheContext: nothing is read, nor written, for somebody who has gone.
func TestDocumentsEndWithTheContext(t *testing.T) {
	ctx, leave := context.WithCancel(t.Context())
	defer leave()
	documents := 0
	for _, err := range envoyfile.Documents(ctx, []byte(strings.Repeat("a: 1\n---\n", 10_000)), limit) {
		if documents++; documents == 2 && !errors.Is(err, context.Canceled) {
			t.Errorf("the second document: %v", err)
		}
		leave()
	}
	if documents != 2 {
		t.Errorf("%d documents", documents)
	}
}

// scalars are all that Envoy, or YAML, might take for something other than text.
var scalars = []string{
	"1.10", "0.5", "2020-01-01", "2020-01-01T00:00:00Z", "010", "08", "0x10", "0X1F", "0o10", "0b11", "0b2", "+5", "-010", "-0x10", "1e3", "5.0", "1.", ".5",
	"4294967296", "99999999999999999999", "0x100000000", "2147483647", "2147483648", "-2147483648", "-2147483649", "9223372036854775807", "9223372036854775808",
	"yes", "No", "ON", "y", "n", "oFf", "tRue", "TRUE", "True", `"yes"`, "'5'", "~", "null", "Null", "nULL", "", `""`, "!!str 5", `!!str "5"`, "!!int \"5\"", "!!null x",
	"!!str ~", "!!binary aGk=", "!foo 5", "|\n      text\n", ">-\n      5\n", ".inf", ".nan", "1_000", "0x_1", "1:30", "-0", "00", "0x", "=", "'it''s'", `"\u00e9\x41"`, "a b", "-", "+", "0 # none",
}

// TestAsEnvoy has the real Envoy read scalars, and random texts that look like
// numbers: what it makes of them stands in its complaint about the last line.
func TestAsEnvoy(t *testing.T) {
	envoy, err := launch.FindEnvoy()
	if err != nil {
		t.Fatal(err)
	}
	random := rand.New(rand.NewPCG(testkit.Seed(t), 0))
	var text strings.Builder
	text.WriteString("node:\n  metadata:\n")
	for i := range 2000 {
		scalar := ""
		if i < len(scalars) {
			scalar = scalars[i]
		} else {
			for range 1 + random.IntN(5) {
				scalar += string("0015789+-xXoObBeEfF._"[random.IntN(21)])
			}
		}
		if scalar == "-" || scalar == "---" {
			scalar = "'-'"
		}
		fmt.Fprintf(&text, "    k%d: %s\n", i, scalar)
	}
	text.WriteString("admin: {access_log_path: 5}\n")
	file := filepath.Join(t.TempDir(), "bootstrap.yaml")
	if err := os.WriteFile(file, []byte(text.String()), 0o600); err != nil {
		t.Fatal(err)
	}
	said, _ := exec.CommandContext(t.Context(), envoy, "--mode", "validate", "-c", file).CombinedOutput() // it fails, as it should
	_, raw, found := bytes.Cut(said, []byte("): {"))
	var want, got any
	if err := json.NewDecoder(strings.NewReader("{" + string(raw))).Decode(&want); !found || err != nil {
		t.Fatalf("%v: %.3000s", err, said)
	}
	ours := read(text.String())
	if err := json.Unmarshal([]byte(ours[0]), &got); err != nil {
		t.Fatalf("%v: %s", err, ours[0])
	}
	if reflect.DeepEqual(got, want) {
		return
	}
	values := func(of any) map[string]any {
		return of.(map[string]any)["node"].(map[string]any)["metadata"].(map[string]any)
	}
	for i, line := range strings.Split(text.String(), "\n    k")[1:] {
		key := fmt.Sprintf("k%d", i)
		if got, want := values(got)[key], values(want)[key]; got != want {
			t.Errorf("k%s: got %#v, Envoy reads %#v", line, got, want)
		}
	}
}

// FuzzDocuments: no stream does harm, what is read is JSON, and JSON reads as itself:
// only numbers that are not whole or have more than 32 bits are their text.
func FuzzDocuments(f *testing.F) {
	for _, seed := range []string{
		`{"a": [1, -5, 0.5, 1e3, true, null, "x", {"b": {}}], "c": 4294967296}`, "a: &x {k: 1}\nb: {<<: *x}\n---\n- |\n  x\n", "a: &a [*a]", "? {a: 1}\n: 2\n", `["\u0001","~"]`,
	} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, raw []byte) {
		var last []byte
		documents, failed := 0, false
		for out, err := range envoyfile.Documents(t.Context(), raw, 1<<20) {
			if err == nil && !json.Valid(out) {
				t.Fatalf("%q became %q", raw, out)
			}
			last, documents, failed = out, documents+1, failed || err != nil
		}
		var value any
		if !failed && documents == 1 && !bytes.ContainsRune(raw, '*') && json.Unmarshal(last, &value) == nil && count(value) > envoyfile.Values(raw) {
			t.Fatalf("%q has %d values, more than %d", raw, count(value), envoyfile.Values(raw))
		}
		tokens := json.NewDecoder(bytes.NewReader(raw))
		tokens.UseNumber()
		var want, got any
		// Escapes of JSON's, and line ends of YAML's, that the other does not have.
		if failed || documents != 1 || !json.Valid(raw) || bytes.ContainsAny(raw, "\\\u0085\u2028\u2029") || tokens.Decode(&want) != nil {
			return
		}
		if err := json.Unmarshal(last, &got); err != nil || !reflect.DeepEqual(got, asRead(want)) {
			t.Fatalf("%q became %q (%v)", raw, last, err)
		}
	})
}

// count returns how many values a value of JSON has.
func count(value any) int {
	n := 1
	switch v := value.(type) {
	case []any:
		for _, e := range v {
			n += count(e)
		}
	case map[string]any:
		for _, e := range v {
			n += count(e)
		}
	}
	return n
}

// asRead is what a value of JSON is when it is read as YAML.
func asRead(value any) any {
	switch v := value.(type) {
	case json.Number:
		n, err := strconv.ParseInt(v.String(), 10, 64)
		switch {
		case err != nil:
			return v.String()
		case n != int64(int32(n)):
			return strconv.FormatInt(n, 10)
		}
		return float64(n)
	case []any:
		for i, e := range v {
			v[i] = asRead(e)
		}
	case map[string]any:
		for k, e := range v {
			v[k] = asRead(e)
		}
	}
	return value
}
