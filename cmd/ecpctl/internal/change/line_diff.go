package change

import (
	"fmt"
	"strconv"
)

const (
	// contextLines is how many unchanged lines are shown around a difference.
	contextLines = 3
	// maxCells bounds the table that compareMiddle makes. Longer texts are shown as
	// replaced.
	maxCells = 4 << 20
)

// edit is a line of a comparison; op is ' ' (kept), '-' (removed) or '+' (added).
type edit struct {
	op   byte
	text string
}

// unified returns the differences like diff -u. The common diff libraries produce different edits
// for the same input, which would change the output that scripts compare.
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

// compare returns a shortest list of edits from one text to the other.
func compare(before, after []string) []edit {
	head := 0
	for head < min(len(before), len(after)) && before[head] == after[head] {
		head++
	}
	tail := 0
	for tail < min(len(before), len(after))-head && before[len(before)-1-tail] == after[len(after)-1-tail] {
		tail++
	}
	edits := keep(nil, before[:head])
	edits = append(edits, compareMiddle(before[head:len(before)-tail], after[head:len(after)-tail])...)
	return keep(edits, before[len(before)-tail:])
}

func keep(edits []edit, lines []string) []edit {
	for _, l := range lines {
		edits = append(edits, edit{' ', l})
	}
	return edits
}

// compareMiddle keeps a longest common subsequence.
func compareMiddle(a, b []string) []edit {
	var edits []edit
	i, j := 0, 0
	if len(a)*len(b) <= maxCells {
		common := commonLengths(a, b)
		for i < len(a) && j < len(b) {
			switch {
			case a[i] == b[j]:
				edits = append(edits, edit{' ', a[i]})
				i, j = i+1, j+1
			case common[i+1][j] >= common[i][j+1]:
				edits = append(edits, edit{'-', a[i]})
				i++
			default:
				edits = append(edits, edit{'+', b[j]})
				j++
			}
		}
	}
	for ; i < len(a); i++ {
		edits = append(edits, edit{'-', a[i]})
	}
	for ; j < len(b); j++ {
		edits = append(edits, edit{'+', b[j]})
	}
	return edits
}

// commonLengths[i][j] is the length of the longest common subsequence of a[i:]
// and b[j:].
func commonLengths(a, b []string) [][]int32 {
	lengths := make([][]int32, len(a)+1)
	for i := range lengths {
		lengths[i] = make([]int32, len(b)+1)
	}
	for i := len(a) - 1; i >= 0; i-- {
		for j := len(b) - 1; j >= 0; j-- {
			if a[i] == b[j] {
				lengths[i][j] = lengths[i+1][j+1] + 1
			} else {
				lengths[i][j] = max(lengths[i+1][j], lengths[i][j+1])
			}
		}
	}
	return lengths
}
