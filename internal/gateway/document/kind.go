package document

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	apivalidation "k8s.io/apimachinery/pkg/api/validation"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/envoy/lint"
	"github.com/org/envoy-control-plane/internal/gateway/kinds"
)

const (
	gatewayVersion = gatewayv1.GroupName + "/v1"
	// ListenerSet was XListenerSet in this group before Gateway API 1.5, with the same fields.
	experimentalGroup = "gateway.networking.x-k8s.io"
)

var gatewayVersions = regexp.MustCompile(`^gateway\.networking\.k8s\.io/v1((alpha|beta)[1-9])?$`)

func isCore(kind string) bool {
	k, ok := kinds.Lookup(kind)
	return ok && k.Group == ""
}

// nameRule returns the rule for the names of a kind. Unlike in Kubernetes, the name of a Service may
// contain dots, because it never becomes a DNS label and `ecpctl expose` names it after a host.
func nameRule(kind string) apivalidation.ValidateNameFunc {
	if kind == "Namespace" {
		return apivalidation.ValidateNamespaceName
	}
	return apivalidation.NameIsDNSSubdomain
}

// CheckID reports why a string is not a document ID, or "" if it is one.
func CheckID(id string) string {
	const form = `a document ID is KIND/NAMESPACE/NAME, such as "HTTPRoute/default/shop", or Namespace/NAME`
	parts := strings.SplitN(id, "/", 4)
	kind, name := parts[0], parts[len(parts)-1]
	switch {
	case len(parts) == 1:
		return form
	case newObject(kind) == nil:
		return unsupportedKind(kind)
	case kind == "Namespace" && len(parts) != 2, kind != "Namespace" && len(parts) != 3:
		return form
	}
	if kind != "Namespace" {
		if reasons := apivalidation.ValidateNamespaceName(parts[1], false); len(reasons) > 0 {
			return fmt.Sprintf("invalid namespace %q: %s", shorten(parts[1]), reasons[0])
		}
	}
	if reasons := nameRule(kind)(name, false); len(reasons) > 0 {
		return fmt.Sprintf("invalid name %q: %s", shorten(name), reasons[0])
	}
	return ""
}

func unsupportedKind(kind string) string {
	return fmt.Sprintf("kind %q is not supported; the supported kinds are %s%s", shorten(kind),
		strings.Join(kinds.Names(), ", "), lint.Suggestion(lint.ClosestName(kind, slices.Values(kinds.Names()))))
}

// convertToV1 rewrites an object of a supported kind as version v1, and returns its kind.
func convertToV1(object map[string]any) (string, []wire.FieldError) {
	kind, _ := object["kind"].(string)
	version, _ := object["apiVersion"].(string)
	if kind == "XListenerSet" && version == experimentalGroup+"/v1alpha1" {
		kind, version = "ListenerSet", gatewayVersion
	}
	k, supported := kinds.Lookup(kind)
	want := k.APIVersion()
	if k.Group == kinds.GatewayGroup && gatewayVersions.MatchString(version) {
		version = want
	}
	switch {
	case kind == "":
		return "", refuse("kind", "is required; the supported kinds are %s", strings.Join(kinds.Names(), ", "))
	case kind == "Secret":
		return "", refuse("kind", "a Secret cannot be a document, because documents are not encrypted; write it to "+
			"the secret store with `ecpctl apply -f`, `ecpctl secrets put` or PUT /secrets/{name}")
	case strings.HasSuffix(kind, "List"):
		return "", refuse("kind", "send each item of a list as its own document; the supported kinds are %s",
			strings.Join(kinds.Names(), ", "))
	case !supported:
		return "", refuse("kind", "%s", unsupportedKind(kind))
	case version == "":
		return "", refuse("apiVersion", "is required; use %q for kind %s", want, kind)
	case version != want:
		return "", refuse("apiVersion", "%q is not supported; use %q for kind %s", shorten(version), want, kind)
	}
	object["kind"], object["apiVersion"] = kind, version

	spec := child(object, "spec")
	for _, ref := range slices.Concat(items(spec, "parentRefs"), items(spec, "from")) {
		if ref["group"] == experimentalGroup && ref["kind"] == "XListenerSet" {
			ref["group"], ref["kind"] = gatewayv1.GroupName, "ListenerSet"
		}
	}
	return kind, nil
}

// versionHint explains an error in a field that an alpha version may have allowed, or returns "".
// Beta versions have the same schemas as v1.
func versionHint(kind, version, path string) string {
	_, version, _ = strings.Cut(version, "/")
	if !strings.Contains(version, "alpha") {
		return ""
	}
	var change string
	switch {
	case kind == "TLSRoute" && path == "spec.hostnames":
		change = "requires hostnames, and allows only DNS names"
	case path == "spec.rules" && (kind == "TLSRoute" || kind == "TCPRoute" || kind == "UDPRoute"):
		change = "allows exactly one rule; list all backendRefs in it"
	case kind == "BackendTLSPolicy" && (path == "spec.targetRef" || path == "spec.tls"):
		change = "has targetRefs and validation instead of targetRef and tls"
	default:
		return ""
	}
	return fmt.Sprintf(" (%s is read as v1, which %s)", version, change)
}
