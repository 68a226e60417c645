package cli

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/org/envoy-control-plane/api/wire"
)

// FormatTime formats a time as RFC 3339 in UTC, and the zero time as "".
func FormatTime(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return t.UTC().Format(time.RFC3339)
}

// Clean replaces line breaks and control characters in text that users have
// written, so that it cannot control the terminal.
func Clean(s string) string {
	return strings.Map(func(r rune) rune {
		switch {
		case r == '\n' || r == '\r' || r == '\t':
			return ' '
		case unicode.IsControl(r) || unicode.Is(unicode.Bidi_Control, r):
			return unicode.ReplacementChar
		default:
			return r
		}
	}, s)
}

// FormatLabels formats labels as "a=b,c=d", sorted.
func FormatLabels(m map[string]string) string {
	return strings.Join(pairs(m), ",")
}

// pairs returns a map's entries as "name=value", sorted.
func pairs(m map[string]string) []string {
	out := make([]string, 0, len(m))
	for _, name := range slices.Sorted(maps.Keys(m)) {
		out = append(out, name+"="+m[name])
	}
	return out
}

// Plural returns "1 change", "2 changes".
func Plural[N int | int64 | uint32 | uint64](n N, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	if before, ok := strings.CutSuffix(noun, "y"); ok {
		return fmt.Sprintf("%d %sies", n, before)
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

// Prefixed returns the text after a prefix, or "" if there is no text.
func Prefixed(prefix, text string) string {
	if text == "" {
		return ""
	}
	return prefix + Clean(text)
}

// PutOutcome returns the words that follow an object's name after a write.
func PutOutcome(unchanged bool) string {
	if unchanged {
		return "is unchanged"
	}
	return "put"
}

// PutLine describes the outcome of writing an object, such as "secret db put".
func PutLine(what, name string, unchanged bool) string {
	if unchanged {
		return what + " " + name + ": no difference"
	}
	return what + " " + name + " put"
}

// SeenBy lists the proxies that report an unhealthy host.
func SeenBy(h *wire.UnhealthyEndpoint) string {
	text := strings.Join(h.Proxies, ",")
	if h.MoreProxies > 0 {
		text += fmt.Sprintf(" and %d more", h.MoreProxies)
	}
	return text
}

// MissingNodes returns a warning for each node whose proxies are missing from a result.
func MissingNodes(nodes []wire.MissingNode) (warnings []string) {
	for _, n := range nodes {
		warnings = append(warnings, Clean(fmt.Sprintf("the proxies that report to node %s are not included: %s", n.Node, n.Reason)))
	}
	return warnings
}

// TimeOrZero returns the time, or the zero time for nil.
func TimeOrZero(t *time.Time) time.Time {
	if t == nil {
		return time.Time{}
	}
	return *t
}

// maxNames is the number of names that NameSome lists.
const maxNames = 10

// NameSome returns the first names of a list, and counts the rest.
func NameSome(names []string) string {
	text := Clean(strings.Join(names[:min(len(names), maxNames)], ", "))
	if more := len(names) - maxNames; more > 0 {
		text += fmt.Sprintf(" and %d more", more)
	}
	return text
}
