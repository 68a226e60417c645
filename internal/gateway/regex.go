package gateway

import (
	"errors"
	"fmt"
	"regexp"
	"regexp/syntax"
	"strings"
	"unicode"
	"unicode/utf8"

	matcherv3 "github.com/envoyproxy/go-control-plane/envoy/type/matcher/v3"
	"google.golang.org/protobuf/types/known/wrapperspb"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/org/envoy-control-plane/internal/envoy/regexcost"
)

// maxRegexSize is the estimated RE2 program size of a regular expression in a document. A change with
// a larger one gets invalid_document.
const maxRegexSize = 1000

// Envoy rejects a whole route configuration if one RE2 program has more than envoyRegexSize instructions.
// Only a deprecated field raises that limit, and Envoy logs each use of it, so it is set only above
// smallRegexSize. Both numbers leave room for errors in the estimate.
const (
	envoyRegexSize  = 100
	smallRegexSize  = 70
	raisedRegexSize = 2 * maxRegexSize
)

// maxRegexSteps is the work, in the unit of package regexcost, that is spent on parsing or printing one
// pattern exactly. A pattern that needs more is still valid, and takes a shortcut.
const maxRegexSteps = 4096

// unicodeEscape finds the escapes that Go accepts and Envoy may not: recent versions compile
// patterns as Latin-1, and RE2 knows fewer names of Unicode classes.
var unicodeEscape = regexp.MustCompile(`(^|[^\\])(\\\\)*\\([pP]|x\{0*[1-9a-fA-F][0-9a-fA-F]{2}|[4-7][0-7]{2})`)

// regexToken matches flag groups and anchors, and the parts of a pattern in which their characters
// have no such meaning: quoted text, escapes and classes.
var regexToken = regexp.MustCompile(`(?s)\\Q.*?(?:\\E|$)|\\.|\[\^?\]?(?:\[:\^?[a-z]+:\]|\\.|[^\]])*\]?|\(\?[-imsU]+|[$^]`)

// checkRegex returns the matcher for a user's regular expression, or nil if it is invalid.
func (b *builder) checkRegex(x *rule, at Location, pattern string) *matcherv3.RegexMatcher {
	checked, err := b.regexes.checked.get(pattern, checkPattern)
	if err != nil {
		b.rejectValue(x, at, "%v", err)
	}
	if checked.onlyUTF8 {
		b.problems = append(b.problems, Problem{
			Location: at, Severity: Refusal, Reason: string(gatewayv1.RouteReasonUnsupportedValue),
			Detail: "Envoy 1.39 and later read a non-ASCII character as several bytes, and would reject all routes because of " +
				`this regular expression; write both ends of a range as bytes, as in [\xe9-\xfc], or list alternatives, as in (é|ü)`,
		})
	}
	return checked.matcher
}

func checkPattern(pattern string) (checkedRegex, error) {
	if unicodeEscape.MatchString(pattern) {
		return checkedRegex{}, errors.New(`because Envoy matches bytes, Unicode classes and escapes above \xFF are not supported`)
	}
	cheap := cheapToParse(pattern)
	switch re, err := syntax.Parse(cheap, syntax.Perl); {
	case err != nil:
		return checkedRegex{}, fmt.Errorf("%w; the syntax is that of RE2", err)
	case pattern == "":
		return checkedRegex{}, errors.New("the regular expression is empty")
	case programSize(re) > maxRegexSize:
		return checkedRegex{}, fmt.Errorf("the regular expression is too complex: it compiles to more than %d instructions; "+
			"use fewer counted repetitions, or several matches", maxRegexSize)
	default:
		return checkedRegex{sizedMatcher(pattern, re), !validAsBytes(cheap), re.MaxCap()}, nil
	}
}

// cheapToParse returns a pattern that is valid exactly if the given one is, and has about the same size.
// It differs only if ignoring case would be slow, and then has the harmless flag s instead of i.
func cheapToParse(pattern string) string {
	if regexcost.ParseSteps(pattern) <= maxRegexSteps {
		return pattern
	}
	return regexToken.ReplaceAllStringFunc(pattern, func(token string) string {
		if token[0] == '(' {
			return strings.ReplaceAll(token, "i", "s")
		}
		return token
	})
}

// validAsBytes reports whether a valid pattern is also valid for Envoy 1.39 and later. They take each
// byte for a character, so [\xe9-ü] is the reversed range from \xe9 to \xc3.
func validAsBytes(pattern string) bool {
	if utf8.RuneCountInString(pattern) == len(pattern) {
		return true
	}
	latin1 := make([]rune, len(pattern))
	for i := range len(pattern) {
		latin1[i] = rune(pattern[i])
	}
	_, err := syntax.Parse(string(latin1), syntax.Perl)
	return err == nil
}

// regexMatcher returns the matcher for a valid regular expression that the translator has built.
func regexMatcher(pattern string) *matcherv3.RegexMatcher {
	re, _ := syntax.Parse(pattern, syntax.Perl)
	return sizedMatcher(pattern, re)
}

func sizedMatcher(pattern string, parsed *syntax.Regexp) *matcherv3.RegexMatcher {
	if parsed != nil && programSize(parsed) > smallRegexSize {
		return raisedMatcher(pattern)
	}
	return &matcherv3.RegexMatcher{Regex: pattern}
}

func raisedMatcher(pattern string) *matcherv3.RegexMatcher {
	//nolint:staticcheck // see smallRegexSize
	return &matcherv3.RegexMatcher{Regex: pattern, EngineType: &matcherv3.RegexMatcher_GoogleRe2{
		GoogleRe2: &matcherv3.RegexMatcher_GoogleRE2{MaxProgramSize: wrapperspb.UInt32(raisedRegexSize)},
	}}
}

// programSize estimates from above how many instructions RE2 compiles an expression to. RE2 matches
// bytes, so a class with non-ASCII characters needs several instructions per range.
func programSize(re *syntax.Regexp) (size int) {
	const multibyteRange = 12
	for _, sub := range re.Sub {
		size += programSize(sub)
	}
	switch re.Op {
	case syntax.OpConcat:
	case syntax.OpLiteral:
		for _, r := range re.Rune {
			size += utf8.RuneLen(r)
			for other := unicode.SimpleFold(r); re.Flags&syntax.FoldCase != 0 && other != r; other = unicode.SimpleFold(other) {
				size += utf8.RuneLen(other)
			}
		}
	case syntax.OpCharClass:
		for i := 1; i < len(re.Rune); i += 2 {
			if size++; re.Rune[i] >= utf8.RuneSelf {
				size += multibyteRange
			}
		}
	case syntax.OpAnyChar, syntax.OpAnyCharNotNL:
		size = multibyteRange
	case syntax.OpRepeat:
		size = size*max(re.Min+1, re.Max) + max(re.Max-re.Min, 1)
	default:
		size += max(2, len(re.Sub))
	}
	return size
}
