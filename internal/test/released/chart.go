package released

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/getkin/kin-openapi/openapi3"
	"sigs.k8s.io/yaml"
)

// Values returns the facts of a chart's values, from values.yaml and values.schema.json.
func Values(values, schema []byte) ([]string, error) {
	var defaults map[string]any
	if err := yaml.Unmarshal(values, &defaults); err != nil {
		return nil, fmt.Errorf("read the values: %w", err)
	}
	allowed := &openapi3.SchemaRef{}
	if err := json.Unmarshal(schema, allowed); err != nil {
		return nil, fmt.Errorf("read the schema: %w", err)
	}
	a := &apiFacts{seen: map[string]bool{}}
	a.schema(request, "values", allowed)
	a.defaults("values", defaults)
	return a.facts, nil
}

func (a *apiFacts) defaults(subject string, value any) {
	if fields, ok := value.(map[string]any); ok && len(fields) > 0 {
		for name, field := range fields {
			a.defaults(subject+"."+name, field)
		}
		return
	}
	a.add(subject, "default %s", compact(value))
}

// fixed are the fields that Kubernetes refuses to change, by kind.
var fixed = map[string][]string{
	"StatefulSet": {"podManagementPolicy", "selector", "serviceName", "volumeClaimTemplates"},
	"Service":     {"clusterIP"},
}

// Objects returns the facts of Kubernetes objects that an update cannot change: their names, their fixed fields, and the
// ports of services, under which others know them.
func Objects(manifests string) ([]string, error) {
	var facts []string
	for text := range strings.SplitSeq("\n"+manifests, "\n---") {
		var o struct {
			Kind     string
			Metadata struct{ Name string }
			Spec     map[string]any
		}
		if err := yaml.Unmarshal([]byte(text), &o); err != nil {
			return nil, fmt.Errorf("read a manifest: %w", err)
		}
		if fixed[o.Kind] == nil {
			continue
		}
		name := o.Kind + " " + o.Metadata.Name
		for _, field := range fixed[o.Kind] {
			facts = append(facts, fmt.Sprintf("%s: %s %s", name, field, compact(o.Spec[field])))
		}
		ports, _ := o.Spec["ports"].([]any)
		for _, port := range ports {
			p, _ := port.(map[string]any)
			facts = append(facts, fmt.Sprintf("%s: port %v %v", name, p["name"], p["port"]))
		}
	}
	slices.Sort(facts)
	return facts, nil
}

func compact(value any) string {
	text, err := json.Marshal(value)
	if err != nil {
		return err.Error()
	}
	return string(text)
}
