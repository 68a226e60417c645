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
// on its Service. Those for a Service's own load balancer say nothing about the Ingress. Nor does
// cloud.google.com/neg, which GKE adds to every Service; its status appears once a load balancer uses it.
var otherController = regexp.MustCompile(`^(` +
	`([^/]*\.)?(ingress\.[^/]*|konghq\.com|haproxy[^/]*|traefik[^/]*|projectcontour\.io|nginx\.(org|com)|apisix[^/]*|higress\.io|zalando\.org)/|` +
	`kubernetes\.io/ingress\.|` +
	`(beta\.)?cloud\.google\.com/(backend-config|neg-status|app-protocols)|` +
	`networking\.gke\.io/(managed-certificates|v1beta1\.FrontendConfig))`)

// foreignAnnotation returns the first annotation of another controller that is not harmless, or "".
func foreignAnnotation(annotations map[string]string, ignored []string, harmless func(key string) bool) string {
	for _, key := range slices.Sorted(maps.Keys(annotations)) {
		domain, name, _ := strings.Cut(key, "/")
		ours := ingress.IsSetting(key) || key == kinds.AnnotationIngressClass || strings.HasSuffix(domain, kinds.OwnGroup)
		dropped := slices.Contains(ignored, key) || slices.Contains(ignored, name)
		if ours || dropped || harmless(key) {
			continue
		}
		if otherController.MatchString(key) {
			return key
		}
	}
	return ""
}

// signOfOtherController describes an annotation that another controller has on an Ingress or on one of
// its Services, or returns "".
func (in *input) signOfOtherController(x *ingress.Ingress) string {
	ignored := strings.FieldsFunc(x.Annotations[kinds.AnnotationIgnore], func(r rune) bool { return r == ',' || r == ' ' })
	// The converter blocks an Ingress for an access rule with the legacy prefix, but does not see those of a Service.
	harmlessOnService := func(key string) bool { return ingress.HasLegacyPrefix(key) && !kinds.IsForeignAccess(key) }
	if key := foreignAnnotation(x.Annotations, ignored, ingress.HasLegacyPrefix); key != "" {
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
		if key := foreignAnnotation(in.serviceAnnotations[x.Namespace+"/"+name], ignored, harmlessOnService); key != "" {
			return "its Service " + name + " has the annotation " + key
		}
	}
	return ""
}

// checkClassless warns of the Ingresses without a class, which --class has not confirmed. If only the
// default has selected them, it also records those that another controller seems to serve. A Gateway
// in the input may list them on purpose, so it never causes a failure.
func (in *input) checkClassless(classes []string, byDefault bool) {
	var contested, others []string
	in.contested = map[*ingress.Ingress]string{}
	for _, x := range in.Ingresses {
		if x.Class() != kinds.NoIngressClass {
			continue
		}
		name, sign := x.Namespace+"/"+x.Name, in.signOfOtherController(x)
		switch {
		case sign == "":
			others = append(others, name)
		case byDefault:
			in.contested[x] = sign
			others = append(others, name)
		default:
			contested = append(contested, name+" ("+sign+", so another controller may serve and protect it)")
		}
	}
	slices.Sort(contested)
	slices.Sort(others)
	names := slices.Concat(contested, others)
	if len(names) == 0 {
		return
	}
	if more := len(names) - maxNamed; more > 0 {
		names = append(names[:maxNamed], fmt.Sprintf("and %d more", more))
	}
	whose, skip := "the default classes", "use --class nginx"
	if !byDefault {
		whose = "the Gateway's classes"
		skip = "remove _ from its annotation " + kinds.AnnotationIngressClasses
	}
	in.warnings = append(in.warnings, fmt.Sprintf("%s include the Ingresses without a class, which ingress-nginx ignores by default: "+
		"%s; %s to skip them, or pass --class %s to confirm them", whose, strings.Join(names, ", "), skip, strings.Join(classes, ",")))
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
