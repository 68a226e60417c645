package lint

import (
	"regexp"
	"regexp/syntax"
	"slices"
	"strings"
	"sync"
	"unicode"

	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	templatev3 "github.com/envoyproxy/go-control-plane/envoy/extensions/path/match/uri_template/v3"
	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/internal/envoy/regexcost"
)

// routeMatch is a RouteMatch in a form in which two can be compared. The comparison is
// conservative: it may miss that one match covers another, but it never claims so wrongly.
type routeMatch struct {
	index int // of the route in its table
	// literal is the start of every matching path, and extent says what may follow it.
	literal    string
	extent     extent
	ignoreCase bool
	// pattern identifies a regular expression or URI template that restricts the path further.
	pattern string
	// regex compiles the pattern. It is nil, or returns nil, if the pattern cannot be evaluated.
	regex func() *regexp.Regexp
	// conditions are the sorted fingerprints of all other criteria: headers, cookies and so on.
	conditions []string
}

type extent int

const (
	anySuffix    extent = iota // prefix
	moreSegments               // path_separated_prefix
	noSuffix                   // path
)

// connectLiteral stands for the missing path of a CONNECT request, which no path matcher covers.
const connectLiteral = "\x00connect"

// maxRegexBytes is the length of the longest regular expression that is analysed.
const maxRegexBytes = 500

// An expression is analysed only if its cost is in proportion to its length.
const baseRegexSteps, regexStepsPerByte = 200, 4

func newRouteMatch(index int, from *routev3.RouteMatch) *routeMatch {
	sensitive := from.GetCaseSensitive()
	m := &routeMatch{index: index, ignoreCase: sensitive != nil && !sensitive.GetValue(), conditions: conditions(from)}
	switch path := from.GetPathSpecifier().(type) {
	case *routev3.RouteMatch_Prefix:
		m.literal = path.Prefix
	case *routev3.RouteMatch_Path:
		m.literal, m.extent = path.Path, noSuffix
	case *routev3.RouteMatch_PathSeparatedPrefix:
		m.literal, m.extent = path.PathSeparatedPrefix, moreSegments
	case *routev3.RouteMatch_ConnectMatcher_:
		m.literal, m.extent, m.ignoreCase = connectLiteral, noSuffix, false
	case *routev3.RouteMatch_SafeRegex:
		m.setRegex(path.SafeRegex.GetRegex())
	default:
		m.pattern = "policy " + fingerprint(from.GetPathMatchPolicy())
		var template templatev3.UriTemplateMatchConfig
		if from.GetPathMatchPolicy().GetTypedConfig().UnmarshalTo(&template) == nil {
			text := template.GetPathTemplate()
			m.literal, m.pattern = text[:strings.IndexAny(text+"*", "{*;")], "template "+text
		}
	}
	if m.literal == "" && m.extent == anySuffix {
		m.literal = "/" // Envoy rejects all other paths before routing
	}
	return m
}

// setRegex sets the path to a regular expression. "literal" and "literal.*" need no pattern.
func (m *routeMatch) setRegex(expr string) {
	m.pattern, m.ignoreCase = "regex "+expr, false // case_sensitive does not apply
	if len(expr) > maxRegexBytes {
		return
	}
	budget := regexcost.Budget(regexStepsPerByte*len(expr) + baseRegexSteps)
	tree, err := budget.Parse(expr)
	if err != nil {
		return
	}
	parts := concatenated(tree)
	if parts[0].Op == syntax.OpBeginText {
		parts = parts[1:]
	}
	if n := len(parts) - 1; n >= 0 && parts[n].Op == syntax.OpEndText {
		parts = parts[:n]
	}
	for len(parts) > 0 && isLiteral(parts[0]) {
		m.literal, parts = m.literal+string(parts[0].Rune), parts[1:]
	}
	switch {
	case len(parts) == 0:
		m.pattern, m.extent = "", noSuffix
	case len(parts) == 1 && parts[0].Op == syntax.OpStar && parts[0].Sub[0].Op == syntax.OpAnyCharNotNL:
		m.pattern = ""
	default:
		m.regex = sync.OnceValue(func() *regexp.Regexp {
			compiled, _ := regexp.Compile(`^(?:` + expr + `)$`) // Envoy matches the whole path
			return compiled
		})
	}
}

// concatenated returns the sequence of expressions that make up a regular expression.
func concatenated(tree *syntax.Regexp) (parts []*syntax.Regexp) {
	if tree.Op != syntax.OpConcat && tree.Op != syntax.OpCapture {
		return []*syntax.Regexp{tree}
	}
	for _, sub := range tree.Sub {
		parts = append(parts, concatenated(sub)...)
	}
	return parts
}

func isLiteral(part *syntax.Regexp) bool {
	return part.Op == syntax.OpLiteral && part.Flags&syntax.FoldCase == 0 && isASCII(string(part.Rune))
}

func isASCII(s string) bool {
	return !strings.ContainsFunc(s, func(r rune) bool { return r > unicode.MaxASCII })
}

// conditions returns a fingerprint for each criterion besides the path. It uses reflection so that
// criteria which Envoy adds in the future count too.
func conditions(from *routev3.RouteMatch) (out []string) {
	for field, value := range from.ProtoReflect().Range {
		name := string(field.Name()) + " "
		switch oneof := field.ContainingOneof(); {
		case oneof != nil && oneof.Name() == "path_specifier", field.Name() == "case_sensitive":
		case field.Message() == nil || field.IsMap():
			out = append(out, name+fingerprint(from))
		case field.IsList():
			for i := range value.List().Len() {
				out = append(out, name+fingerprint(lowerHeaderName(value.List().Get(i).Message().Interface())))
			}
		default:
			out = append(out, name+fingerprint(value.Message().Interface()))
		}
	}
	slices.Sort(out)
	return slices.Compact(out)
}

func lowerHeaderName(m proto.Message) proto.Message {
	header, ok := m.(*routev3.HeaderMatcher)
	if !ok {
		return m
	}
	header = proto.CloneOf(header)
	header.Name = lowerASCII(header.GetName())
	return header
}

// lowerASCII folds case as Envoy does, which leaves other characters unchanged.
func lowerASCII(s string) string {
	return strings.Map(func(r rune) rune {
		if r > unicode.MaxASCII {
			return r
		}
		return unicode.ToLower(r)
	}, s)
}

// covers reports whether m matches every request that other matches.
func (m *routeMatch) covers(other *routeMatch) bool {
	for _, condition := range m.conditions {
		if _, found := slices.BinarySearch(other.conditions, condition); !found {
			return false
		}
	}
	if !m.coversLiteral(other) {
		return false
	}
	if m.pattern == "" || m.pattern == other.pattern && (m.ignoreCase || !other.ignoreCase) {
		return true
	}
	onePath := other.extent == noSuffix && !other.ignoreCase && isASCII(other.literal)
	return onePath && m.regex != nil && m.regex() != nil && m.regex().MatchString(other.literal)
}

// coversLiteral is like covers, but considers only the literals and their extents.
func (m *routeMatch) coversLiteral(other *routeMatch) bool {
	own, theirs := m.literal, other.literal
	if m.ignoreCase {
		own, theirs = lowerASCII(own), lowerASCII(theirs)
	} else if other.ignoreCase && strings.ContainsFunc(own, unicode.IsLetter) {
		return false
	}
	rest, ok := strings.CutPrefix(theirs, own)
	switch {
	case !ok:
		return false
	case m.extent == noSuffix:
		return rest == "" && other.extent == noSuffix
	case m.extent == moreSegments:
		return strings.HasPrefix(rest, "/") || rest == "" && other.extent != anySuffix
	}
	return true
}
