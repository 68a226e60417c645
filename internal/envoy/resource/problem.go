package resource

import (
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/org/envoy-control-plane/api/wire"
)

const (
	// maxNameBytes bounds a resource's name.
	maxNameBytes = 1024
	// maxProblems bounds an answer.
	maxProblems = 100
	// maxShownBytes bounds what a path or a detail repeats of the input.
	maxShownBytes = 100
)

// problems collects mistakes and warnings.
type problems struct {
	list     []wire.FieldError
	warnings []wire.FieldError
	// dropped counts the mistakes beyond maxProblems.
	dropped int
	// ended: the first mistake has ended the work, so that all others would only be its consequences.
	ended bool
	// material: the input is a secret and must not be repeated.
	material bool
}

func (ps *problems) add(path string, code wire.Code, format string, args ...any) {
	if ps.full() {
		ps.dropped++
		return
	}
	e := wire.FieldError{Path: path, Code: code, Detail: fmt.Sprintf(format, args...)}
	if ps.material {
		e = discreet(e)
	}
	ps.list = append(ps.list, e)
}

func (ps *problems) warn(path string, code wire.Code, format string, args ...any) {
	if len(ps.warnings) >= maxProblems {
		return
	}
	e := wire.FieldError{Path: path, Code: code, Detail: fmt.Sprintf(format, args...)}
	if ps.material {
		e = discreet(e)
	}
	ps.warnings = append(ps.warnings, e)
}

// shown returns a value for a message, shortened. For a secret it returns only the kind of value.
func (ps *problems) shown(v value) string {
	if ps.material || v.kind() == '{' || v.kind() == '[' {
		return v.kindName()
	}
	raw := v.raw()
	if isPrivateKey(string(raw)) {
		return "a private key"
	}
	return cut(string(raw[:min(len(raw), maxShownBytes+1)]))
}

// all returns the mistakes, with a note if there were more.
func (ps *problems) all() []wire.FieldError {
	if ps.dropped == 0 || ps.ended {
		return ps.list
	}
	last := ps.list[len(ps.list)-1]
	last.Detail += fmt.Sprintf(" (and at least %d more errors)", ps.dropped)
	return append(slices.Clone(ps.list[:len(ps.list)-1]), last)
}

// full reports whether more mistakes are not listed.
func (ps *problems) full() bool { return ps.ended || len(ps.list) >= maxProblems }

// end replaces all mistakes by one that ends the work.
func (ps *problems) end(path string, code wire.Code, detail string) {
	ps.list = nil
	ps.add(path, code, "%s", detail)
	ps.ended = true
}

// has reports whether a mistake at a path is known.
func (ps *problems) has(path string) bool {
	for _, p := range ps.list {
		if p.Path == path {
			return true
		}
	}
	return false
}

// name checks a resource's name, or one of its aliases.
func (ps *problems) name(path, name string) {
	switch {
	case ps.has(path):
	case name == "":
		ps.add(path, wire.CodeInvalidName, "a resource needs a name")
	case len(name) > maxNameBytes:
		ps.add(path, wire.CodeInvalidName, "the name is %d bytes long; the limit is %d", len(name), maxNameBytes)
	case !utf8.ValidString(name) || strings.ContainsFunc(name, func(r rune) bool { return !unicode.IsPrint(r) }):
		ps.add(path, wire.CodeInvalidName, "%q contains non-printable characters", name)
	}
}

// cut shortens text of the input for a message.
func cut(text string) string {
	if len(text) <= maxShownBytes {
		return text
	}
	return strings.ToValidUTF8(text[:maxShownBytes], "") + "..."
}
