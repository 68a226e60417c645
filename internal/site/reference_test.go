package site

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
)

func TestDeleteKeepsReferencedBackend(t *testing.T) {
	const (
		backend = `{"name": "a.test", "port": 80}`
		mirror  = `"filters": [{"type": "RequestMirror", "requestMirror": {"backendRef": ` + backend + `}}]`
	)
	for name, c := range map[string]struct {
		kind, spec string
		inUse      bool
	}{
		"backend":              {"HTTPRoute", `{"rules": [{"backendRefs": [` + backend + `]}]}`, true},
		"mirror of a rule":     {"HTTPRoute", `{"rules": [{` + mirror + `}]}`, true},
		"mirror of a backend":  {"GRPCRoute", `{"rules": [{"backendRefs": [{"name": "b", ` + mirror + `}]}]}`, true},
		"authorization server": {"SecurityPolicy", `{"extAuth": {"http": {"backendRefs": [` + backend + `]}}}`, true},
		"JWKS server":          {"SecurityPolicy", `{"jwt": {"providers": [{"remoteJWKS": {"backendRefs": [` + backend + `]}}]}}`, true},
		"backend of Ingress":   {"Ingress", `{"defaultBackend": {"service": {"name": "a.test", "port": {"number": 80}}}}`, true},
		"another namespace":    {"SecurityPolicy", `{"extAuth": {"http": {"backendRefs": [{"name": "a.test", "namespace": "b"}]}}}`, false},
		"another kind":         {"SecurityPolicy", `{"extAuth": {"http": {"backendRefs": [{"name": "a.test", "kind": "Backend"}]}}}`, false},
		"Secret":               {"SecurityPolicy", `{"basicAuth": {"users": {"name": "a.test"}}}`, false},
		"not a reference":      {"HTTPRoute", `{"rules": [{"name": "a.test"}]}`, false},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFleet(t)
			user := c.kind + "/default/other"
			f.stored[user] = []byte(`{"kind": "` + c.kind + `", "metadata": {"name": "other", "namespace": "default"}, "spec": ` + c.spec + `}`)

			_, err := (&Change{Host: "a.test"}).Plan(f.stored)
			refusal, refused := errors.AsType[*Error](err)
			if refused != c.inUse {
				t.Fatalf("got the error %v, want a refusal: %t", err, c.inUse)
			}
			if refused && (refusal.Code != wire.CodeInUse || !strings.Contains(err.Error(), user)) {
				t.Errorf("got %s: %v, want in_use with the name %s", refusal.Code, err, user)
			}

			forced, err := (&Change{Host: "a.test", Force: true}).Plan(f.stored)
			if err != nil || !slices.Contains(forced.Delete, serviceID) {
				t.Errorf("force does not remove the Service: %v", err)
			}
		})
	}
}
