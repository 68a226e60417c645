// Package printable writes JSON and YAML in which users' text cannot control a terminal. Control
// characters become escapes, so parsers read the same values. The package has no state.
package printable

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"regexp"
	"strings"
	"unicode"
	"unicode/utf8"

	"sigs.k8s.io/yaml"
)

// bidi has the bidirectional controls, which reorder the text around them.
const bidi = `\x{61c}\x{200e}\x{200f}\x{202a}-\x{202e}\x{2066}-\x{2069}`

var (
	// unsafeInJSON matches what encoding/json leaves unescaped, although terminals act on it or YAML
	// parsers reject or change it. These characters can occur only in strings.
	unsafeInJSON = regexp.MustCompile(`[\x{7f}-\x{9f}\x{2028}\x{2029}\x{feff}\x{fffe}\x{ffff}` + bidi + `]`)
	bidiControl  = regexp.MustCompile(`[` + bidi + `]`)
	markedBidi   = regexp.MustCompile(`\\x7F[` + bidi + `]`)
)

// escapeLast returns the escape for the last character of a text.
func escapeLast(text []byte) []byte {
	r, _ := utf8.DecodeLastRune(text)
	return fmt.Appendf(nil, `\u%04x`, r)
}

func escape(text []byte) []byte {
	if !bytes.ContainsFunc(text, func(r rune) bool { return r > '~' }) {
		return text // most output, and the pattern is slow
	}
	return unsafeInJSON.ReplaceAllFunc(text, escapeLast)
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
type escaper struct{ to io.Writer }

func (e escaper) Write(text []byte) (int, error) {
	if _, err := e.to.Write(escape(text)); err != nil {
		return 0, err
	}
	return len(text), nil
}

// NewEncoder is like [json.NewEncoder].
func NewEncoder(w io.Writer) *json.Encoder { return json.NewEncoder(escaper{w}) }

// YAML returns a value as YAML, with the field names of its JSON form.
func YAML(v any) ([]byte, error) {
	text, err := json.Marshal(v)
	if err != nil {
		return nil, err
	}
	// The YAML encoder takes bidirectional controls for printable. A DEL before each makes it choose
	// double quotes, in which the pair can be replaced with an escape.
	text, err = yaml.JSONToYAML(escape(bidiControl.ReplaceAll(text, []byte("\x7f$0"))))
	return markedBidi.ReplaceAllFunc(text, escapeLast), err
}
