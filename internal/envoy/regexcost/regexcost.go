// Package regexcost estimates what a user's regular expression costs before package regexp works on it.
//
// Go limits the results of parsing and compiling, but not their cost. Ignoring case in a range of
// seven bytes can take 125,000 steps, and 4 KB of counted repetitions compile to over 100 MB.
//
// The package has no state, so any goroutine may call it.
package regexcost

import (
	"errors"
	"regexp"
	"regexp/syntax"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// ErrTooExpensive is the error for a pattern that exceeds a budget.
var ErrTooExpensive = errors.New("the regular expressions are too expensive; " +
	"use fewer counted repetitions, Unicode classes and case-insensitive Unicode ranges")

// unicodeClassSteps is the cost of a class such as \pL, which has hundreds of ranges.
const unicodeClassSteps = 512

// ignoresCase matches every flag group that turns case folding on, and some harmless text.
var ignoresCase = regexp.MustCompile(`\(\?[msU]*i`)

// ParseSteps estimates from above the work of parsing a pattern, apart from the work that is
// proportional to its length. A step takes about 50 ns.
func ParseSteps(pattern string) int {
	steps := unicodeClassSteps * (strings.Count(pattern, `\p`) + strings.Count(pattern, `\P`))
	if !ignoresCase.MatchString(pattern) {
		return steps
	}
	// The parser visits each character of a range. Any hyphen may be that of a range.
	for {
		before, after, found := strings.Cut(pattern, "-")
		if !found {
			return steps
		}
		low, _ := utf8.DecodeLastRuneInString(before)
		if before == "" || low < utf8.RuneSelf { // it may be the end of an escape
			low = 0
		}
		if high := firstRune(after); high >= utf8.RuneSelf {
			steps += max(0, int(high-low))
		}
		pattern = after
	}
}

// firstRune returns the first character of a text. Of the escapes, it decodes only \x{...}, because
// the others stand for small values.
func firstRune(text string) rune {
	if rest, escaped := strings.CutPrefix(text, `\x{`); escaped {
		digits := rest[:len(rest)-len(strings.TrimLeft(rest, "0123456789abcdefABCDEF"))]
		n, _ := strconv.ParseUint(digits, 16, 32) // the parser stops at an invalid number
		return rune(min(n, unicode.MaxRune))
	}
	r, size := utf8.DecodeRuneInString(text)
	if size == 0 {
		return 0
	}
	return r
}

// Budget is the number of steps that remain for a series of patterns. Compiling an instruction counts
// as one step, and allocates a few hundred bytes.
type Budget int

func (b *Budget) spend(steps int) error {
	if steps > int(*b) {
		return ErrTooExpensive
	}
	*b -= Budget(steps)
	return nil
}

// Parse parses a pattern in RE2's syntax. It also charges for compiling the result.
func (b *Budget) Parse(pattern string) (*syntax.Regexp, error) {
	if err := b.spend(len(pattern) + ParseSteps(pattern)); err != nil {
		return nil, err
	}
	tree, err := syntax.Parse(pattern, syntax.Perl)
	if err != nil {
		return nil, err
	}
	return tree, b.spend(instructions(tree))
}

// Compile is like [regexp.Compile].
func (b *Budget) Compile(pattern string) (*regexp.Regexp, error) {
	if _, err := b.Parse(pattern); err != nil {
		return nil, err
	}
	return regexp.Compile(pattern)
}

// instructions estimates the size of a compiled expression from above. A large class counts as
// several instructions, because an anchored program has a copy of it for each.
func instructions(re *syntax.Regexp) int {
	const runesPerInstruction = 16
	n := 0
	for _, sub := range re.Sub {
		n += instructions(sub)
	}
	switch re.Op {
	case syntax.OpLiteral:
		return len(re.Rune)
	case syntax.OpCharClass:
		return 1 + len(re.Rune)/runesPerInstruction
	case syntax.OpRepeat:
		return (n + 1) * max(re.Min+1, re.Max)
	}
	return n + max(2, len(re.Sub))
}
