package spelling

import (
	"regexp"
	"regexp/syntax"
	"slices"
	"strings"
)

// A rewrite of /pub(.*) to /public/\1 turns /pub../admin into /public/../admin. Envoy cannot check a path
// after it has rewritten it, so the check is on the original path. A new dot segment always touches an
// edge of a group that the substitution copies, so only dots at those edges are suspect. /pub/a..b and
// /pub/.well-known pass.

// piece is a character of a substitution, or a group whose text is inserted.
type piece struct {
	char  byte
	group *syntax.Regexp
}

// CreatesDotSegment matches the paths in which a rewrite may create the segment "." or "..". The result
// is empty if there are none. The substitution must be valid for the pattern, which is modified.
func CreatesDotSegment(pattern *syntax.Regexp, substitution string) string {
	return checkGroups(pattern, substitution, suspectEdges)
}

// TwoDots matches the paths with two dots in a row.
const TwoDots = anyText + `\.\.` + anyText

// IsolatesTwoDots replaces [CreatesDotSegment] where that is too large. It does not repeat the pattern,
// and matches only the paths with two dots in a row that the rewrite may turn into a segment.
func IsolatesTwoDots(pattern *syntax.Regexp, substitution string) string {
	return checkGroups(pattern, substitution, suspectPairs)
}

// groupCheck returns the expressions for the paths in which a group may yield a dot segment. before and
// after surround the group in the pattern, and left and right in the substitution.
type groupCheck func(group *syntax.Regexp, before, after []*syntax.Regexp, left, right side) []string

// checkGroups joins the results of a check for each text that a rewrite copies.
func checkGroups(pattern *syntax.Regexp, substitution string, check groupCheck) string {
	limitToASCII(pattern)
	match := &syntax.Regexp{Op: syntax.OpCapture, Sub: []*syntax.Regexp{pattern}}
	replacement := parseSubstitution(match, substitution)

	// Envoy replaces every match, and keeps the text around them, as if that were in groups too.
	whole, result := &syntax.Regexp{Op: syntax.OpConcat}, []piece{}
	parts := flatten(pattern)
	if len(parts) == 0 || !reachesEdge(parts[0]) {
		before := anyTextGroup()
		whole.Sub = append(whole.Sub, before)
		result = append(result, piece{char: 'x'}, piece{group: before}) // its start is that of the path
	}
	whole.Sub = append(whole.Sub, match)
	result = append(result, replacement...)
	repeats := false
	if len(parts) == 0 || !reachesEdge(parts[len(parts)-1]) {
		after := anyTextGroup()
		whole.Sub = append(whole.Sub, after)
		result = append(result, piece{group: after})
		repeats = whole.Sub[0] != match
	}
	checked := len(result)
	if repeats {
		next := &syntax.Regexp{Op: syntax.OpConcat, Sub: []*syntax.Regexp{pattern, anyTextGroup()}}
		whole.Sub = append(whole.Sub, &syntax.Regexp{Op: syntax.OpQuest, Sub: []*syntax.Regexp{next}})
		result = append(result, replacement...)
	}

	var choices []string
	for i, p := range result[:checked] {
		if p.char == '?' { // the rest is a query
			break
		}
		if p.group != nil {
			before, after, _ := surroundings(whole, p.group)
			left := slices.Clone(result[:i])
			slices.Reverse(left)
			choices = append(choices, check(p.group, before, after, neighbours(left), neighbours(result[i+1:]))...)
		}
	}
	slices.Sort(choices)
	return strings.Join(slices.Compact(choices), "|")
}

// suspectPairs is the [groupCheck] for two dots at an edge of a group, wherever that is in the path.
// Unless the group can cut both sides of them off, they start or end a segment already.
func suspectPairs(group *syntax.Regexp, before, after []*syntax.Regexp, left, right side) []string {
	if !mayContain(group, '.') {
		return nil
	}
	cutsLeft := left.open && !endsSegment(before)
	cutsRight := right.open && !startsSegment(after)
	switch {
	case cutsLeft && cutsRight:
		return []string{TwoDots}
	case cutsLeft:
		return []string{anyText + `\.\.` + segmentEnd}
	case cutsRight:
		return []string{anyText + anySlash + `\.\.` + anyText}
	}
	return nil
}

// suspectEdges is the [groupCheck] for the paths that have dots at an edge of a group.
func suspectEdges(group *syntax.Regexp, before, after []*syntax.Regexp, left, right side) (choices []string) {
	hasDots := mayContain(group, '.')
	if left.open && (hasDots || left.literalDot) && !endsSegment(before) {
		dots := `\.\.?`
		if left.literalDot {
			dots = `\.{0,2}`
		}
		choices = append(choices, format(before)+dots+segmentEnd)
	}
	// Dots before a slash were a segment before the rewrite, unless it adds more.
	if right.open && hasDots && (right.anyDot || !startsSegment(after)) {
		start := anyText + anySlash
		if left.open {
			start = "(?:" + start + ")?"
		}
		// Unless the end of the group is marked, a single dot could be that of any hidden file.
		rest, marked := following(group, after)
		dots := `\.\.`
		if marked || right.literalDot || left.anyDot {
			dots += "?"
		}
		choices = append(choices, format(before)+start+dots+rest)
	}
	return choices
}

// following returns the expression for the text after a group. If that may be any text, and the group
// ends with a greedy repetition, it starts with a character at which the repetition stops. marked
// means that this or a literal shows where the group ends.
func following(group *syntax.Regexp, after []*syntax.Regexp) (rest string, marked bool) {
	parts := flatten(group)
	last := parts[len(parts)-1]
	isGreedy := (last.Op == syntax.OpStar || last.Op == syntax.OpPlus) && last.Flags&syntax.NonGreedy == 0
	if !isGreedy || !takesAnyText(after) {
		return format(after), startsWithLiteral(after)
	}
	repeated, err := regexp.Compile("^" + format(last.Sub) + "$")
	if err != nil {
		return format(after), false
	}
	stops := &syntax.Regexp{Op: syntax.OpCharClass}
	for char := '!'; char <= '~'; char++ {
		switch n := len(stops.Rune); {
		case repeated.MatchString(string(char)):
		case n > 0 && stops.Rune[n-1] == char-1:
			stops.Rune[n-1] = char
		default:
			stops.Rune = append(stops.Rune, char, char)
		}
	}
	if stops.Rune == nil {
		return "", true
	}
	return "(?:" + stops.String() + anyText + ")?", true
}

// takesAnyText reports whether some parts are ".*", with or without an anchor.
func takesAnyText(parts []*syntax.Regexp) bool {
	return len(parts) > 0 && isDotStar(parts[0]) && isEnd(parts[1:])
}

// side describes the rest of a segment of the result, on one side of a group.
type side struct {
	// open means that it may have nothing but dots.
	open bool
	// literalDot means that the substitution has a dot there, and anyDot that it or a group may.
	literalDot, anyDot bool
}

// neighbours returns the side that some pieces form, of which the nearest comes first.
func neighbours(pieces []piece) side {
	s := side{open: true}
	for _, p := range pieces {
		switch {
		case p.group != nil:
			s.anyDot = s.anyDot || mayContain(p.group, '.')
			if mayContain(p.group, '/') {
				return s
			}
		case p.char == '.':
			s.literalDot, s.anyDot = true, true
		case strings.IndexByte("/;?", p.char) >= 0:
			return s
		default:
			return side{}
		}
	}
	return s
}

// parseSubstitution returns the pieces of a substitution for the group 0 of a pattern.
func parseSubstitution(match *syntax.Regexp, text string) (pieces []piece) {
	for i := 0; i < len(text); i++ {
		p := piece{char: text[i]}
		if p.char == '\\' && i+1 < len(text) {
			i++
			p.group = findGroup(match, int(text[i])-'0')
		}
		pieces = append(pieces, p)
	}
	return pieces
}

func findGroup(re *syntax.Regexp, number int) *syntax.Regexp {
	if re.Op == syntax.OpCapture && re.Cap == number {
		return re
	}
	for _, sub := range re.Sub {
		if group := findGroup(sub, number); group != nil {
			return group
		}
	}
	return nil
}

func anyTextGroup() *syntax.Regexp {
	anyCharacter := &syntax.Regexp{Op: syntax.OpAnyChar}
	star := &syntax.Regexp{Op: syntax.OpStar, Sub: []*syntax.Regexp{anyCharacter}}
	return &syntax.Regexp{Op: syntax.OpCapture, Cap: -1, Sub: []*syntax.Regexp{star}}
}

// reachesEdge reports whether the first or last part of a pattern leaves no text beyond it.
func reachesEdge(part *syntax.Regexp) bool {
	if part.Op == syntax.OpStar || part.Op == syntax.OpPlus {
		return isAnyCharacter(part.Sub[0]) && part.Flags&syntax.NonGreedy == 0
	}
	return part.Op == syntax.OpBeginText || part.Op == syntax.OpEndText
}

// surroundings returns the parts that precede and follow a group in the matches of re that use it.
func surroundings(re, group *syntax.Regexp) (before, after []*syntax.Regexp, found bool) {
	if re == group {
		return nil, nil, true
	}
	for i, sub := range re.Sub {
		before, after, found = surroundings(sub, group)
		if !found {
			continue
		}
		switch re.Op {
		case syntax.OpConcat:
			before = append(flatten(&syntax.Regexp{Op: syntax.OpConcat, Sub: re.Sub[:i]}), before...)
			after = append(after, flatten(&syntax.Regexp{Op: syntax.OpConcat, Sub: re.Sub[i+1:]})...)
		case syntax.OpStar, syntax.OpPlus, syntax.OpRepeat: // a group keeps its last repetition
			before = append([]*syntax.Regexp{{Op: syntax.OpStar, Sub: re.Sub}}, before...)
		}
		return before, after, true
	}
	return nil, nil, false
}

// endsSegment reports whether every match of some parts ends with a slash, or at an edge of the path.
func endsSegment(parts []*syntax.Regexp) bool {
	if len(parts) == 0 {
		return true
	}
	switch last := parts[len(parts)-1]; last.Op {
	case syntax.OpLiteral:
		return last.Rune[len(last.Rune)-1] == '/'
	case syntax.OpAlternate:
		return !slices.ContainsFunc(last.Sub, func(sub *syntax.Regexp) bool {
			return sub.Op == syntax.OpEmptyMatch || !endsSegment(flatten(sub))
		})
	default:
		return last.Op == syntax.OpBeginText || last.Op == syntax.OpEndText
	}
}

// startsSegment reports whether every match of some parts starts with a slash, or at the end of the path.
func startsSegment(parts []*syntax.Regexp) bool {
	if isEnd(parts) {
		return true
	}
	switch first := parts[0]; first.Op {
	case syntax.OpLiteral:
		return first.Rune[0] == '/'
	case syntax.OpQuest:
		return startsSegment(flatten(first.Sub[0])) && startsSegment(parts[1:])
	default:
		return isSlashOrEnd(first)
	}
}

// startsWithLiteral reports whether every match of some parts starts with a literal, or is empty.
func startsWithLiteral(parts []*syntax.Regexp) bool {
	if isEnd(parts) {
		return true
	}
	if parts[0].Op == syntax.OpQuest {
		return startsWithLiteral(flatten(parts[0].Sub[0])) && startsWithLiteral(parts[1:])
	}
	return parts[0].Op == syntax.OpLiteral
}

// mayContain reports whether a match of an expression may have a character.
func mayContain(re *syntax.Regexp, char rune) bool {
	switch re.Op {
	case syntax.OpLiteral:
		return slices.Contains(re.Rune, char)
	case syntax.OpCharClass:
		return InClass(re.Rune, char)
	}
	return isAnyCharacter(re) || slices.ContainsFunc(re.Sub, func(sub *syntax.Regexp) bool { return mayContain(sub, char) })
}

// InClass reports whether a character is in the ranges of a parsed character class.
func InClass(ranges []rune, char rune) bool {
	i, isBound := slices.BinarySearch(ranges, char)
	return isBound || i%2 == 1
}

// limitToASCII removes the characters that no path has from an expression. Printing a class takes time
// for each of its characters, and Envoy rejects the escapes with which others are printed.
func limitToASCII(re *syntax.Regexp) {
	impossible := syntax.Regexp{Op: syntax.OpLiteral, Rune: []rune{'\n'}}
	switch re.Op {
	case syntax.OpLiteral:
		if slices.Max(re.Rune) > '~' {
			*re = impossible
		}
	case syntax.OpCharClass, syntax.OpNoMatch:
		var ranges []rune
		for bounds := range slices.Chunk(re.Rune, 2) {
			if low, high := max(bounds[0], '!'), min(bounds[1], '~'); low <= high {
				ranges = append(ranges, low, high)
			}
		}
		re.Rune = ranges
		if ranges == nil {
			*re = impossible
		}
	}
	for _, sub := range re.Sub {
		limitToASCII(sub)
	}
}

// format returns the expression for some parts that follow each other.
func format(parts []*syntax.Regexp) string {
	if len(parts) == 0 {
		return ""
	}
	return "(?:" + withoutGroups(&syntax.Regexp{Op: syntax.OpConcat, Sub: parts}).String() + ")"
}

// withoutGroups returns a copy of an expression that captures nothing, so that it can be repeated even
// if its groups have names.
func withoutGroups(re *syntax.Regexp) *syntax.Regexp {
	out := &syntax.Regexp{Op: re.Op, Flags: re.Flags, Rune: re.Rune, Min: re.Min, Max: re.Max}
	if re.Op == syntax.OpCapture {
		return withoutGroups(re.Sub[0])
	}
	for _, sub := range re.Sub {
		out.Sub = append(out.Sub, withoutGroups(sub))
	}
	return out
}
