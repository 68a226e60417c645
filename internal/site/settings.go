package site

import (
	"encoding/json"

	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

// settingsField is where options find the value of [policyapi.AnnotationSettings] in a spec.
const settingsField = policyapi.AnnotationSettings

// optionSpec returns the spec of the site's document of a kind with its settings, or nil.
func (s site) optionSpec(kind string) object {
	d := s.decode(s.id(kind))
	spec := get[object](d, "spec")
	if text := get[string](d, "metadata", "annotations", settingsField); text != "" && spec != nil {
		var settings object
		err := json.Unmarshal([]byte(text), &settings)
		if spec[settingsField] = settings; err != nil || settings == nil {
			spec[settingsField] = text // removing it would open the site
		}
	}
	return spec
}

// writeTrafficSetting stores the value of a patch's field as a setting. The zero value removes it.
func writeTrafficSetting[T comparable](spec object, field, name string, value T) error {
	var zero T
	switch _, unreadable := spec[settingsField].(string); {
	case value == zero:
		delete(get[object](spec, settingsField), name)
	case unreadable:
		return invalid(field, "the annotation %s of the site's %s is not a JSON object; correct it first", settingsField, traffic)
	default:
		at(spec, settingsField)[name] = value
	}
	return nil
}

// takeSettings removes the settings from a result of optionSpec, and returns the annotation or "".
func takeSettings(spec object) string {
	defer delete(spec, settingsField)
	if settings := get[object](spec, settingsField); len(settings) > 0 {
		text, _ := json.Marshal(settings) // it has only JSON values
		return string(text)
	}
	return get[string](spec, settingsField)
}
