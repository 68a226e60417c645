package spelling

import (
	"net/url"
	"regexp"
	"regexp/syntax"
	"slices"
	"strings"
)

// Scope is the set of paths that a rule matches, as far as a literal can describe it.
type Scope struct {
	// Start is the text with which all of the paths start.
	Start string
	// Rest is what may follow it.
	Rest Rest
	// IgnoreCase means that the start stands for its letters in any case.
	IgnoreCase bool
}

// Rest is what may follow the start of a [Scope].
type Rest int

// Unless its rest is Unknown, every reading of a path in a scope is in that scope too, except for the
// paths with a hidden parent segment.
const (
	// Unknown means that a regular expression accepts only some texts.
	Unknown Rest = iota
	// Nothing is the rest of an exact path.
	Nothing
	// Subpaths is the rest of a prefix of segments: nothing, or a slash and any text.
	Subpaths
	// Anything is the rest of a prefix of characters.
	Anything
)

// InAnyCase returns the scope that also has the other capitalizations of the start.
func (s Scope) InAnyCase() Scope {
	return Scope{Start: strings.ToLower(s.Start), Rest: s.Rest, IgnoreCase: true}
}

// Overlaps reports whether a path may be in both scopes, if case is ignored.
func (s Scope) Overlaps(other Scope) bool {
	n := min(len(s.Start), len(other.Start))
	return strings.EqualFold(s.Start[:n], other.Start[:n])
}

// endOfPlainText finds the first part of a literal that has several readings, or that no path has.
var endOfPlainText = regexp.MustCompile(`^[^/]|//|/\.\.?(/|$)|` + escapedSlash + `|[^-\w~./%!$&'()*+,:=@]`)

// ScopeOf returns the scope of a regular expression that must match a whole path. It always
// ignores case, and its start is in lower case.
func ScopeOf(re *syntax.Regexp) Scope {
	parts := flatten(re)
	for len(parts) > 0 && parts[0].Op == syntax.OpBeginText {
		parts = parts[1:]
	}
	var start strings.Builder
	for len(parts) > 0 {
		text, isLiteral := literal(parts[0])
		if !isLiteral {
			break
		}
		start.WriteString(text)
		parts = parts[1:]
	}
	scope := Scope{Start: strings.ToLower(start.String()), Rest: restOf(parts), IgnoreCase: true}
	if at := endOfPlainText.FindStringIndex(scope.Start); at != nil {
		scope.Start = scope.Start[:at[0]]
		scope.Rest = Unknown
	}
	return scope
}

// flatten returns the parts of an expression that follow each other, without their groups.
func flatten(re *syntax.Regexp) (parts []*syntax.Regexp) {
	switch re.Op {
	case syntax.OpEmptyMatch:
		return nil
	case syntax.OpConcat, syntax.OpCapture:
		for _, sub := range re.Sub {
			parts = append(parts, flatten(sub)...)
		}
		return parts
	}
	return []*syntax.Regexp{re}
}

// literal returns the text of a literal, or the character of a choice between that and its escape,
// which the paths of Ingresses have.
func literal(re *syntax.Regexp) (text string, ok bool) {
	if re.Op == syntax.OpLiteral {
		return string(re.Rune), true
	}
	if re.Op != syntax.OpAlternate || len(re.Sub) != 2 {
		return "", false
	}
	plain, escaped := re.Sub[0], re.Sub[1]
	if plain.Op != syntax.OpLiteral || escaped.Op != syntax.OpLiteral {
		return "", false
	}
	text, err := url.PathUnescape(string(escaped.Rune))
	return text, err == nil && text == string(plain.Rune) && strings.Contains(reserved, text)
}

// restOf recognizes the usual ends of a pattern, such as ".*", "/?(.*)", "(/.*)?" and "(/|$)(.*)".
func restOf(parts []*syntax.Regexp) Rest {
	if isEnd(parts) {
		return Nothing
	}
	before, last := parts[:len(parts)-1], parts[len(parts)-1]
	switch {
	case last.Op == syntax.OpEndText:
		return restOf(before)
	case isDotStar(last) && !slices.ContainsFunc(before, isRequired):
		return Anything
	case isDotStar(last) && len(before) == 1 && isSlashOrEnd(before[0]):
		return Subpaths
	case len(before) == 0 && last.Op == syntax.OpQuest:
		if optional := flatten(last.Sub[0]); len(optional) == 2 && isSlash(optional[0]) && isDotStar(optional[1]) {
			return Subpaths
		}
	}
	return Unknown
}

// isEnd reports whether some parts match only at the end of a path. The paths of Ingresses allow an
// escaped line feed there.
func isEnd(parts []*syntax.Regexp) bool {
	if len(parts) > 1 && parts[0].Op == syntax.OpQuest {
		if text, _ := literal(parts[0].Sub[0]); strings.EqualFold(text, "%0a") {
			parts = parts[1:]
		}
	}
	return len(parts) == 0 || parts[0].Op == syntax.OpEndText
}

func isSlashOrEnd(re *syntax.Regexp) bool {
	if re.Op != syntax.OpAlternate || len(re.Sub) != 2 {
		return false
	}
	isAnchor := func(sub *syntax.Regexp) bool { return sub.Op != syntax.OpEmptyMatch && isEnd(flatten(sub)) }
	return slices.ContainsFunc(re.Sub, isSlash) && slices.ContainsFunc(re.Sub, isAnchor)
}

func isSlash(re *syntax.Regexp) bool {
	return re.Op == syntax.OpLiteral && string(re.Rune) == "/"
}

func isRequired(re *syntax.Regexp) bool {
	return re.Op != syntax.OpQuest && re.Op != syntax.OpStar
}

func isDotStar(re *syntax.Regexp) bool {
	return re.Op == syntax.OpStar && isAnyCharacter(re.Sub[0])
}

func isAnyCharacter(re *syntax.Regexp) bool {
	return re.Op == syntax.OpAnyChar || re.Op == syntax.OpAnyCharNotNL
}
