package xdscluster

import (
	"fmt"
	"slices"
	"strings"
)

// maxNamed is the number of resources that the text of a rejection names. The rest are only counted.
const maxNamed = 10

// NameRejected returns the text that a node appends to a proxy's error once it has found the resources
// that cause it. shortType is the short name of their type, such as "secret".
func NameRejected(shortType string, names []string) string {
	noun := shortType
	if shortType == "endpoints" {
		noun = "service"
	}
	if len(names) > 1 {
		noun += "s"
	}
	return fmt.Sprintf(" (%s %s)", noun, listNames(names))
}

// NameCandidates is like [NameRejected] for resources of which only some may cause the error.
func NameCandidates(names []string) string { return " (candidates: " + listNames(names) + ")" }

func listNames(names []string) string {
	if more := len(names) - maxNamed; more > 0 {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:maxNamed], ", "), more)
	}
	return strings.Join(names, ", ")
}

// NamesRejected reports whether the text of a stored rejection contains a result of [NameRejected].
// Otherwise the rejection may list good resources too. No stored field distinguishes the two cases.
func NamesRejected(detail string) bool {
	return slices.ContainsFunc([]string{"secret", "service", "route", "extension"}, func(noun string) bool {
		return strings.Contains(detail, " ("+noun)
	})
}

// WithoutNames returns the text of a stored rejection without the names that a node has appended.
func WithoutNames(detail string) string {
	start := strings.LastIndex(detail, " (")
	if start >= 0 && (NamesRejected(detail[start:]) || strings.HasPrefix(detail[start:], " (candidates: ")) {
		return detail[:start]
	}
	return detail
}
