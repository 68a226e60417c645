package envoyfile

import (
	"errors"
	"regexp/syntax"
	"strings"
)

// largeProgram is the estimated RE2 program size above which a translated regular expression gets
// its own limit. It leaves a margin below Envoy's default limit of 100.
const largeProgram = 80

// checkRegex reports a regular expression that RE2 rejects. The v2 API used std::regex, which also
// has lookahead and backreferences. Go has the syntax of RE2, except for \C (any byte).
func (t *translator) checkRegex(message string, o object) {
	if message != "envoy.type.matcher.v3.RegexMatcher" {
		return
	}
	regex := o.text("regex")
	if _, err := parseRegex(regex); err != nil {
		reason := err.Error()
		if e, ok := errors.AsType[*syntax.Error](err); ok {
			reason = e.Code.String() + " `" + e.Expr + "`"
		}
		t.problem("RE2 rejects the regular expression `%s` (%s): rewrite it in RE2 syntax, "+
			"which has no lookahead, lookbehind or backreferences", regex, reason)
	}
}

func parseRegex(regex string) (*syntax.Regexp, error) {
	return syntax.Parse(strings.ReplaceAll(regex, `\C`, `\d`), syntax.Perl)
}

// regexMatcher returns the RegexMatcher for a v2 regular expression. These had no size limit, so a
// large one gets a limit that it fits.
func regexMatcher(v any) keys {
	matcher := keys{"regex": v}
	regex, _ := v.(string)
	if size := programSize(regex); size > largeProgram {
		matcher["google_re2"] = keys{"max_program_size": 2 * size}
	}
	return matcher
}

// programSize estimates the size of RE2's program for a regular expression, or returns 0 if the
// expression is invalid. RE2 needs one instruction for each range of a character class.
func programSize(regex string) int {
	parsed, err := parseRegex(regex)
	if err != nil {
		return 0
	}
	program, err := syntax.Compile(parsed.Simplify())
	if err != nil {
		return 0
	}
	size := 0
	for _, instruction := range program.Inst {
		size += max(1, len(instruction.Rune)/2)
	}
	return max(size, len(regex))
}
