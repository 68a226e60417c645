package migration

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"
	kjson "sigs.k8s.io/json"

	"github.com/org/envoy-control-plane/cmd/internal/manifest"
	"github.com/org/envoy-control-plane/internal/gateway/ingress"
	"github.com/org/envoy-control-plane/internal/gateway/kinds"
)

// input has the objects in the files that a conversion needs.
type input struct {
	ingress.Input

	// services and secrets have keys of the form NAMESPACE/NAME.
	services map[string]*corev1.ServiceSpec
	secrets  map[string]*secretFacts
	// documents has the Ingresses and Services as they are in the files.
	documents []inputDocument
	// streams has the TCP and UDP ports of all installations.
	streams []*streamPorts
	// serviceAnnotations has the same keys as services.
	serviceAnnotations map[string]map[string]string
	// allServices are in the order of the input.
	allServices []*inputService
	// configMaps and ingressClasses are those of all installations of ingress-nginx.
	configMaps     []*corev1.ConfigMap
	ingressClasses []metav1.ObjectMeta
	// contested says, for some Ingresses without a class, why another controller seems to serve them.
	contested map[*ingress.Ingress]string
	// origins has the position of each Ingress, each ConfigMap, the Gateway, and the findings about ports.
	origins  map[any]manifest.Origin
	warnings []string
}

// object has the fields that need no knowledge of the kind. Decoding them leniently accepts files that
// kubectl would refuse for a missing pair of quotes.
type object struct {
	APIVersion string `json:"apiVersion"`
	Kind       string `json:"kind"`
	Metadata   struct {
		Namespace         scalar      `json:"namespace"`
		Name              scalar      `json:"name"`
		CreationTimestamp metav1.Time `json:"creationTimestamp"`
		Labels            scalars     `json:"labels"`
		Annotations       scalars     `json:"annotations"`
	} `json:"metadata"`
	Type       any             `json:"type"`
	Spec       json.RawMessage `json:"spec"`
	Data       scalars         `json:"data"`
	StringData scalars         `json:"stringData"`
}

// scalar is a string, or the text of a number or boolean.
type scalar string

func (s *scalar) UnmarshalJSON(raw []byte) error {
	switch raw[0] {
	case '{', '[':
		return errors.New("the value is not a scalar")
	case '"', 'n':
		return json.Unmarshal(raw, (*string)(s))
	}
	*s = scalar(raw)
	return nil
}

type scalars map[string]scalar

func (s scalars) strings() map[string]string {
	out := make(map[string]string, len(s))
	for key, value := range s {
		out[key] = string(value)
	}
	return out
}

func (o *object) meta() metav1.ObjectMeta {
	m := o.Metadata
	return metav1.ObjectMeta{
		Namespace: cmp.Or(string(m.Namespace), metav1.NamespaceDefault), Name: string(m.Name), CreationTimestamp: m.CreationTimestamp,
		Labels: m.Labels.strings(), Annotations: m.Annotations.strings(),
	}
}

func read(files manifest.Input) (*input, error) {
	in := &input{origins: map[any]manifest.Origin{}, serviceAnnotations: map[string]map[string]string{}}
	in.services, in.secrets = map[string]*corev1.ServiceSpec{}, map[string]*secretFacts{}
	in.Service = func(namespace, name string) *corev1.ServiceSpec { return in.services[namespace+"/"+name] }
	in.Secret = in.describeSecret
	documents, warnings, err := files.Objects()
	for _, warning := range warnings {
		in.warnings = append(in.warnings, manifest.Describe(warning))
	}
	errs, seen := []error{err}, map[string]manifest.Origin{}
	for _, d := range documents {
		var o object
		err := decode(d.Origin, "", d.Raw, &o)
		if err != nil { // the decoder may have stopped before the kind
			_ = json.Unmarshal(d.Raw, &struct{ APIVersion, Kind *string }{&o.APIVersion, &o.Kind})
		}
		add := in.readerFor(&o)
		if add == nil {
			continue
		}
		if strings.EqualFold(o.Kind, kinds.Ingress) {
			err = cmp.Or(manifest.CheckIngress(d), err, unknownField(d))
		}
		if err == nil {
			err = add(&o, d.Origin)
		}
		key := o.meta().Namespace + "/" + o.meta().Name
		id := o.Kind + " " + key
		if first, repeated := seen[id]; repeated && o.Kind == "Ingress" && err == nil {
			err = d.Origin.Errorf("%s already defines the %s; rename or remove one of them", first.Position(), id)
		}
		if o.Kind == kinds.Ingress || o.Kind == "Service" {
			in.documents = append(in.documents, inputDocument{Document: d, kind: o.Kind, key: key})
		}
		seen[id] = d.Origin
		errs = append(errs, err)
	}
	return in, errors.Join(errs...)
}

// unknownField returns an error for the first such field outside the spec. It could hold the annotations.
func unknownField(d manifest.Document) error {
	var fields struct {
		metav1.TypeMeta

		Metadata struct {
			metav1.ObjectMeta

			Namespace   any `json:"namespace"`
			Name        any `json:"name"`
			Labels      any `json:"labels"`
			Annotations any `json:"annotations"`
		} `json:"metadata"`
		Spec   json.RawMessage `json:"spec"`
		Status json.RawMessage `json:"status"`
	}
	return decodeStrictly(d.Origin, "", d.Raw, &fields, kjson.DisallowUnknownFields)
}

// readerFor returns the method for an object's kind, or nil if the kind is irrelevant.
func (in *input) readerFor(o *object) func(*object, manifest.Origin) error {
	switch group, _, _ := strings.Cut(o.APIVersion, "/"); {
	case strings.EqualFold(o.Kind, "Ingress") && (!strings.Contains(group, ".") || group == "networking.k8s.io"):
		return in.addIngress
	case o.Kind == "Gateway" && group == gatewayv1.GroupName:
		return in.addGateway
	case o.Kind == "IngressClass" && group == kinds.IngressGroup:
		return in.addIngressClass
	case o.APIVersion != "v1":
	case o.Kind == "Service":
		return in.addService
	case o.Kind == "Secret":
		return in.addSecret
	case o.Kind == "ConfigMap":
		return in.addConfigMap
	}
	return nil
}

func (in *input) addIngress(o *object, at manifest.Origin) error {
	out := &ingress.Ingress{ObjectMeta: o.meta()}
	if out.Name == "" || o.Spec == nil {
		return at.Errorf("the Ingress needs metadata.name and a spec")
	}
	if err := decodeStrictly(at, "spec", o.Spec, &out.Spec); err != nil {
		return err
	}
	in.Ingresses, in.origins[out] = append(in.Ingresses, out), at
	return nil
}

func (in *input) addGateway(o *object, at manifest.Origin) error {
	if _, serves := o.Metadata.Annotations[kinds.AnnotationIngressClasses]; !serves {
		return nil
	}
	if in.Gateway != nil {
		return at.Errorf("the Gateway at %s has %s too; convert the Ingresses of one Gateway at a time", in.origins[in.Gateway].Position(), kinds.AnnotationIngressClasses)
	}
	in.Gateway = &gatewayv1.Gateway{ObjectMeta: o.meta()}
	in.origins[in.Gateway] = at
	return decodeStrictly(at, "spec", o.Spec, &in.Gateway.Spec)
}

func (in *input) addService(o *object, at manifest.Origin) error {
	// Only the fields that the converter reads can make the Service invalid.
	var spec struct {
		Type         corev1.ServiceType   `json:"type"`
		ExternalName string               `json:"externalName"`
		Ports        []corev1.ServicePort `json:"ports"`
	}
	err := decode(at, "spec", o.Spec, &spec)
	key := o.meta().Namespace + "/" + o.meta().Name
	in.services[key] = &corev1.ServiceSpec{Type: spec.Type, ExternalName: spec.ExternalName, Ports: spec.Ports}
	in.serviceAnnotations[key] = o.meta().Annotations

	var pods struct{ Selector scalars }
	_ = json.Unmarshal(o.Spec, &pods) // without a selector, the labels decide
	in.allServices = append(in.allServices, &inputService{
		ObjectMeta: o.meta(), kind: spec.Type, selector: pods.Selector.strings(), spec: o.Spec, origin: at,
	})
	return err
}

// selectClasses drops the Ingresses of other classes, and assumes what the input lacks. The classes of
// a Gateway in the input replace the default ones.
func (in *input) selectClasses(classes []string, explicit bool) error {
	byDefault := in.Gateway == nil && !explicit
	if in.Gateway == nil {
		in.Gateway = ingress.DefaultGateway()
		in.warnings = append(in.warnings, fmt.Sprintf("no Gateway in the input has the annotation %s, so the Gateway %s/%s is assumed; "+
			"it needs the TLS Secret %s", kinds.AnnotationIngressClasses, in.Gateway.Namespace, in.Gateway.Name, ingress.DefaultCertificate))
	}
	if explicit || byDefault {
		metav1.SetMetaDataAnnotation(&in.Gateway.ObjectMeta, kinds.AnnotationIngressClasses, strings.Join(classes, ","))
	}
	classes = kinds.IngressClasses(in.Gateway.Annotations[kinds.AnnotationIngressClasses])
	if err := in.selectConfigMap(classes); err != nil {
		return err
	}
	in.selectStreams()
	skipped := map[string]bool{}
	in.Ingresses = slices.DeleteFunc(in.Ingresses, func(x *ingress.Ingress) bool {
		if !slices.Contains(classes, x.Class()) {
			skipped[x.Class()] = true
		}
		return skipped[x.Class()]
	})
	if len(skipped) > 0 {
		in.warnings = append(in.warnings, "skipped the Ingresses of these classes, which --class can select: "+strings.Join(slices.Sorted(maps.Keys(skipped)), ", "))
	}
	if !explicit {
		in.checkClassless(classes, byDefault)
	}
	return nil
}
