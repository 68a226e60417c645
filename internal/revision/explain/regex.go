package explain

import (
	"errors"
	"fmt"
	"regexp"
	"regexp/syntax"
	"strings"
	"unicode"

	matchv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/path/match/uri_template/v3"
	matcherv3 "github.com/envoyproxy/go-control-plane/envoy/type/matcher/v3"
	"google.golang.org/protobuf/types/known/anypb"

	"github.com/org/envoy-control-plane/internal/envoy/regexcost"
)

// Limits on regular expressions. Beyond them, the outcome is unknown.
const (
	// maxPatternBytes is the length of a pattern or substitution.
	maxPatternBytes = 4096
	// maxRegexWork bounds the instructions times input bytes of one explanation, which is the worst
	// case for matching. It amounts to less than a second.
	maxRegexWork = 100e6
	// maxPatternSteps bounds the memory for one pattern, in the unit of package regexcost.
	maxPatternSteps = 30_000
	// compileWork is the cost of one such step, in the unit of maxRegexWork.
	compileWork = 50
	// maxRewrittenBytes is the length of a rewritten path.
	maxRewrittenBytes = 64 << 10
)

var errRegexWork = errors.New("the regular expressions are too expensive to evaluate for this request")

// compile compiles a pattern, and charges for searching input with it. Go's syntax is RE2's.
func (e *evaluation) compile(pattern, input string) (*regexp.Regexp, error) {
	if len(pattern) > maxPatternBytes || e.regexWork > maxRegexWork {
		return nil, errRegexWork
	}
	if strings.ContainsFunc(input, func(r rune) bool { return r > unicode.MaxASCII }) {
		return nil, errors.New("explain cannot match regular expressions against non-ASCII text")
	}
	left := regexcost.Budget(maxPatternSteps)
	tree, err := left.Parse(pattern)
	e.regexWork += compileWork * (maxPatternSteps - int(left))
	if errors.Is(err, regexcost.ErrTooExpensive) {
		return nil, err
	}
	if err != nil {
		return nil, fmt.Errorf("explain cannot evaluate regex %s", quote(pattern))
	}
	program, err := syntax.Compile(tree.Simplify())
	if err != nil {
		return nil, err
	}
	steps := len(input) + 1
	if program.StartCond()&syntax.EmptyBeginText == 0 {
		steps *= steps // each of many matches may scan the rest of the input
	}
	if e.regexWork += len(program.Inst) * steps; e.regexWork > maxRegexWork {
		return nil, errRegexWork
	}
	return regexp.Compile(pattern)
}

// matchRegex reports whether a pattern matches all of value.
func (e *evaluation) matchRegex(pattern, value string) (bool, error) {
	re, err := e.compile(`^(?:`+pattern+`)$`, value)
	return err == nil && re.MatchString(value), err
}

// substitutionEscape matches the escapes in an RE2 substitution.
var substitutionEscape = regexp.MustCompile(`\\.?`)

// replaceAll works like RE2's GlobalReplace.
func (e *evaluation) replaceAll(rewrite *matcherv3.RegexMatchAndSubstitute, path string) (string, error) {
	re, err := e.compile(rewrite.GetPattern().GetRegex(), path)
	if err != nil {
		return "", err
	}
	if len(rewrite.GetSubstitution()) > maxPatternBytes {
		return "", errRegexWork
	}
	template := substitutionEscape.ReplaceAllStringFunc(strings.ReplaceAll(rewrite.GetSubstitution(), "$", "$$"), func(s string) string {
		switch {
		case s == `\\`:
			return `\`
		case len(s) != 2 || s[1] < '0' || s[1] > '9' || int(s[1]-'0') > re.NumSubexp():
			err = fmt.Errorf("substitution %s is invalid", quote(rewrite.GetSubstitution()))
		}
		return "${" + s[1:] + "}"
	})
	if err != nil {
		return "", err
	}
	return expand(re, template, path)
}

// expand is like re.ReplaceAllString, but limits the result.
func expand(re *regexp.Regexp, template, path string) (string, error) {
	var out []byte
	end := 0
	for _, match := range re.FindAllStringSubmatchIndex(path, -1) {
		out = re.ExpandString(append(out, path[end:match[0]]...), template, path, match)
		if end = match[1]; len(out) > maxRewrittenBytes {
			return "", errors.New("the rewritten path is too long")
		}
	}
	return string(out) + path[end:], nil
}

func pathTemplate(config *anypb.Any) (string, error) {
	var match matchv3.UriTemplateMatchConfig
	err := unpack(config, &match)
	return match.GetPathTemplate(), err
}

var (
	// templateToken matches the start or end of a variable, a wildcard, or a literal.
	templateToken = regexp.MustCompile(`\{\w+[=}]|\*\*?|.`)
	// templateVariable matches a variable in a rewrite template.
	templateVariable = regexp.MustCompile(`\{\w+\}`)
)

// templatePattern converts a URI template such as "/users/{id}/**" to a regular expression.
func templatePattern(config *anypb.Any) (string, error) {
	const segmentChars = `-\w.~%!$&'()+,;:@=*`
	template, err := pathTemplate(config)
	return templateToken.ReplaceAllStringFunc(template, func(token string) string {
		switch name := strings.Trim(token, "{=}"); {
		case token == "*":
			return "[" + segmentChars + "]+"
		case token == "**":
			return "[" + segmentChars + "/]*"
		case token == "}":
			return ")"
		case len(token) == 1:
			return regexp.QuoteMeta(token)
		case strings.HasSuffix(token, "="):
			return "(?P<" + name + ">"
		default:
			return "(?P<" + name + ">[" + segmentChars + "]+)"
		}
	}), err
}
