package cli

import (
	"fmt"
	"io"
	"strings"
	"text/tabwriter"
	"time"
)

// Table aligns columns.
type Table struct {
	w *tabwriter.Writer
	// keepContext is applied to cells of type advice.
	keepContext func(string) string

	// width is the limit for the rows, or 0 for none.
	width int
	// optional has the headings of the columns that may be hidden to fit.
	optional []string
	// rows are the latest rows that have the same number of cells. They have not been written to w.
	rows [][]string
}

// emptyCell is printed in place of an empty cell.
const emptyCell = "-"

// NewTable returns a table that writes to out, and fits the width of standard output. The caller must
// flush it.
func (env *Env) NewTable(out io.Writer) *Table {
	return &Table{
		w: tabwriter.NewWriter(out, 0, 0, columnGap, ' ', 0), width: env.TableWidth(),
		keepContext: func(s string) string { return s },
	}
}

// Optional names the columns that a narrow terminal may omit, the most useful one first.
func (t *Table) Optional(headings ...string) { t.optional = headings }

// Row writes one row. Empty cells become dashes, so that programs such as awk can
// split the columns.
func (t *Table) Row(cells ...any) {
	text := make([]string, len(cells))
	for i, cell := range cells {
		switch at := cell.(type) {
		case Advice:
			cell = t.keepContext(string(at))
		case time.Time:
			cell = FormatTime(at)
		case *time.Time:
			if cell = ""; at != nil {
				cell = FormatTime(*at)
			}
		}
		text[i] = strings.ReplaceAll(Clean(fmt.Sprint(cell)), "\t", " ")
		if text[i] == "" {
			text[i] = emptyCell
		}
	}
	if len(t.rows) > 0 && len(t.rows[0]) != len(text) {
		t.writeRows()
	}
	t.rows = append(t.rows, text)
}

// writeRows passes the buffered rows to the aligning writer.
func (t *Table) writeRows() {
	var lines []string
	if t.width > 0 && len(t.rows) > 0 {
		lines = fitTable(t.rows, t.optional, t.width)
	}
	if lines == nil {
		for _, row := range t.rows {
			lines = append(lines, strings.Join(row, "\t"))
		}
	}
	for _, line := range lines {
		_, _ = fmt.Fprintln(t.w, line) // Flush returns the error
	}
	t.rows = nil
}

// Line writes a line without columns.
func (t *Table) Line(format string, args ...any) {
	_ = t.Flush()
	_, _ = fmt.Fprintf(t.w, format+"\n", args...)
}

// Flush aligns and writes the buffered rows.
func (t *Table) Flush() error {
	t.writeRows()
	return t.w.Flush()
}
