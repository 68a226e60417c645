package envoyfile

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"regexp"
	"strings"
	"unicode/utf8"
)

const jsonSpace = " \t\r\n"

// CheckJSON returns nil if text is one valid JSON value. Otherwise the error starts with the line
// and names the cause. It never quotes the text, which may contain secrets.
func CheckJSON(text []byte) error {
	if !utf8.Valid(text) {
		return notUTF8(text)
	}
	if json.Valid(text) {
		return nil
	}
	return syntaxError(text, 0)
}

// ReadJSON yields the values of a JSON stream. It ends after the first error, which has the same
// form as those of [CheckJSON].
func ReadJSON(stream []byte) iter.Seq2[Document, error] {
	return func(yield func(Document, error) bool) {
		if !utf8.Valid(stream) {
			yield(Document{Number: 1}, notUTF8(stream))
			return
		}
		values := json.NewDecoder(bytes.NewReader(stream))
		for n := 1; len(bytes.TrimLeft(stream[values.InputOffset():], jsonSpace)) > 0; n++ {
			start := int(values.InputOffset())
			var raw json.RawMessage
			if values.Decode(&raw) != nil {
				yield(Document{Number: n}, syntaxError(stream, start))
				return
			}
			if !yield(Document{JSON: raw, Number: n}, nil) {
				return
			}
		}
	}
}

// syntaxError describes the first error in the invalid JSON that begins at offset start.
func syntaxError(text []byte, start int) error {
	// The appended NUL is invalid everywhere, so even a truncated text has an offending byte.
	at := len(text)
	padded := append(bytes.Clone(text[start:]), 0)
	err := json.Unmarshal(padded, new(json.RawMessage))
	if syntax, ok := errors.AsType[*json.SyntaxError](err); ok {
		_, size := utf8.DecodeLastRune(padded[:syntax.Offset]) // the offset is just after the offending character
		at = start + int(syntax.Offset) - size
	}
	p := scanPrefix(text, start, at)
	at, cause := p.diagnose(text, at)
	column := 1 + utf8.RuneCount(text[bytes.LastIndexByte(text[:at], '\n')+1:at])
	return fmt.Errorf("line %d, column %d: %s", lineAt(text, at), column, cause)
}

func lineAt(text []byte, offset int) int { return 1 + bytes.Count(text[:offset], []byte("\n")) }

// jsonPrefix is the parser's state at the end of the valid part of a JSON text.
type jsonPrefix struct {
	open     []int // offsets of the unclosed brackets
	last     int   // offset of the last byte that is not white space, or -1
	inString bool
	inKey    bool // the innermost object has not reached the colon of its current member
}

func scanPrefix(text []byte, start, end int) jsonPrefix {
	p := jsonPrefix{last: -1}
	for i := start; i < end; i++ {
		switch c := text[i]; {
		case p.inString && c == '\\':
			i++
		case c == '"':
			p.inString = !p.inString
		case p.inString:
		case c == '{' || c == '[':
			p.open, p.inKey = append(p.open, i), c == '{'
		case c == '}' || c == ']':
			p.open, p.inKey = p.open[:len(p.open)-1], false
		case c == ',' || c == ':':
			p.inKey = c == ',' && text[p.open[len(p.open)-1]] == '{'
		case strings.IndexByte(jsonSpace, c) >= 0:
			continue
		}
		p.last = min(i, end-1)
	}
	return p
}

// jsonSlips match the start of text that is invalid anywhere outside a string.
var jsonSlips = [...]struct {
	found *regexp.Regexp
	cause string
}{
	{regexp.MustCompile(`^(//|/\*|#)`), "JSON does not allow comments: remove the comment, or use YAML"},
	{regexp.MustCompile(`^['“”„‘’‚]`), `found single or curly quotes: JSON requires "`},
	{regexp.MustCompile(`^[\x{a0}\x{2007}\x{202f}\x{3000}]`), "found a no-break space: use an ordinary space"},
	{regexp.MustCompile(`^\x{feff}`), "found a byte order mark: remove it"},
	{regexp.MustCompile("^(```|~~~)"), "this is a Markdown code fence: remove the line"},
	{regexp.MustCompile(`^(\$[{\w]|<%|\{[^"\n]*\}\})`), "this is a template: render it first"},
}

// maxJSONDepth is the nesting limit of encoding/json.
const maxJSONDepth = 10_000

// diagnose returns the cause of an error at an offset, and the offset that best shows the cause.
func (p jsonPrefix) diagnose(text []byte, at int) (int, string) {
	switch {
	case p.inString && (at == len(text) || text[at] == '\n' || text[at] == '\r'):
		return at, `the string is not closed: add the missing ", or write a line break as \n`
	case p.inString && text[at] < ' ':
		return at, `the string contains a control character: replace it with an escape sequence, such as \t for a tab`
	case p.inString:
		return at, `invalid escape sequence: write a backslash as \\`
	case at == len(text) && len(p.open) > 0:
		open := p.open[len(p.open)-1]
		return p.last, fmt.Sprintf("the input ends before the %c on line %d is closed", text[open], lineAt(text, open))
	case len(p.open) >= maxJSONDepth:
		return at, fmt.Sprintf("nested deeper than %d levels", maxJSONDepth)
	}
	for _, slip := range jsonSlips {
		if slip.found.Match(text[at:]) {
			return at, slip.cause
		}
	}
	if len(p.open) > 0 {
		return p.diagnosePunctuation(text, at)
	}
	before := bytes.TrimRight(text[:at], jsonSpace)
	if bytes.HasSuffix(before, []byte("}")) || bytes.HasSuffix(before, []byte("]")) {
		return at, "unexpected text after the end of the JSON value: check for an extra closing bracket"
	}
	return at, "expected JSON, which starts with { or [; is this YAML?"
}

// diagnosePunctuation is diagnose for an error inside an object or array.
func (p jsonPrefix) diagnosePunctuation(text []byte, at int) (int, string) {
	found, previous, open := text[at], text[p.last], p.open[len(p.open)-1]
	closes := found == '}' || found == ']'
	switch {
	case closes && previous == ',':
		return p.last, "JSON does not allow a trailing comma: remove it"
	case closes && (found == '}') != (text[open] == '{'):
		return at, fmt.Sprintf("this %c does not match the %c on line %d", found, text[open], lineAt(text, open))
	case p.inKey && previous == '"':
		return at, "expected a colon after the key"
	case p.inKey:
		return at, "expected a key in double quotes"
	case strings.IndexByte(`"}]`, previous) >= 0, strings.IndexByte(":,[", previous) < 0 && p.last < at-1:
		return at, "expected a comma or a closing bracket before this position"
	}
	return at, "expected a value: a string in double quotes, a number, true, false, null, an object or an array"
}
