package printable

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"
	"unicode"

	"sigs.k8s.io/yaml"
)

// The YAML encoder cannot be told which characters to escape. So each escape is passed to it as text,
// with DEL in place of the backslash. DEL makes it choose double quotes, in which it writes escapedDEL.
const (
	del        = '\x7f'
	escapedDEL = `\x7F`
)

// YAML returns a value as YAML, with the field names of its JSON form.
func YAML(v any) ([]byte, error) {
	// The encoder takes bidirectional controls for printable.
	return marshalYAML(v, func(r rune) bool { return unicode.Is(unicode.Bidi_Control, r) })
}

func marshalYAML(v any, needsEscape func(rune) bool) ([]byte, error) {
	text, err := json.Marshal(v)
	if err != nil {
		return nil, err
	}
	// Decoding also resolves the surrogate pairs in raw JSON, which the YAML parser would refuse.
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	var value any
	if err := decoder.Decode(&value); err != nil {
		return nil, err
	}
	text, err = json.Marshal(markStrings(value, needsEscape))
	if err != nil {
		return nil, err
	}
	text, err = yaml.JSONToYAML(escape(text))
	return bytes.ReplaceAll(text, []byte(escapedDEL), []byte(`\`)), err
}

// markStrings applies markEscapes to the keys and strings of a decoded JSON value.
func markStrings(value any, needsEscape func(rune) bool) any {
	switch v := value.(type) {
	case string:
		return markEscapes(v, needsEscape)
	case []any:
		for i, item := range v {
			v[i] = markStrings(item, needsEscape)
		}
	case map[string]any:
		marked := make(map[string]any, len(v))
		for key, item := range v {
			marked[markEscapes(key, needsEscape)] = markStrings(item, needsEscape)
		}
		return marked
	}
	return value
}

// markEscapes replaces characters with escapes that start with DEL. That includes the characters
// that would otherwise be taken for the start of one.
func markEscapes(text string, needsEscape func(rune) bool) string {
	const lastInBMP = 0xffff
	var marked strings.Builder
	for i, r := range text {
		switch {
		case r == del || strings.HasPrefix(text[i:], escapedDEL):
			fmt.Fprintf(&marked, "%cx%02X", del, r)
		case !needsEscape(r):
			marked.WriteRune(r)
		case r > lastInBMP:
			fmt.Fprintf(&marked, "%cU%08x", del, r)
		default:
			fmt.Fprintf(&marked, "%cu%04x", del, r)
		}
	}
	return marked.String()
}
