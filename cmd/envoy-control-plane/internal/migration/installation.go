package migration

import (
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/org/envoy-control-plane/cmd/internal/manifest"
	"github.com/org/envoy-control-plane/cmd/internal/printable"
	"github.com/org/envoy-control-plane/internal/gateway/kinds"
)

// auxiliary matches the names of ingress-nginx's other ConfigMaps, which have the same labels.
var auxiliary = regexp.MustCompile(`(^|-)(tcp|udp)(-services)?$|-custom-(add|proxy)-headers$`)

func (in *input) addConfigMap(o *object, at manifest.Origin) error {
	meta, keys := o.meta(), slices.Collect(maps.Keys(o.Data))
	switch {
	case !kinds.IsNginxConfigMap(meta.Labels, keys):
		if slices.ContainsFunc(keys, kinds.IsAccessKey) {
			in.warnings = append(in.warnings, at.Position()+": the ConfigMap "+meta.Name+" has access rules, but is not read; "+
				"if it belongs to the controller that you replace, give it the label app.kubernetes.io/name: ingress-nginx")
		}
	case auxiliary.MatchString(meta.Name):
		if len(o.Data) > 0 {
			in.warnings = append(in.warnings, at.Position()+": the ports or headers in the ConfigMap "+meta.Name+" are not converted")
		}
	default:
		configMap := &corev1.ConfigMap{ObjectMeta: meta, Data: o.Data.strings()}
		in.configMaps = append(in.configMaps, configMap)
		in.origins[configMap] = at
	}
	return nil
}

// addIngressClass keeps the classes whose labels name an installation of ingress-nginx.
func (in *input) addIngressClass(o *object, _ manifest.Origin) error {
	var spec struct{ Controller string }
	_ = json.Unmarshal(o.Spec, &spec) // without a spec, the labels decide
	meta := o.meta()
	if manifest.IsNginxClass(spec.Controller, meta.Labels) {
		in.ingressClasses = append(in.ingressClasses, meta)
	}
	return nil
}

// sameInstallation reports whether nothing says that two objects are from different Helm releases.
func sameInstallation(a, b metav1.ObjectMeta) bool {
	return manifest.InstallationOf(a.Labels, a.Annotations).Matches(manifest.InstallationOf(b.Labels, b.Annotations))
}

// controllerConfigMaps returns the ConfigMaps without those of other components. Users can relabel
// the controller's own, so those with access rules stay, and all do if none would be left.
func (in *input) controllerConfigMaps() []*corev1.ConfigMap {
	kept := slices.DeleteFunc(slices.Clone(in.configMaps), func(c *corev1.ConfigMap) bool {
		return kinds.IsOtherComponent(c.Labels) && !slices.ContainsFunc(slices.Collect(maps.Keys(c.Data)), kinds.IsAccessKey)
	})
	if len(kept) == 0 {
		return slices.Clone(in.configMaps)
	}
	return kept
}

// selectConfigMap sets the ConfigMap of the installation that serves some classes. It never guesses,
// because another one would lack the allow list or the login for all Ingresses.
func (in *input) selectConfigMap(classes []string) error {
	if len(in.configMaps) == 0 {
		in.warnings = append(in.warnings, "the input has no ConfigMap with the label app.kubernetes.io/name: ingress-nginx; "+
			"add it, because it can have an allow list or a login for all Ingresses")
		return nil
	}
	candidates := in.controllerConfigMaps()
	var matched []string
	for _, class := range in.ingressClasses {
		if slices.Contains(classes, class.Name) {
			matched = append(matched, class.Name)
			candidates = slices.DeleteFunc(candidates, func(c *corev1.ConfigMap) bool { return !sameInstallation(c.ObjectMeta, class) })
		}
	}
	switch len(candidates) {
	case 0:
		return fmt.Errorf("no ConfigMap of ingress-nginx belongs to the installation of the IngressClass %s; the input has %s; "+
			"select the classes of one installation with --class, and add its ConfigMap", strings.Join(matched, " and "), in.describe(in.configMaps))
	case 1:
		in.ConfigMap = candidates[0]
		return nil
	}
	return fmt.Errorf("the input has several ConfigMaps of ingress-nginx: %s; keep only that of the controller that you replace, "+
		`or add the output of "kubectl get ingressclass -o yaml", and select its class with --class`, in.describe(candidates))
}

func (in *input) describe(configMaps []*corev1.ConfigMap) string {
	var names []string
	for _, c := range configMaps {
		names = append(names, fmt.Sprintf("%s/%s (%s)", c.Namespace, c.Name, in.origins[c].Position()))
	}
	return printable.Line(strings.Join(names, ", "))
}
