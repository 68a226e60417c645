package policyapi

import (
	"bytes"
	"encoding/json"
	"strings"
)

// These are feature levels of package fsm, which ecpctl and the agent must not link.
const (
	LevelCanaries     = 14
	LevelAccess       = 16
	LevelApplications = 18
)

// RequiredLevel returns the lowest feature level at which all nodes understand a document of one of
// this package's kinds. Older nodes would refuse the fleet's next change, or serve it differently.
func RequiredLevel(document []byte) uint32 {
	var d struct {
		Metadata struct{ Annotations map[string]string }
		Spec     struct{ ExtAuth ExtAuth }
	}
	_ = json.Unmarshal(document, &d) // validation reports malformed documents
	switch {
	case hasApplicationSettings(d.Metadata.Annotations[AnnotationSettings]), d.Spec.ExtAuth.ContextExtensions != nil:
		return LevelApplications
	case bytes.Contains(document, []byte(`"`+AnnotationSettings+`"`)): // the annotation or the marker
		return LevelAccess
	}
	return LevelCanaries
}

// hasApplicationSettings reports whether the annotation is valid JSON with more than LevelAccess allows.
func hasApplicationSettings(text string) bool {
	var known struct {
		ExtAuth   struct{ URL, SignIn any }
		RateLimit struct{ BeforeLogin, IPv6Prefix any }
	}
	strict := json.NewDecoder(strings.NewReader(text))
	strict.DisallowUnknownFields()
	return json.Unmarshal([]byte(text), &known) == nil && strict.Decode(&known) != nil
}
