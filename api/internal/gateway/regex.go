package gateway

import (
	"regexp"
	"regexp/syntax"
	"unicode"
	"unicode/utf8"

	matcherv3 "github.com/envoyproxy/go-control-plane/envoy/type/matcher/v3"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

// maxRegexSize is the estimated RE2 program size of a regular expression in a document. A change with
// a larger one gets invalid_document.
const maxRegexSize = 1000

// Envoy rejects a whole route configuration if one RE2 program has more than 100 instructions. Only a
// deprecated field raises that limit, and Envoy logs each use of it, so it is set only above
// smallRegexSize. Both numbers leave room for errors in the estimate.
const (
	smallRegexSize  = 70
	raisedRegexSize = 2 * maxRegexSize
)

// unicodeEscape finds the escapes that Go accepts and Envoy may not: recent versions compile
// patterns as Latin-1, and RE2 knows fewer names of Unicode classes.
var unicodeEscape = regexp.MustCompile(`(^|[^\\])(\\\\)*\\([pP]|x\{0*[1-9a-fA-F][0-9a-fA-F]{2}|[4-7][0-7]{2})`)

// checkRegex returns the matcher for a user's regular expression, or nil if it is invalid.
func (b *builder) checkRegex(x *rule, at Location, pattern string) *matcherv3.RegexMatcher {
	re, err := syntax.Parse(pattern, syntax.Perl)
	switch {
	case err != nil:
		b.rejectValue(x, at, "%v; the syntax is that of RE2", err)
	case pattern == "":
		b.rejectValue(x, at, "the regular expression is empty")
	case unicodeEscape.MatchString(pattern):
		b.rejectValue(x, at, `Envoy matches bytes, so Unicode classes and escapes above \xFF are not supported`)
	case programSize(re) > maxRegexSize:
		b.rejectValue(x, at, "the regular expression is too complex: it compiles to more than %d instructions; "+
			"use fewer counted repetitions, or several matches", maxRegexSize)
	default:
		return regexMatcher(pattern)
	}
	return nil
}

// regexMatcher returns the matcher for a valid regular expression.
func regexMatcher(pattern string) *matcherv3.RegexMatcher {
	m := &matcherv3.RegexMatcher{Regex: pattern}
	if re, err := syntax.Parse(pattern, syntax.Perl); err == nil && programSize(re) > smallRegexSize {
		//nolint:staticcheck // see smallRegexSize
		m.EngineType = &matcherv3.RegexMatcher_GoogleRe2{GoogleRe2: &matcherv3.RegexMatcher_GoogleRE2{
			MaxProgramSize: wrapperspb.UInt32(raisedRegexSize),
		}}
	}
	return m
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
