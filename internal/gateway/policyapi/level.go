package policyapi

import (
	"bytes"
	"encoding/json"
	"strings"

	"github.com/org/envoy-control-plane/fsm"
)

// RequiredLevel returns the lowest feature level at which all nodes understand a document of one of
// this package's kinds. Older nodes would refuse the fleet's next change, or serve it differently.
func RequiredLevel(document []byte) uint32 {
	var d struct {
		Metadata struct{ Annotations map[string]string }
		Spec     struct {
			BackendSpec

			ExtAuth ExtAuth
		}
	}
	_ = json.Unmarshal(document, &d) // validation reports malformed documents
	switch {
	case hasApplicationSettings(d.Metadata.Annotations[AnnotationSettings]):
		return fsm.LevelApplications
	case d.Spec.ExtAuth.ContextExtensions != nil, d.Spec.TLS == nil && d.Spec.Speaks("ws") && d.Spec.Speaks("wss") && !d.Spec.Speaks("h2c"):
		return fsm.LevelApplications
	case bytes.Contains(document, []byte(`"`+AnnotationSettings+`"`)): // the annotation or the marker
		return fsm.LevelAccess
	}
	return fsm.LevelCanaries
}

// hasApplicationSettings reports whether the annotation is valid JSON with more than [fsm.LevelAccess] allows.
func hasApplicationSettings(text string) bool {
	var known struct {
		ExtAuth   struct{ URL, SignIn any }
		RateLimit struct{ BeforeLogin, IPv6Prefix any }
	}
	strict := json.NewDecoder(strings.NewReader(text))
	strict.DisallowUnknownFields()
	return json.Unmarshal([]byte(text), &known) == nil && strict.Decode(&known) != nil
}
