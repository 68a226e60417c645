package site

import (
	"slices"
	"strings"
)

// Types of the filters of a rule.
const (
	urlRewrite      = "URLRewrite"
	requestRedirect = "RequestRedirect"
)

// settingsKey returns the field that has the settings of a filter type.
func settingsKey(filterType string) string {
	if filterType == urlRewrite {
		return "urlRewrite"
	}
	return strings.ToLower(filterType[:1]) + filterType[1:]
}

// filterSettings returns the settings of a rule's filter of a type, or nil.
func filterSettings(r object, filterType string) object {
	for _, f := range list(r, "filters") {
		if settings := get[object](f, settingsKey(filterType)); settings != nil {
			return settings
		}
	}
	return nil
}

// editFilter changes the settings of a rule's filter. It adds a missing filter, and removes an empty one.
func editFilter(r object, filterType string, change func(settings object)) {
	key, filters := settingsKey(filterType), list(r, "filters")
	i := slices.IndexFunc(filters, func(f object) bool { return f[key] != nil })
	if i < 0 {
		i = len(filters)
		filters = append(filters, object{"type": filterType})
	}
	settings := at(filters[i], key)
	change(settings)
	if len(settings) == 0 {
		filters = slices.Delete(filters, i, i+1)
	}
	setList(r, "filters", filters)
}

func dropFilters(r object, drop func(filter object) bool) {
	setList(r, "filters", slices.DeleteFunc(list(r, "filters"), drop))
}

func isRedirectFilter(f object) bool { return f["type"] == requestRedirect }

// isApplicationFilter reports whether a filter is about a rule's backend. The others, such as header
// filters and raw filters, may protect the site.
func isApplicationFilter(f object) bool {
	return get[string](f, "extensionRef", "kind") == routeFilterKind || f["urlRewrite"] != nil || f["requestMirror"] != nil
}

// setList sets a field, or removes it if there are no items.
func setList[T any](o object, field string, items []T) {
	o[field] = items
	if len(items) == 0 {
		delete(o, field)
	}
}
