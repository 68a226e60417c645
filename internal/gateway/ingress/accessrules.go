package ingress

import (
	"encoding/json"
	"regexp"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/gateway/kinds"
)

var otherAccessName = regexp.MustCompile(`^((enable-)?global-auth|satisfy|ssl-passthrough)|snippet|modsecurity|owasp`)

// concernsAccess reports whether an annotation decides who may reach a backend, or blocks an Ingress
// because it may. The name has no prefix.
func concernsAccess(name string) bool {
	return authOrRange.MatchString(name) || kinds.IsAccessKey(name) || otherAccessName.MatchString(name)
}

// AccessRules returns the annotations of an Ingress or Gateway that concern access, as text to compare.
// It is empty if there are none.
func AccessRules(annotations map[string]string) string {
	var rules []string
	for key, text := range annotations {
		name, ours := strings.CutPrefix(key, prefix)
		if a, _ := classifyForeign(key); ours && concernsAccess(name) || !ours && a.effect == Blocked {
			rules = append(rules, key+"="+text)
		}
	}
	if rules == nil {
		return ""
	}
	slices.Sort(rules)
	return toJSON(append(rules, annotations[ignoreAnnotation]))
}

// StoredAccessRules is like [AccessRules], for the body of a stored document, which may be nil.
func StoredAccessRules(body []byte) string {
	var stored fsmpb.Document
	var object struct {
		Metadata struct{ Annotations map[string]string }
	}
	if proto.Unmarshal(body, &stored) == nil {
		_ = json.Unmarshal(stored.GetJson(), &object) // it is valid, or absent
	}
	return AccessRules(object.Metadata.Annotations)
}
