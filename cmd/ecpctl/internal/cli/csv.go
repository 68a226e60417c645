package cli

import (
	"encoding/csv"
	"fmt"
	"reflect"
	"strings"

	"github.com/spf13/cobra"
)

// CSVColumns is the annotation of a command that supports -o csv. Its value lists the columns.
const CSVColumns = "csv-columns"

// csvOutput is the state of -o csv.
type csvOutput struct {
	// computed has the computed columns of all commands. Each applies only to its type of row.
	computed []ComputedColumn
	// columns are those of the running command.
	columns []string
	// hasHeader is true once the header has been written.
	hasHeader bool
}

// WithCSV declares the columns that a list or report prints with -o csv, and returns cmd. Commands
// without columns refuse that format. Call it before deriving other spellings from cmd.
//
// Columns are separated by white space. Each is the path of a field in an item's JSON form, such as
// locality.zone, or the name of a computed column. Scripts rely on their order, so add new ones last.
func (env *Env) WithCSV(cmd *cobra.Command, columns string, computed ...ComputedColumn) *cobra.Command {
	annotate(cmd, CSVColumns, columns)
	env.csv.computed = append(env.csv.computed, computed...)
	return cmd
}

// inheritCSV gives cmd the columns of another command, if that has any.
func inheritCSV(cmd, from *cobra.Command) {
	if columns := from.Annotations[CSVColumns]; columns != "" {
		annotate(cmd, CSVColumns, columns)
	}
}

// WantsCSV reports whether the output is CSV.
func (env *Env) WantsCSV() bool {
	return env.Output == "csv"
}

// startCSV selects the columns of cmd. It runs before the command, so a refusal changes nothing.
func (env *Env) startCSV(cmd *cobra.Command) error {
	env.SetCSVColumns(cmd.Annotations[CSVColumns])
	watch := cmd.Flag("watch")
	switch {
	case cmd.Annotations[IsGroup] != "": // its own error names the subcommands
		return nil
	case len(env.csv.columns) == 0:
		return Misuse("-o csv is only for lists and reports, so %q was not run; use -o json or -o yaml", cmd.CommandPath())
	case watch != nil && watch.Value.String() == "true":
		return Misuse("--watch cannot be combined with -o csv, which prints one table; use -o json for one line per refresh")
	}
	return nil
}

// SetCSVColumns replaces the declared columns, for a command whose flags select another kind of row.
func (env *Env) SetCSVColumns(columns string) {
	env.csv.columns = strings.Fields(columns)
}

// WriteCSV prints a slice of rows, the items of a list, or a single item. The first call also prints
// the header, so a command that follows a stream calls it for each new item.
func (env *Env) WriteCSV(v any) error {
	rows := csvRows(reflect.ValueOf(v))
	var readers []cellReader
	for _, name := range env.csv.columns {
		read, err := newCellReader(rows.Type().Elem(), name, env.csv.computed)
		if err != nil {
			return fmt.Errorf("write CSV: %w", err)
		}
		readers = append(readers, read)
	}
	var records [][]string
	if !env.csv.hasHeader {
		records = append(records, env.csv.columns)
		env.csv.hasHeader = true
	}
	for i := range rows.Len() {
		record := make([]string, len(readers))
		for column, read := range readers {
			record[column] = formatCell(read(rows.Index(i)))
		}
		records = append(records, record)
	}
	w := csv.NewWriter(env.Out)
	w.UseCRLF = true // as RFC 4180 requires
	if err := w.WriteAll(records); err != nil {
		return fmt.Errorf("write CSV: %w", err)
	}
	return nil
}

// csvRows returns the argument of WriteCSV as a slice of rows.
func csvRows(v reflect.Value) reflect.Value {
	v = reflect.Indirect(v)
	isRawJSON := v.Kind() == reflect.Slice && v.Type().Elem().Kind() == reflect.Uint8
	if v.Kind() == reflect.Slice && !isRawJSON {
		return v
	}
	if items, ok := jsonField(v.Type(), "items"); ok {
		return v.FieldByIndex(items.Index)
	}
	return reflect.Append(reflect.Zero(reflect.SliceOf(v.Type())), v)
}

// WarnCSV prints warnings on standard error, if the output is CSV. It is for facts that a table or
// JSON includes, but that have no place in the rows, such as the reason why some are missing.
func (env *Env) WarnCSV(warnings ...string) {
	if !env.WantsCSV() {
		return
	}
	for _, text := range warnings {
		env.Note("warning: %s", Clean(text))
	}
}
