package change

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/sergi/go-diff/diffmatchpatch"
)

const (
	// contextLines is how many unchanged lines are shown around a difference.
	contextLines = 3
	// diffTimeout limits the search for common lines. The rest is shown as replaced.
	diffTimeout = time.Second
	// maxDiffLines is below the number of code points, because the library needs one for each line.
	maxDiffLines = 1_000_000
)

// edit is a line of a comparison; op is ' ' (kept), '-' (removed) or '+' (added).
type edit struct {
	op   byte
	text string
}

// unified returns the differences like diff -u.
func unified(before, after []string) []string {
	edits := compare(before, after)
	near := make([]bool, len(edits))
	for i, e := range edits {
		if e.op == ' ' {
			continue
		}
		for j := max(i-contextLines, 0); j <= min(i+contextLines, len(edits)-1); j++ {
			near[j] = true
		}
	}
	var out []string
	var a, b hunkRange
	header := 0
	for i, e := range edits {
		if i == 0 || !near[i-1] {
			a, b = hunkRange{skipped: a.skipped + a.lines}, hunkRange{skipped: b.skipped + b.lines}
			header = len(out)
			if near[i] {
				out = append(out, "")
			}
		}
		if e.op != '+' {
			a.lines++
		}
		if e.op != '-' {
			b.lines++
		}
		if near[i] {
			out = append(out, string(e.op)+e.text)
			if i+1 == len(edits) || !near[i+1] {
				out[header] = fmt.Sprintf("@@ -%s +%s @@", a, b)
			}
		}
	}
	return out
}

// hunkRange is the part of one text that a hunk covers.
type hunkRange struct{ skipped, lines int }

// String returns the range as diff -u does. An empty range names the line before it.
func (r hunkRange) String() string {
	switch r.lines {
	case 0:
		return fmt.Sprintf("%d,0", r.skipped)
	case 1:
		return strconv.Itoa(r.skipped + 1)
	}
	return fmt.Sprintf("%d,%d", r.skipped+1, r.lines)
}

// compare returns a shortest list of edits from one text to the other, if it finds one in time.
func compare(before, after []string) []edit {
	head := 0
	for head < min(len(before), len(after)) && before[head] == after[head] {
		head++
	}
	tail := 0
	for tail < min(len(before), len(after))-head && before[len(before)-1-tail] == after[len(after)-1-tail] {
		tail++
	}
	middle := compareMiddle(before[head:len(before)-tail], after[head:len(after)-tail])
	return slices.Concat(mark(' ', before[:head]), middle, mark(' ', before[len(before)-tail:]))
}

func mark(op byte, lines []string) []edit {
	edits := make([]edit, len(lines))
	for i, line := range lines {
		edits[i] = edit{op, line}
	}
	return edits
}

// compareMiddle compares texts that differ in both their first and their last lines.
func compareMiddle(before, after []string) []edit {
	// The library panics on both.
	isTrivial := len(before)*len(after) <= 1
	isTooLong := len(before)+len(after) > maxDiffLines
	if isTrivial || isTooLong {
		return slices.Concat(mark('-', before), mark('+', after))
	}
	// DiffMain can be limited only with DiffTimeout, which also enables a heuristic that marks
	// unchanged lines. DiffBisect takes a deadline instead.
	differ := diffmatchpatch.New()
	differ.DiffTimeout = 0
	a, b, lines := differ.DiffLinesToChars(strings.Join(before, "\n")+"\n", strings.Join(after, "\n")+"\n")
	diffs := differ.DiffCleanupMerge(differ.DiffBisect(a, b, time.Now().Add(diffTimeout)))
	var edits []edit
	for _, d := range differ.DiffCharsToLines(diffs, lines) {
		for line := range strings.Lines(d.Text) {
			edits = append(edits, edit{editOps[d.Type], strings.TrimSuffix(line, "\n")})
		}
	}
	return edits
}

var editOps = map[diffmatchpatch.Operation]byte{
	diffmatchpatch.DiffEqual:  ' ',
	diffmatchpatch.DiffDelete: '-',
	diffmatchpatch.DiffInsert: '+',
}
