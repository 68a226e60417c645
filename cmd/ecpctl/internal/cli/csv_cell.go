package cli

import (
	"fmt"
	"reflect"
	"strconv"
	"strings"
	"time"
	"unicode"
)

// ComputedColumn is a CSV column that is not a field of the row, or that replaces one.
type ComputedColumn struct {
	name string
	row  reflect.Type
	read cellReader
}

// Computed returns a column for rows of type T. A nil value gives an empty cell.
func Computed[T, V any](name string, value func(T) V) ComputedColumn {
	read := func(row reflect.Value) any {
		item, _ := reflect.TypeAssert[T](row)
		return value(item)
	}
	return ComputedColumn{name: name, row: reflect.TypeFor[T](), read: read}
}

// cellReader returns the value of one column in a row, or nil if it has none.
type cellReader func(row reflect.Value) any

// newCellReader looks up a column in the type of the rows, so its result does not depend on the data.
func newCellReader(row reflect.Type, name string, computed []ComputedColumn) (cellReader, error) {
	for _, c := range computed {
		if c.row == row && c.name == name {
			return c.read, nil
		}
	}
	var path [][]int
	t := row
	for part := range strings.SplitSeq(name, ".") {
		field, ok := jsonField(t, part)
		if !ok {
			return nil, fmt.Errorf("%s has no field %s", row, name)
		}
		path = append(path, field.Index)
		t = field.Type
		for t.Kind() == reflect.Pointer || t.Kind() == reflect.Slice {
			t = t.Elem()
		}
	}
	return func(row reflect.Value) any { return valueAt(row, path) }, nil
}

// jsonField returns the field of a struct that has this name in JSON.
func jsonField(t reflect.Type, name string) (reflect.StructField, bool) {
	if t.Kind() != reflect.Struct {
		return reflect.StructField{}, false
	}
	for _, field := range reflect.VisibleFields(t) {
		if tagged, _, _ := strings.Cut(field.Tag.Get("json"), ","); tagged == name {
			return field, true
		}
	}
	return reflect.StructField{}, false
}

// valueAt follows a path of field indexes. Below a slice, it returns the value of each element.
func valueAt(v reflect.Value, path [][]int) any {
	v = reflect.Indirect(v)
	switch {
	case !v.IsValid():
		return nil
	case len(path) == 0:
		return v.Interface()
	case v.Kind() == reflect.Slice:
		values := make([]any, v.Len())
		for i := range values {
			values[i] = valueAt(v.Index(i), path)
		}
		return values
	}
	field, err := v.FieldByIndexErr(path[0])
	if err != nil { // an embedded pointer is nil
		return nil
	}
	return valueAt(field, path[1:])
}

// formatCell returns the content of a cell. The type decides whether a value is text, so the number
// -1 stays a number, whereas the ID "-1" is escaped.
func formatCell(value any) string {
	v := reflect.Indirect(reflect.ValueOf(value))
	if v.CanInt() || v.CanFloat() {
		return plainValue(value)
	}
	return escapeCell(plainValue(value))
}

// plainValue formats a value without units, rounding or exponents. It joins lists with commas.
func plainValue(value any) string {
	v := reflect.Indirect(reflect.ValueOf(value))
	if !v.IsValid() {
		return ""
	}
	switch x := v.Interface().(type) {
	case time.Time:
		if x.IsZero() {
			return ""
		}
		return x.UTC().Format(time.RFC3339Nano)
	case float64:
		return strconv.FormatFloat(x, 'f', -1, 64)
	case map[string]string:
		return FormatLabels(x)
	}
	if v.Kind() != reflect.Slice {
		return fmt.Sprint(v.Interface())
	}
	var elements []string
	for i := range v.Len() {
		if text := plainValue(v.Index(i).Interface()); text != "" {
			elements = append(elements, text)
		}
	}
	return strings.Join(elements, ",")
}

// escapeCell makes text safe for spreadsheets and terminals. An apostrophe precedes a possible
// formula, and control characters other than line breaks and tabs are replaced.
func escapeCell(text string) string {
	text = strings.ReplaceAll(text, "\r\n", "\n")
	return strings.Map(func(r rune) rune {
		switch {
		case r == '\n' || r == '\t':
			return r
		case r == '\r': // alone, it would let a terminal overwrite the row
			return '\n'
		case unicode.In(r, unicode.Cc, unicode.Bidi_Control):
			return unicode.ReplacementChar
		}
		return r
	}, escapeFormulas(text))
}

// escapeFormulas puts an apostrophe wherever a cell could start with a formula. That includes places
// inside the text: in many locales, a spreadsheet splits lines at semicolons or tabs instead of
// commas, and then ignores the quotes around the field.
func escapeFormulas(text string) string {
	var out strings.Builder
	for text != "" {
		end := len(text)
		if i := strings.IndexAny(text, ";\t\r\n"); i >= 0 {
			end = i + 1
		}
		if mayBeFormula(text[:end]) {
			out.WriteByte('\'')
		}
		out.WriteString(text[:end])
		text = text[end:]
	}
	return out.String()
}

// mayBeFormula reports whether a spreadsheet might evaluate text. Some trim invisible characters
// or quotes first, and those in East Asian locales accept the operators' full-width forms.
func mayBeFormula(text string) bool {
	for _, r := range text {
		if strings.ContainsRune("=+-@＝＋－＠\t\r\n", r) {
			return true
		}
		if r != '"' && !unicode.In(r, unicode.White_Space, unicode.Cf) {
			return false
		}
	}
	return false
}
