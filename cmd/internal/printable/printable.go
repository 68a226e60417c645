// Package printable writes JSON and YAML in which users' text cannot control a terminal. Control
// characters become escapes, so parsers read the same values. The package has no state.
package printable

import (
	"bytes"
	"encoding/json"
	"io"
	"regexp"
	"strings"
	"unicode"
)

// bidi has the bidirectional controls, which reorder the text around them.
const bidi = `\x{61c}\x{200e}\x{200f}\x{202a}-\x{202e}\x{2066}-\x{2069}`

// unsafeInJSON matches what encoding/json leaves unescaped, although terminals act on it or YAML
// parsers reject or change it. These characters can occur only in strings.
var unsafeInJSON = regexp.MustCompile(`[\x{7f}-\x{9f}\x{2028}\x{2029}\x{feff}\x{fffe}\x{ffff}` + bidi + `]`)

func escape(text []byte) []byte {
	if !bytes.ContainsFunc(text, func(r rune) bool { return r > '~' }) {
		return text // most output, and the pattern is slow
	}
	return unsafeInJSON.ReplaceAllFunc(text, ASCIIJSON)
}

// Line replaces the control characters in a line of text with spaces.
func Line(text string) string {
	return strings.Map(func(r rune) rune {
		if unicode.In(r, unicode.Cc, unicode.Bidi_Control) {
			return ' '
		}
		return r
	}, text)
}

// escaper relies on an encoder writing each value in one call.
type escaper struct {
	to     io.Writer
	escape func([]byte) []byte
}

func (e escaper) Write(text []byte) (int, error) {
	if _, err := e.to.Write(e.escape(text)); err != nil {
		return 0, err
	}
	return len(text), nil
}

// NewEncoder is like [json.NewEncoder].
func NewEncoder(w io.Writer) *json.Encoder { return json.NewEncoder(escaper{w, escape}) }
