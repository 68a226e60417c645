package manifest

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/envoy/envoyfile"
)

// Origin is the position of a document in the input.
type Origin struct {
	file  string
	label string // such as "listeners.yaml (document 1, item 2)"
	// line returns the line of a path in the document. It is nil if there is no file. Its first call
	// parses the file again, so valid input does not pay for line numbers.
	line func(path string) int
}

// Generated returns the origin of a document that is not from a file, such as "secret edge-tls".
func Generated(label string) Origin { return Origin{label: label} }

func documentOrigin(file string, number int, index func() *envoyfile.LineIndex) Origin {
	return Origin{
		file: file, label: fmt.Sprintf("%s (document %d)", file, number),
		line: func(path string) int { return index().Line(number, path) },
	}
}

// String names the document as a whole.
func (o Origin) String() string { return o.label }

// File returns the name of the file.
func (o Origin) File() string { return o.file }

// Item returns the origin of item i of the list in a field. field is "" if the document is a list.
func (o Origin) Item(field string, i int) Origin {
	item := o.below(fmt.Sprintf("%s[%d]", field, i))
	item.label = fmt.Sprintf("%s, item %d)", strings.TrimSuffix(o.label, ")"), i+1)
	return item
}

// below returns an origin whose paths are relative to the value at prefix.
func (o Origin) below(prefix string) Origin {
	return o.mapPaths(func(path string) string { return joinPath(prefix, path) })
}

// mapPaths returns an origin for a document whose structure differs from that in the file.
func (o Origin) mapPaths(inFile func(path string) string) Origin {
	if line := o.line; line != nil {
		o.line = func(path string) int { return line(inFile(path)) }
	}
	return o
}

func joinPath(parent, child string) string {
	if child == "" || child[0] == '[' {
		return parent + child
	}
	return parent + "." + child
}

// Locator translates a path in an API request to the Path and Line of a [wire.FieldError].
type Locator func(path string) (location string, line int)

// Locate is the [Locator] for a request whose body is the document.
func (o Origin) Locate(path string) (location string, line int) {
	if location = o.label; path != "" {
		location += ": " + path
	}
	if o.line != nil {
		line = o.line(path)
	}
	return location, line
}

// Position returns the file and first line of the document, such as "listeners.yaml:12".
func (o Origin) Position() string { return Position(o.Locate("")) }

// Errorf returns an error that starts with the position of the document.
func (o Origin) Errorf(format string, args ...any) error {
	return fmt.Errorf("%s: %w", o.Position(), fmt.Errorf(format, args...))
}

// finding returns a warning or notice about a path in the document.
func (o Origin) finding(path, format string, args ...any) wire.FieldError {
	location, line := o.Locate(path)
	return wire.FieldError{Path: location, Line: line, Detail: fmt.Sprintf(format, args...)}
}

// syntaxPosition matches the position at the start of an error of package envoyfile.
var syntaxPosition = regexp.MustCompile(`^(?:yaml: )?line (\d+)(?:, column (\d+))?: `)

// syntaxError returns an error of the form "file:line:column: cause". The column may be absent.
func (o Origin) syntaxError(message string) error {
	found := syntaxPosition.FindStringSubmatch(message)
	if found == nil {
		return fmt.Errorf("%s: %s", o.label, message)
	}
	return fmt.Errorf("%s:%s: %s", o.file, strings.TrimSuffix(found[1]+":"+found[2], ":"), message[len(found[0]):])
}

// documentNumber matches the part of a location that a line number makes redundant.
var documentNumber = regexp.MustCompile(` \(document \d+(, item \d+)*\)`)

// Position formats the result of a [Locator] as "file:line: path", which editors and CI systems can
// link to. Only text uses this form: in JSON output, the line is a separate field.
func Position(location string, line int) string {
	at := documentNumber.FindStringIndex(location)
	if at == nil || line == 0 {
		return location
	}
	return location[:at[0]] + ":" + strconv.Itoa(line) + location[at[1]:]
}

// Describe formats an error, warning or notice with its position.
func Describe(e wire.FieldError) string {
	if e.Path == "" {
		return e.Detail
	}
	return Position(e.Path, e.Line) + ": " + e.Detail
}

// firstDefinition matches the path in the API's error for a duplicate resource.
var firstDefinition = regexp.MustCompile(`first at (upsert\[\d+\])$`)

// Relocate returns a copy of errs that refers to the files instead of the request.
func Relocate(errs []wire.FieldError, locate Locator) []wire.FieldError {
	out := make([]wire.FieldError, len(errs))
	for i, e := range errs {
		e.Path, e.Line = locate(e.Path)
		if found := firstDefinition.FindStringSubmatch(e.Detail); found != nil {
			e.Detail = strings.TrimSuffix(e.Detail, found[1]) + Position(locate(found[1]))
		}
		if id, detail, ok := strings.Cut(e.Detail, ": "); ok && strings.Count(id, "/") == 2 && strings.HasPrefix(e.Path, id+": ") {
			e.Detail = detail // a document that is not from a file is already located by its ID
		}
		out[i] = e
	}
	return out
}

// CutItem splits a path in a list with n items, such as "upsert[3].name", into the item's index and
// the path within it.
func CutItem(path, list string, n int) (i int, within string, ok bool) {
	rest, ok := strings.CutPrefix(path, list+"[")
	number, within, closed := strings.Cut(rest, "]")
	i, err := strconv.Atoi(number)
	return i, strings.TrimPrefix(within, "."), ok && closed && err == nil && i >= 0 && i < n
}
