package gateway

import (
	"regexp/syntax"
	"strings"
	"unicode"

	"github.com/org/envoy-control-plane/internal/envoy/regexcost"
)

// withoutAnchors returns a pattern in which the anchors for the start and end of the text match
// everywhere. The result is in Go's canonical form, unless that would be slow to compute.
func withoutAnchors(pattern string) (string, error) {
	slow := regexcost.ParseSteps(pattern) > maxRegexSteps
	if slow && unicodeEscape.MatchString(pattern) {
		return pattern, nil // checkRegex rejects it without parsing it
	}
	re, err := syntax.Parse(cheapToParse(pattern), syntax.Perl)
	if err != nil {
		return "", err
	}
	if !slow && prepareToPrint(re) <= maxRegexSteps {
		return strings.ReplaceAll(re.String(), `[\x-1`, "[^"), nil
	}
	return regexToken.ReplaceAllStringFunc(pattern, func(token string) string {
		switch token {
		case "^", "$", `\A`, `\z`:
			return "(?:)"
		}
		return token
	}), nil
}

// prepareToPrint removes the anchors from an expression, and returns the steps that printing it takes.
//
// String visits each character of a class, which takes milliseconds for one as common as [^/]. So a
// negated class is replaced with its complement, and marked with a first character that prints as \x-1.
func prepareToPrint(re *syntax.Regexp) (steps int) {
	for _, sub := range re.Sub {
		steps += prepareToPrint(sub)
	}
	switch re.Op {
	case syntax.OpBeginText, syntax.OpEndText:
		re.Op = syntax.OpEmptyMatch
	case syntax.OpCharClass:
		if class := re.Rune; len(class) > 2 && class[0] == 0 && class[len(class)-1] == unicode.MaxRune {
			re.Rune = []rune{-1, -1}
			for i := 1; i < len(class)-1; i += 2 {
				re.Rune = append(re.Rune, class[i]+1, class[i+1]-1)
			}
		}
		for i := 0; i < len(re.Rune); i += 2 {
			steps += max(0, int(re.Rune[i+1]-max(re.Rune[i], unicode.MaxASCII)))
		}
	}
	return steps
}
