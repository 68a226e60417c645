package envoyfile

import (
	"maps"
	"slices"
	"strings"
	"unicode"
)

// object is a JSON object.
type object map[string]any

// field returns a field, which may be written in snake or in camel case.
func (o object) field(name string) any {
	if v, ok := o[name]; ok {
		return v
	}
	return o[camel(name)]
}

func (o object) object(name string) object {
	m, _ := o.field(name).(map[string]any)
	return m
}

func (o object) text(name string) string {
	s, _ := o.field(name).(string)
	return s
}

func (o object) remove(name string) {
	delete(o, name)
	delete(o, camel(name))
}

// take removes a field and returns its value.
func (o object) take(name string) (v any, ok bool) {
	if _, ok = o[name]; !ok {
		_, ok = o[camel(name)]
	}
	v = o.field(name)
	o.remove(name)
	return v, ok
}

// set stores a value at a path of fields, and creates the objects on the way.
func (o object) set(v any, path ...string) {
	for _, name := range path[:len(path)-1] {
		if o.object(name) == nil {
			o.remove(name)
			o[name] = keys{}
		}
		o = o.object(name)
	}
	o.remove(path[len(path)-1])
	o[path[len(path)-1]] = v
}

// add appends to a list.
func (o object) add(name string, v any) {
	var all []any
	if there, ok := o.take(name); ok {
		all = list(there)
	}
	o[name] = append(all, v)
}

// typeName returns the name in the @type.
func (o object) typeName() string {
	url := o.text("@type")
	return url[strings.LastIndexByte(url, '/')+1:]
}

// camel turns cluster_name into clusterName.
func camel(name string) string {
	words := strings.Split(name, "_")
	for i, word := range words[1:] {
		words[i+1] = strings.ToUpper(word[:1]) + word[1:]
	}
	return strings.Join(words, "")
}

// Snake turns clusterName into cluster_name.
func Snake(name string) string {
	if strings.ToLower(name) == name {
		return name
	}
	var out strings.Builder
	for _, r := range name {
		if unicode.IsUpper(r) {
			out.WriteByte('_')
		}
		out.WriteRune(unicode.ToLower(r))
	}
	return out.String()
}

// visit calls do for v and each object below it, with the name of its field. do may change the object: its fields come after it.
func visit(key string, v any, do func(key string, o object)) {
	switch v := v.(type) {
	case map[string]any:
		do(key, v)
		for _, name := range slices.Sorted(maps.Keys(v)) {
			visit(name, v[name], do)
		}
	case []any:
		for _, item := range v {
			visit(key, item, do)
		}
	}
}
