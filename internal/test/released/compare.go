package released

import (
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
)

// Missing compares two answers of the REST API, as decoded JSON. It returns where the new one lacks
// something of the old one, or has another value. More fields are fine.
func Missing(old, now any) []string { return missing("", old, now) }

func missing(at string, old, now any) []string {
	switch old := old.(type) {
	case map[string]any:
		now, ok := now.(map[string]any)
		if !ok {
			break
		}
		var all []string
		for _, name := range slices.Sorted(maps.Keys(old)) {
			all = append(all, missing(at+"."+name, old[name], now[name])...)
		}
		return all
	case []any:
		now, ok := now.([]any)
		if !ok || len(now) != len(old) {
			break
		}
		var all []string
		for i := range old {
			all = append(all, missing(fmt.Sprintf("%s[%d]", at, i), old[i], now[i])...)
		}
		return all
	}
	if reflect.DeepEqual(old, now) {
		return nil
	}
	return []string{fmt.Sprintf("%s was %.300s, is %.300s", strings.TrimPrefix(at, "."), text(old), text(now))}
}

func text(value any) string {
	out, err := json.Marshal(value)
	if err != nil {
		return err.Error()
	}
	return string(out)
}
