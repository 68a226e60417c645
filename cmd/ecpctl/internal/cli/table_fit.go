package cli

import (
	"cmp"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"golang.org/x/term"
)

// A table that is wider than the terminal keeps the columns that fit. Of the others, it hides those
// that are optional or empty, and folds the rest onto indented lines below each row. No cell is ever
// cut, so names can be copied and no reason is lost.

const (
	columnGap  = 2
	foldIndent = "    "
)

// proseColumns are the headings of columns with sentences or requests, which read well below their row and need
// no label there.
var proseColumns = []string{"DETAIL", "REASON", "PROBLEM", "MESSAGE", "DESCRIPTION", "EFFECT", "GATES", "WHAT", "REQUEST"}

// heading matches a cell in a table's first row. Tables of labels and values have no such row.
var heading = regexp.MustCompile(`^[A-Z0-9][-A-Z0-9/ ]*$`)

// TableWidth returns the number of columns that tables must fit, or 0 for no limit: if standard output
// is not a terminal, or with -o wide.
func (env *Env) TableWidth() int {
	f := terminal(env.Out)
	if f == nil || env.wide {
		return 0
	}
	width, _, _ := term.GetSize(int(f.Fd())) // an unknown size is 0
	return width
}

// layout is the arrangement of a table's columns, which it identifies by index.
type layout struct {
	// rows starts with the headings.
	rows   [][]string
	widths []int

	shown, folded, hidden []int
}

// fitTable returns the lines of a table, or nil if it needs no change to fit.
func fitTable(rows [][]string, optional []string, width int) []string {
	isHeading := !slices.ContainsFunc(rows[0], func(cell string) bool { return !heading.MatchString(cell) })
	if !isHeading || len(rows[0]) < 2 {
		return nil
	}
	l := &layout{rows: rows, widths: make([]int, len(rows[0]))}
	total := -columnGap
	for column := range l.widths {
		l.widths[column] = l.widest(column, math.MaxInt)
		total += l.widths[column] + columnGap
	}
	if total <= width {
		return nil
	}
	// A few long names get lines of their own, instead of pushing every other column out.
	l.widths[0] = max(l.widest(0, width/2), textWidth(rows[0][0]))
	l.arrange(optional, width)
	return l.lines(width)
}

// widest returns the width of a column. It ignores the cells that are wider than limit.
func (l *layout) widest(column, limit int) (width int) {
	for _, row := range l.rows {
		n := textWidth(row[column])
		if n <= limit {
			width = max(width, n)
		}
	}
	return width
}

func textWidth(text string) int { return utf8.RuneCountInString(text) }

func (l *layout) isEmpty(column int) bool {
	return len(l.rows) > 1 && !slices.ContainsFunc(l.rows[1:], func(row []string) bool { return row[column] != emptyCell })
}

func (l *layout) isProse(column int) bool { return slices.Contains(proseColumns, l.rows[0][column]) }

// arrange gives the available width to the columns in the order of their importance.
func (l *layout) arrange(optional []string, width int) {
	var required, dispensable, prose, empty []int
	for column := 1; column < len(l.widths); column++ {
		switch {
		case l.isEmpty(column):
			empty = append(empty, column)
		case slices.Contains(optional, l.rows[0][column]):
			dispensable = append(dispensable, column)
		case l.isProse(column):
			prose = append(prose, column)
		default:
			required = append(required, column)
		}
	}
	slices.SortFunc(dispensable, func(a, b int) int {
		return cmp.Compare(slices.Index(optional, l.rows[0][a]), slices.Index(optional, l.rows[0][b]))
	})
	l.shown = []int{0}
	left := width - l.widths[0]
	for _, column := range slices.Concat(required, dispensable, prose, empty) {
		switch needed := columnGap + l.widths[column]; {
		case needed <= left:
			l.shown = append(l.shown, column)
			left -= needed
		case slices.Contains(required, column), slices.Contains(prose, column):
			l.folded = append(l.folded, column)
		default:
			l.hidden = append(l.hidden, column)
		}
	}
	slices.Sort(l.shown)
	slices.Sort(l.hidden)
}

func (l *layout) lines(width int) []string {
	lines := l.rowLines(l.rows[0])
	var previous []string
	for _, row := range l.rows[1:] {
		lines = append(lines, l.rowLines(row)...)
		folded := l.foldedLines(row, width)
		isOneLongText := len(l.folded) == 1 && len(folded) > 1
		if isOneLongText && slices.Equal(folded, previous) {
			lines = append(lines, foldIndent+"(as above)")
		} else {
			lines = append(lines, folded...)
		}
		previous = folded
	}
	var hidden []string
	for _, column := range l.hidden {
		if !l.isEmpty(column) {
			hidden = append(hidden, l.rows[0][column])
		}
	}
	if len(l.hidden) > 0 && len(l.rows) > 1 {
		names := cmp.Or(strings.Join(hidden, ", "), "empty columns")
		lines = append(lines, wrap("Not shown: "+names+`. Add "-o wide" to see all columns.`, "", width)...)
	}
	return lines
}

// rowLines returns the shown cells of a row.
func (l *layout) rowLines(row []string) (lines []string) {
	var line strings.Builder
	for _, column := range l.shown {
		cell := row[column]
		if textWidth(cell) > l.widths[column] {
			lines = append(lines, cell)
			cell = ""
		}
		fmt.Fprintf(&line, "%-*s", l.widths[column]+columnGap, cell)
	}
	return append(lines, strings.TrimRight(line.String(), " "))
}

// foldedLines returns the folded cells of a row.
func (l *layout) foldedLines(row []string, width int) (lines []string) {
	for _, column := range l.folded {
		switch cell := row[column]; {
		case cell == emptyCell:
		case l.isProse(column):
			lines = append(lines, Fold(cell, width)...)
		default:
			lines = append(lines, Fold(strings.ToLower(l.rows[0][column])+": "+cell, width)...)
		}
	}
	return lines
}

// Fold returns a text as the indented lines that follow a row.
func Fold(text string, width int) []string { return wrap(text, foldIndent, width) }

// unbreakable matches a word, or else a text that users may copy: a quotation, or a command up to the
// end of its clause.
var unbreakable = regexp.MustCompile(`(?:"[^"]*"|ecpctl [^;]*|\S)+`)

// wrap breaks a text into lines. The terminal wraps the words that are longer than a line.
func wrap(text, indent string, width int) (lines []string) {
	for _, word := range unbreakable.FindAllString(text, -1) {
		last := len(lines) - 1
		if last >= 0 && textWidth(lines[last])+1+textWidth(word) <= width {
			lines[last] += " " + word
		} else {
			lines = append(lines, indent+word)
		}
	}
	return lines
}
