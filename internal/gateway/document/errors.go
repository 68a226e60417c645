package document

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/org/envoy-control-plane/api/wire"
)

const (
	// maxErrors is the number of errors that are reported for one document.
	maxErrors = 20
	// maxQuotedBytes is how much of a name or value an error repeats.
	maxQuotedBytes = 200
)

func refuse(path, format string, args ...any) []wire.FieldError {
	return []wire.FieldError{{Path: path, Detail: fmt.Sprintf(format, args...)}}
}

func shorten(text string) string {
	if len(text) <= maxQuotedBytes {
		return text
	}
	return strings.ToValidUTF8(text[:maxQuotedBytes], "") + "..."
}

// firstErrors sorts errors, which validation finds in random order, and limits their number and size.
func firstErrors(errs []wire.FieldError) []wire.FieldError {
	slices.SortFunc(errs, func(a, b wire.FieldError) int {
		return cmp.Or(strings.Compare(a.Path, b.Path), strings.Compare(a.Detail, b.Detail))
	})
	errs = slices.Compact(errs)
	if len(errs) > maxErrors {
		errs = append(errs[:maxErrors], refuse("", "the document has more errors")...)
	}
	for i := range errs {
		errs[i].Path = shorten(errs[i].Path)
	}
	return errs
}

// fieldErrors converts Kubernetes' errors, and removes the repeated path from their messages.
func fieldErrors(list field.ErrorList) []wire.FieldError {
	var errs []wire.FieldError
	for _, err := range list {
		path := err.Field
		if path == "<nil>" {
			// Errors of oneOf and anyOf accompany the error of the closest alternative.
			if len(list) > 1 && strings.Contains(err.Detail, "must validate") {
				continue
			}
			path = ""
		}
		errs = append(errs, wire.FieldError{Path: path, Detail: describe(err)})
	}
	return errs
}

func describe(err *field.Error) string {
	detail := strings.TrimPrefix(err.Detail, err.Field+" in body ")
	value, isText := err.BadValue.(string)
	if hint := valueHint(err.Field, value, detail); hint != "" {
		return fmt.Sprintf("invalid value %q: %s", shorten(value), hint)
	}
	switch err.Type {
	case field.ErrorTypeRequired:
		return "is required"
	case field.ErrorTypeTooLong:
		return detail
	case field.ErrorTypeTooMany:
		return fmt.Sprintf("%s, but has %v", detail, err.BadValue)
	case field.ErrorTypeDuplicate:
		return "duplicate entry " + shorten(strings.TrimPrefix(err.ErrorBody(), "Duplicate value: "))
	case field.ErrorTypeTypeInvalid:
		// The value is the actual type, or a string that does not have the required format.
		detail, _, _ = strings.Cut(detail, ": ")
		if detail == "must be of type string" && (value == "integer" || value == "number" || value == "boolean") {
			return fmt.Sprintf("%s, not %s; put the value in quotes", detail, value)
		}
		if isText {
			return fmt.Sprintf("%s, not %q", detail, shorten(value))
		}
	}
	if isText {
		return fmt.Sprintf("invalid value %q: %s", shorten(value), detail)
	}
	return detail
}
