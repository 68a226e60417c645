package printable

import (
	"encoding/json"
	"fmt"
	"io"
	"unicode"
	"unicode/utf16"
)

// NewASCIIEncoder is like [NewEncoder], but escapes every character outside ASCII.
func NewASCIIEncoder(w io.Writer) *json.Encoder { return json.NewEncoder(escaper{w, ASCIIJSON}) }

// ASCIIJSON escapes every character of a JSON text that is outside ASCII, and DEL.
func ASCIIJSON(text []byte) []byte {
	escaped := make([]byte, 0, len(text))
	for _, r := range string(text) {
		if r < del {
			escaped = append(escaped, byte(r))
			continue
		}
		for _, unit := range utf16.AppendRune(nil, r) {
			escaped = fmt.Appendf(escaped, `\u%04x`, unit)
		}
	}
	return escaped
}

// ASCIIYAML is like [YAML], but escapes every character outside ASCII.
func ASCIIYAML(v any) ([]byte, error) {
	return marshalYAML(v, func(r rune) bool { return r > unicode.MaxASCII })
}
