package migration

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/cmd/internal/printable"
	"github.com/org/envoy-control-plane/internal/gateway/ingress"
	"github.com/org/envoy-control-plane/internal/gateway/kinds"
)

// The default classes include the Ingresses without one, which ingress-nginx ignores unless it is told
// otherwise. Another controller may serve them, and its load balancer may be their only login.

// maxNamed is the number of Ingresses that one message names.
const maxNamed = 5

// otherController matches the annotations that other Ingress controllers read or write, on an Ingress or
// on its Service. Those for a Service's own load balancer say nothing about the Ingress.
var otherController = regexp.MustCompile(`^(` +
	`([^/]*\.)?(ingress\.[^/]*|konghq\.com|haproxy[^/]*|traefik[^/]*|projectcontour\.io|nginx\.(org|com)|apisix[^/]*|higress\.io|zalando\.org)/|` +
	`kubernetes\.io/ingress\.|` +
	`(beta\.)?cloud\.google\.com/(backend-config|neg|app-protocols)|` +
	`networking\.gke\.io/(managed-certificates|v1beta1\.FrontendConfig))`)

// foreignAnnotation returns the first annotation of another controller, or "".
func foreignAnnotation(annotations map[string]string, ignored []string) string {
	for _, key := range slices.Sorted(maps.Keys(annotations)) {
		domain, name, _ := strings.Cut(key, "/")
		ours := ingress.IsSetting(key) || key == kinds.AnnotationIngressClass || strings.HasSuffix(domain, kinds.OwnGroup)
		dropped := slices.Contains(ignored, key) || slices.Contains(ignored, name)
		if !ours && !dropped && otherController.MatchString(key) {
			return key
		}
	}
	return ""
}

// signOfOtherController describes an annotation that another controller has on an Ingress or on one of
// its Services, or returns "".
func (in *input) signOfOtherController(x *ingress.Ingress) string {
	ignored := strings.FieldsFunc(x.Annotations[kinds.AnnotationIgnore], func(r rune) bool { return r == ',' || r == ' ' })
	if key := foreignAnnotation(x.Annotations, ignored); key != "" {
		return "it has the annotation " + key
	}
	var services []string
	if backend := x.Spec.DefaultBackend; backend != nil {
		services = append(services, backend.Service.Name)
	}
	for _, rule := range x.Spec.Rules {
		for _, path := range rule.HTTP.Paths {
			services = append(services, path.Backend.Service.Name)
		}
	}
	for _, name := range services {
		if key := foreignAnnotation(in.serviceAnnotations[x.Namespace+"/"+name], ignored); key != "" {
			return "its Service " + name + " has the annotation " + key
		}
	}
	return ""
}

// checkClassless warns of the Ingresses without a class, which only the default has selected, and
// records those that another controller seems to serve.
func (in *input) checkClassless() {
	var names []string
	in.contested = map[*ingress.Ingress]string{}
	for _, x := range in.Ingresses {
		if x.Class() != kinds.NoIngressClass {
			continue
		}
		names = append(names, x.Namespace+"/"+x.Name)
		if sign := in.signOfOtherController(x); sign != "" {
			in.contested[x] = sign
		}
	}
	if names == nil {
		return
	}
	slices.Sort(names)
	if more := len(names) - maxNamed; more > 0 {
		names = append(names[:maxNamed], fmt.Sprintf("and %d more", more))
	}
	in.warnings = append(in.warnings, "the default classes include the Ingresses without a class, which ingress-nginx ignores by default: "+
		strings.Join(names, ", ")+"; use --class nginx to skip them, or --class nginx,_ to confirm them")
}

// blockContested blocks the Ingresses that another controller seems to serve. The error also stops a
// command that prints only the Gateway, which would serve them.
func (m *migration) blockContested() (err error) {
	const advice = "--class nginx to skip the Ingresses without a class, or --class nginx,_ to serve them without that controller's access control"
	for _, r := range m.Reports {
		sign := m.contested[r.Ingress]
		if sign == "" {
			continue
		}
		r.Findings = append(r.Findings, ingress.Finding{Field: "spec", Effect: ingress.Blocked, Detail: fmt.Sprintf(
			"The Ingress has no class, and another controller may serve it, because %s. Use %s.", sign, advice)})
		if err == nil {
			err = fmt.Errorf("the Ingress %s has no class, and another controller may serve it, because %s; use %s",
				printable.Line(r.Ingress.Namespace+"/"+r.Ingress.Name), printable.Line(sign), advice)
		}
	}
	return err
}
