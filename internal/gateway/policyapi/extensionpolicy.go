package policyapi

import (
	"slices"
	"strings"
)

// KindExtensionPolicy is not supported. Its extensions may control access, so its targets must not be
// served without it, unless [MayFailOpen] or [ListsExtensionPolicy] says so.
const KindExtensionPolicy = "EnvoyExtensionPolicy"

// MayFailOpen reports whether the spec of an EnvoyExtensionPolicy lets requests pass while none of its
// extensions works. Lua scripts and dynamic modules have no such setting, and an unknown field may be
// a new type of extension.
func MayFailOpen(spec map[string]any) bool {
	isRequired := func(item any) bool {
		extension, _ := item.(map[string]any)
		return extension["failOpen"] != true && extension["shadowMode"] != true
	}
	for field, value := range spec {
		items, isList := value.([]any)
		switch field {
		case "targetRef", "targetRefs", "targetSelectors", "mergeType", "backends":
		case "wasm", "extProc":
			if value != nil && !isList || slices.ContainsFunc(items, isRequired) {
				return false
			}
		default:
			if value != nil && !isList || len(items) > 0 {
				return false
			}
		}
	}
	return true
}

// ListsExtensionPolicy reports whether a value of the annotation ecp.internal/ignore names a policy, as
// NAMESPACE/NAME or, if byName is set, as NAME. The kind may precede either.
func ListsExtensionPolicy(annotation, namespace, name string, byName bool) bool {
	for item := range strings.FieldsFuncSeq(annotation, func(r rune) bool { return r == ',' || r == '\n' }) {
		item = strings.TrimPrefix(strings.TrimSpace(item), KindExtensionPolicy+"/")
		if item == namespace+"/"+name || byName && item == name {
			return true
		}
	}
	return false
}
