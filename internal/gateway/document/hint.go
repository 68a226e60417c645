package document

import (
	"regexp"
	"strings"

	"github.com/org/envoy-control-plane/internal/envoy/envoyfile"
)

// alternative says what to use instead of a field of the experimental channel.
func alternative(field string) string {
	const raw = " in a raw TypedExtensionConfig, and name it in an ExtensionRef filter"
	switch field {
	case "sessionPersistence":
		return "put Envoy's stateful_session filter" + raw
	case "externalAuth":
		return "put Envoy's ext_authz filter" + raw
	}
	return "name the Gateway in each route's parentRefs" // defaultScope and useDefaultGateways
}

var hostnameField = regexp.MustCompile(`\.hostname(s\[\d+\])?$`)

// valueHint returns a better explanation of an invalid string than the schema's, or "".
func valueHint(path, value, detail string) string {
	if hint := envoyfile.Template(value); hint != "" {
		return hint
	}
	pattern, ok := strings.CutPrefix(detail, "should match ")
	switch {
	case ok && strings.Contains(pattern, "(h|m|s|ms)"):
		return "should be a duration such as 30s, 500ms or 1h30m"
	case ok && strings.Contains(pattern, "Ki|Mi|Gi"):
		return "should be a size such as 4096, 64Ki or 10Mi"
	case !ok || !hostnameField.MatchString(path):
		return ""
	case strings.Contains(value, "$"):
		return "this is a template: fill in its variables first"
	case strings.Contains(pattern, `\*`):
		return "should match the form shop.example.com or *.example.com: lowercase ASCII, without a scheme, port or path"
	}
	return "should match the form shop.example.com: lowercase ASCII, without a wildcard, scheme, port or path"
}
