package spelling

import (
	"cmp"
	"fmt"
	"net/url"
	"regexp"
	"strings"
)

// Parts of the expressions. A normalized path has only printable ASCII characters, and classes of those
// compile to much smaller programs than "." does.
const (
	anyText       = `[!-~]*`
	anyParameters = `(?:;[!-.0-~]*)?`
	escapedSlash  = `%2[Ff]|%5[Cc]`
	anySlash      = `(?:/|` + escapedSlash + `)`
	// emptySegments are the segments that a backend may drop, each with the slash that follows it.
	emptySegments = `(?:\.?` + anyParameters + anySlash + `)*`
	// anySeparator is everything that a backend may reduce to the slash between two segments.
	anySeparator = anyParameters + anySlash + emptySegments
	// anyRoot is the same for the first slash, which may follow what looks like a host.
	anyRoot = `/(?:` + anySlash + `+[!-.0-~]+` + anySlash + `)?` + emptySegments
	// segmentEnd is the rest of a path after a complete segment.
	segmentEnd = `(?:(?:[/;]|` + escapedSlash + `)` + anyText + `)?`
)

// AnySubpath is the end of the result of [WithParameters] for a prefix of segments.
const AnySubpath = `(?:/` + anyText + `)?`

// reserved are the characters that Envoy passes on as it gets them, either escaped or not.
const reserved = "!$&'()*+,:;=@[]"

// respellable finds the parts of a path that have other spellings, and the dots, which need quoting.
var respellable = regexp.MustCompile(`%[0-9A-Fa-f]{2}|[./` + regexp.QuoteMeta(reserved) + `]`)

// respell returns the expression for a path without its first slash, in which each character may be
// escaped or not, and each slash is replaced with an expression.
func respell(path, slash string) string {
	return respellable.ReplaceAllStringFunc(strings.TrimPrefix(path, "/"), func(part string) string {
		char, _ := url.PathUnescape(part) // the pattern matches only valid escapes
		escaped := fmt.Sprintf("(?i:%%%02X)", char)
		switch {
		case part == "/":
			return slash
		case part == ".":
			return `\.`
		case strings.Contains(reserved, char):
			return "(?:" + regexp.QuoteMeta(char) + "|" + escaped + ")"
		}
		return escaped
	})
}

// respellStart is like respell, and ignores case if the scope does.
func (s Scope) respellStart(slash string) string {
	if s.IgnoreCase { // the flag would add Unicode letters to the classes of the separators
		return "(?i:" + respell(s.Start, ")"+slash+"(?i:") + ")"
	}
	return respell(s.Start, slash)
}

// WithParameters matches the paths of an exact path or a prefix of segments with any parameters and
// escapes, but only with plain slashes. Those paths have the same segments for every backend.
func (s Scope) WithParameters() string {
	pattern := "/" + s.respellStart(anyParameters+"/") + anyParameters
	if s.Rest == Subpaths {
		return pattern + AnySubpath
	}
	return pattern
}

// WithSessionID is like [Scope.WithParameters], but the only parameter that it allows in the start is a
// servlet container's session ID at the end of the path. sessionID matches the paths with that parameter,
// and its group is the rest of the path.
func (s Scope) WithSessionID() (paths, sessionID string) {
	const parameter = `;jsessionid=[!-.0-~]*`
	start := "/" + respell(s.Start, "/")
	rest := parameter
	if s.Rest == Subpaths {
		rest += "|/" + anyText
	}
	return start + "(?:" + rest + ")?", "^(" + start + ")" + parameter + "$"
}

// Spellings matches every path that a backend may read as one in the scope, unless the path has a
// hidden parent segment. It also matches the paths of the scope itself.
func (s Scope) Spellings() string {
	pattern := anyRoot + s.respellStart(anySeparator)
	switch {
	case s.Rest == Subpaths:
		return pattern + segmentEnd
	case s.Rest != Nothing:
		return pattern + anyText
	case strings.HasSuffix(s.Start, "/"):
		return pattern + `\.?` + anyParameters
	}
	return pattern + `(?:` + anySeparator + `\.)?` + anyParameters
}

// SpellingsSize estimates from above how many instructions RE2 compiles [Scope.Spellings] to. The costs
// were measured with Envoy, and are far below an estimate from the syntax.
func (s Scope) SpellingsSize() int {
	const ends, separator, choice = 32, 25, 9
	size := ends
	if s.Rest == Nothing {
		size += separator
	}
	for _, char := range cmp.Or(s.Start, "/") {
		switch {
		case char == '/':
			size += separator
		case strings.ContainsRune(reserved+"%", char), s.IgnoreCase && (char == 'k' || char == 's'): // Unicode has more cases of these
			size += choice
		default:
			size++
		}
	}
	return size
}

// RepeatedSlash matches the paths of the scope in which two slashes follow its start. A rewrite that
// drops the start would move them to the front, where a URL parser takes the next segment for a host.
func (s Scope) RepeatedSlash() string {
	pattern := ""
	if start := strings.TrimSuffix(s.Start, "/"); start != "" {
		pattern = "(?i:/" + respell(start, "/") + ")"
	}
	if s.Rest == Unknown { // the rewrite may drop more
		pattern += anyText
	}
	return pattern + anySlash + anySlash + anyText
}

// Allowed says which spellings the owner of a listener wants forwarded, whatever a backend makes of them.
type Allowed struct {
	RepeatedSlashes, EscapedSlashes bool
}

// HiddenParent matches the paths with a segment that Envoy keeps, but that is ".." to a backend.
func (a Allowed) HiddenParent() string {
	if a.EscapedSlashes {
		return `.*/\.\.;.*`
	}
	return anyText + anySlash + `\.\.` + segmentEnd
}

// DisguisedParent is like [Allowed.HiddenParent] for a server that decodes escapes repeatedly, or that
// ends a path at an escaped question mark, number sign or null byte.
const DisguisedParent = `(?i).*(?:/|%(?:25)*(?:2f|5c))(?:\.|%(?:25)*2e){2}(?:(?:[/;]|%(?:25)*(?:2f|5c|3b|3f|23|00)).*)?`

// Ambiguous matches a path and its query, if backends may disagree on the segments of the path.
// Parameters count only if they hide a dot segment or an empty segment, unless allParameters is set.
func (a Allowed) Ambiguous(allParameters bool) string {
	parts := `/\.\.?;|/;[^/?]*/`
	if allParameters {
		parts = ";"
	}
	if !a.RepeatedSlashes {
		parts += "|//"
	}
	if !a.EscapedSlashes {
		parts += "|" + escapedSlash
	}
	return `[!->@-~]*(?:` + parts + `).*`
}
