package manifest

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/internal/gateway/kinds"
)

// A cluster can have several installations of ingress-nginx, such as a public one and an internal one
// with an allow list. Each has a ConfigMap, and an IngressClass with the same labels.

// Installation identifies a Helm release of ingress-nginx. Empty fields are unknown.
type Installation struct{ name, instance, namespace string }

// InstallationOf returns the installation that the metadata of an object names.
func InstallationOf(labels, annotations map[string]string) Installation {
	return Installation{
		name:      labels["app.kubernetes.io/name"],
		instance:  labels["app.kubernetes.io/instance"],
		namespace: annotations["meta.helm.sh/release-namespace"],
	}
}

// Matches reports whether nothing says that two installations differ.
func (a Installation) Matches(b Installation) bool {
	agree := func(x, y string) bool { return x == "" || y == "" || x == y }
	return agree(a.name, b.name) && agree(a.instance, b.instance) && agree(a.namespace, b.namespace)
}

// IsNginxClass reports whether the spec.controller and the labels of an IngressClass name an
// installation of ingress-nginx.
func IsNginxClass(controller string, labels map[string]string) bool {
	isNginx := strings.Contains(controller, "nginx") || kinds.IsNginxConfigMap(labels, nil)
	return isNginx && labels["app.kubernetes.io/name"] != ""
}

// texts returns the fields with their values as strings.
func (f fields) texts() map[string]string {
	texts := map[string]string{}
	for key, value := range f {
		texts[key] = fmt.Sprint(cmp.Or[any](value, ""))
	}
	return texts
}

func (o *object) labelTexts() map[string]string { return o.child("metadata").child("labels").texts() }

func (o *object) installation() Installation {
	return InstallationOf(o.labelTexts(), o.annotations().texts())
}

func (o *object) isNginxSettings() bool {
	return o.is("ConfigMap") && kinds.IsNginxConfigMap(o.labelTexts(), slices.Collect(maps.Keys(o.child("data"))))
}

// classesOf returns the IngressClasses in the input that belong to the installation of a ConfigMap.
func (l *loader) classesOf(configMap *object) (classes []*object) {
	for _, o := range l.objects {
		if !o.is("IngressClass") || !IsNginxClass(o.child("spec").text("controller"), o.labelTexts()) {
			continue
		}
		if o.installation().Matches(configMap.installation()) {
			classes = append(classes, o)
		}
	}
	return classes
}

// replaces reports whether a Gateway replaces the installation with some IngressClasses, and whether
// the input decides that.
func (o *object) replaces(classes []*object) (replaces, decided bool) {
	served := o.servedClasses()
	if slices.ContainsFunc(classes, func(class *object) bool { return slices.Contains(served, class.name) }) {
		return true, true
	}
	// Any installation may have served the Ingresses without a class. It is a likely one if its class
	// is the default, or if the Gateway names no other.
	isDefault := func(class *object) bool {
		return class.annotations().texts()["ingressclass.kubernetes.io/is-default-class"] == "true"
	}
	isLikely := len(served) == 1 || slices.ContainsFunc(classes, isDefault)
	mayReplace := isLikely && slices.Contains(served, kinds.NoIngressClass)
	return false, len(classes) > 0 && !mayReplace
}

// checkNginxSettings compares each ConfigMap of ingress-nginx, which is not applied, with the Gateways
// that may replace its installation.
func (l *loader) checkNginxSettings(objects, gateways []*object) {
	for _, o := range objects {
		if !o.isNginxSettings() {
			continue
		}
		classes := l.classesOf(o)
		for _, g := range gateways {
			if l.Gateway != "" && g.id() != gatewayID(l.Gateway) {
				continue
			}
			if replaces, decided := g.replaces(classes); replaces || !decided {
				l.compareSettings(o, g, replaces || kinds.HasNginxName(o.labelTexts()))
			}
		}
	}
}

// compareSettings reports the access settings of a ConfigMap that a Gateway lacks. If they may not
// apply to it, they get only a notice, because --strict would refuse correct input for a warning.
func (l *loader) compareSettings(o, gateway *object, applies bool) {
	data := o.child("data").texts()
	for _, key := range slices.Sorted(maps.Keys(data)) {
		value := strings.TrimSpace(data[key])
		if !kinds.IsAccessKey(key) || value == "" || value == "false" || o.ignores(key) {
			continue
		}
		name := kinds.NginxPrefix + strings.TrimPrefix(key, "global-")
		switch carried := strings.TrimSpace(gateway.annotation(name)); {
		case carried == value:
		case !applies:
			l.notices = append(l.notices, o.Origin.finding("data."+key,
				"this setting concerns access, but is not applied; if the ConfigMap belongs to the controller that %s replaces, "+
					`use the Gateway from "envoy-control-plane ingress convert --gateway-only"; `+
					"otherwise, add its IngressClass to the input, or list the key in its annotation %s",
				gateway.id(), kinds.AnnotationIgnore))
		case carried == "":
			l.ok(o.errorf("data."+key, "this setting concerns access, but the ConfigMap is not applied, and %s lacks the annotation %s: "+
				`use the Gateway from "envoy-control-plane ingress convert --gateway-only", or list the key in the ConfigMap's annotation %s`,
				gateway.id(), name, kinds.AnnotationIgnore))
		default:
			l.warnings = append(l.warnings, o.Origin.finding("data."+key,
				"this value has no effect, because the ConfigMap is not applied; %s has another one in %s", gateway.id(), name))
		}
	}
}
