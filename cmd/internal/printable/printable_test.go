package printable

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"strings"
	"testing"
	"unicode"
	"unicode/utf8"

	"sigs.k8s.io/yaml"
)

// FuzzRoundTrip checks that any text is printed without controls, and is read back unchanged.
func FuzzRoundTrip(f *testing.F) {
	for _, seed := range []string{
		"a\x7fb", "\u009b2J", "a\u0085b", "a\u202eb\nc", "\x7f\u2066", `\x7F` + "\u200f", "\ufffe\uffff\ufeff\u2028", "\x1b[0m é 😀",
		strings.Repeat("word \u202e ", 30), strings.Repeat("Zürich  東京 ", 30), "ü\n\u00a0\n", `\x7Fu0041`, "\\\x7fx7F",
	} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if !utf8.ValidString(text) {
			return
		}
		value := map[string]string{"text": "a" + text, "key " + fmt.Sprintf("%.20s", text): ""}
		isControl := func(r rune) bool { return r != '\n' && (unicode.IsControl(r) || unicode.Is(unicode.Bidi_Control, r)) }
		if out := roundTrip(t, value, NewEncoder, YAML); strings.ContainsFunc(out, isControl) {
			t.Errorf("%q gives the controls in %q", text, out)
		}
		isForeign := func(r rune) bool { return r > unicode.MaxASCII || isControl(r) }
		if out := roundTrip(t, value, NewASCIIEncoder, ASCIIYAML); strings.ContainsFunc(out, isForeign) {
			t.Errorf("%q gives more than printable ASCII: %q", text, out)
		}
	})
}

// roundTrip returns a value as JSON and YAML, and checks that both are read back unchanged.
func roundTrip(t *testing.T, value map[string]string, newEncoder func(io.Writer) *json.Encoder, toYAML func(any) ([]byte, error)) string {
	t.Helper()
	var asJSON bytes.Buffer
	asYAML, err := toYAML(value)
	var fromJSON, fromYAML map[string]string
	err = errors.Join(err, newEncoder(&asJSON).Encode(value), json.Unmarshal(asJSON.Bytes(), &fromJSON), yaml.Unmarshal(asYAML, &fromYAML))
	out := asJSON.String() + string(asYAML)
	if err != nil || !maps.Equal(fromJSON, value) || !maps.Equal(fromYAML, value) {
		t.Errorf("%q gives %q: %v", value, out, err)
	}
	return out
}

func TestYAMLOfRawJSON(t *testing.T) {
	t.Parallel()
	raw := json.RawMessage(`{"big": 18446744073709551615, "list": ["Z\u00fcrich", "\ud83d\ude00", "\u202e"]}`)
	const start = "big: 18446744073709551615\nlist:\n"
	if got, err := YAML(raw); err != nil || string(got) != start+"- Zürich\n- \"\\U0001F600\"\n- \"\\u202e\"\n" {
		t.Errorf("got %s, %v", got, err)
	}
	if got, err := ASCIIYAML(raw); err != nil || string(got) != start+"- \"Z\\u00fcrich\"\n- \"\\U0001f600\"\n- \"\\u202e\"\n" {
		t.Errorf("as ASCII: got %s, %v", got, err)
	}
}
