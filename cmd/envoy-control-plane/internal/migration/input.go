package migration

import (
	"cmp"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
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
	"github.com/org/envoy-control-plane/internal/gateway"
	"github.com/org/envoy-control-plane/internal/gateway/credentials"
	"github.com/org/envoy-control-plane/internal/gateway/ingress"
	"github.com/org/envoy-control-plane/internal/gateway/kinds"
)

// input has the objects in the files that a conversion needs.
type input struct {
	ingress.Input

	// services and secrets have keys of the form NAMESPACE/NAME.
	services map[string]*corev1.ServiceSpec
	secrets  map[string]map[ingress.Use]*ingress.Secret
	// serviceAnnotations has the same keys as services.
	serviceAnnotations map[string]map[string]string
	// configMaps and ingressClasses are those of all installations of ingress-nginx.
	configMaps     []*corev1.ConfigMap
	ingressClasses []metav1.ObjectMeta
	// contested says, for some Ingresses without a class, why another controller seems to serve them.
	contested map[*ingress.Ingress]string
	// origins has the position of each Ingress, each ConfigMap and the Gateway.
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
	Spec       json.RawMessage `json:"spec"`
	Data       scalars         `json:"data"`
	StringData scalars         `json:"stringData"`
}

// scalar is a string, or the text of a number or boolean.
type scalar string

func (s *scalar) UnmarshalJSON(raw []byte) error {
	switch raw[0] {
	case '{', '[':
		return errors.New("a name, a label, an annotation or a value in data is not a string: put it in quotes")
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
	in.services, in.secrets = map[string]*corev1.ServiceSpec{}, map[string]map[ingress.Use]*ingress.Secret{}
	in.Service = func(namespace, name string) *corev1.ServiceSpec { return in.services[namespace+"/"+name] }
	in.Secret = func(namespace, name string, use ingress.Use) *ingress.Secret {
		if use == ingress.AsCA {
			return in.secrets[name][use]
		}
		return in.secrets[namespace+"/"+name][use]
	}
	documents, err := files.Objects()
	errs, seen := []error{err}, map[string]manifest.Origin{}
	for _, d := range documents {
		var o object
		err := kjson.UnmarshalCaseSensitivePreserveInts(d.Raw, &o)
		if err != nil { // the decoder may have stopped before the kind
			_ = json.Unmarshal(d.Raw, &struct{ APIVersion, Kind *string }{&o.APIVersion, &o.Kind})
		}
		add := in.readerFor(&o)
		if add == nil {
			continue
		}
		if strings.EqualFold(o.Kind, kinds.Ingress) {
			if err := manifest.CheckIngress(d); err != nil {
				errs = append(errs, err)
				continue
			}
			err = cmp.Or(err, unknownField(d.Raw))
		}
		if err == nil {
			err = add(&o, d.Origin)
		}
		id := o.Kind + " " + o.meta().Namespace + "/" + o.meta().Name
		if first, repeated := seen[id]; repeated && o.Kind == "Ingress" && err == nil {
			err = fmt.Errorf("%s already defines the %s; rename or remove one of them", first.Position(), id)
		}
		if seen[id] = d.Origin; err != nil {
			errs = append(errs, d.Origin.Errorf("%w", err))
		}
	}
	return in, errors.Join(errs...)
}

// unknownField returns an error for the first such field outside the spec. It could hold the annotations.
func unknownField(raw []byte) error {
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
	unknown, err := kjson.UnmarshalStrict(raw, &fields, kjson.DisallowUnknownFields)
	return cmp.Or(append(unknown, err)...)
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
		return errors.New("the Ingress needs metadata.name and a spec")
	}
	unknown, err := kjson.UnmarshalStrict(o.Spec, &out.Spec)
	if err == nil && len(unknown) > 0 {
		err = unknown[0]
	}
	if err != nil {
		return fmt.Errorf("spec: %w", err)
	}
	in.Ingresses, in.origins[out] = append(in.Ingresses, out), at
	return nil
}

func (in *input) addGateway(o *object, at manifest.Origin) error {
	if _, serves := o.Metadata.Annotations[kinds.AnnotationIngressClasses]; !serves {
		return nil
	}
	if in.Gateway != nil {
		return fmt.Errorf("the Gateway at %s has %s too; convert the Ingresses of one Gateway at a time", in.origins[in.Gateway].Position(), kinds.AnnotationIngressClasses)
	}
	in.Gateway = &gatewayv1.Gateway{ObjectMeta: o.meta()}
	in.origins[in.Gateway] = at
	unknown, err := kjson.UnmarshalStrict(o.Spec, &in.Gateway.Spec)
	return errors.Join(append(unknown, err)...)
}

func (in *input) addService(o *object, _ manifest.Origin) error {
	spec := &corev1.ServiceSpec{}
	in.services[o.meta().Namespace+"/"+o.meta().Name] = spec
	in.serviceAnnotations[o.meta().Namespace+"/"+o.meta().Name] = o.meta().Annotations
	if o.Spec == nil {
		return nil
	}
	// Only the fields that the converter reads can make the Service invalid.
	return json.Unmarshal(o.Spec, &struct{ Type, ExternalName, Ports any }{&spec.Type, &spec.ExternalName, &spec.Ports})
}

func (in *input) addSecret(o *object, _ manifest.Origin) error {
	value := func(key string) []byte {
		if text := o.StringData[key]; text != "" {
			return []byte(text)
		}
		decoded, _ := base64.StdEncoding.DecodeString(string(o.Data[key])) // what is not base64 is unusable
		return decoded
	}
	secret, passwords := &ingress.Secret{}, &ingress.Secret{}
	if block, _ := pem.Decode(value("tls.crt")); block != nil {
		secret.Certificate = len(value("tls.key")) > 0
		if leaf, err := x509.ParseCertificate(block.Bytes); err == nil {
			secret.Hosts = leaf.DNSNames
		}
	}
	if users, err := credentials.ParseUsers(value(credentials.NginxPasswordsKey)); err != nil {
		passwords.Error = err.Error()
	} else if len(users) == 0 {
		passwords.Error = "it needs an htpasswd file with at least one user in the key " + credentials.NginxPasswordsKey
	}
	ca := &ingress.Secret{CA: gateway.ParseCABundle(string(value("ca.crt")))}
	if len(value("ca.crl")) > 0 {
		ca.Error = ingress.RevocationError
	} else if ca.CA == "" {
		ca.Error = "it needs only PEM certificates, and at least one, in the key ca.crt"
	}
	in.secrets[o.meta().Namespace+"/"+o.meta().Name] = map[ingress.Use]*ingress.Secret{
		ingress.AsCertificate: secret, ingress.ForHosts: secret, ingress.AsPasswords: passwords, ingress.AsCA: ca,
	}
	return nil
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
