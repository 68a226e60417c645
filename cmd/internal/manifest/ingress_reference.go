package manifest

import (
	"bytes"
	"cmp"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/internal/envoy/credentials"
	"github.com/org/envoy-control-plane/internal/gateway/kinds"
)

// ignores reports whether the user has chosen to drop an annotation, or a key of a ConfigMap.
func (o *object) ignores(name string) bool {
	return slices.ContainsFunc(strings.Split(o.annotation(kinds.AnnotationIgnore), ","), func(item string) bool {
		return strings.TrimPrefix(strings.TrimSpace(item), kinds.NginxPrefix) == name
	})
}

// setting returns an annotation of an Ingress, or else the Gateway's default.
func (o *object) setting(name string, gateway *object) string {
	if o.annotations()[kinds.NginxPrefix+name] == nil || o.ignores(name) {
		o = gateway
	}
	return strings.TrimSpace(o.annotation(kinds.NginxPrefix + name))
}

// findIngressReferences records the Gateways that may serve an Ingress, and the objects that it needs.
func (o *object) findIngressReferences(gateways []*object, byID map[string]*object) {
	need := func(r reference) {
		if r.relation, r.namespace = kinds.DependsOn, cmp.Or(r.namespace, o.namespace); r.name != "" {
			o.references = append(o.references, r)
		}
	}
	backend := func(path string, f fields) {
		r := reference{path: path, kind: "Service", namespace: o.namespace, name: f.child("service").text("name")}
		port := f.child("service").child("port")
		if service := byID[r.id()]; service != nil {
			o.mapTargetPort(port, service)
		}
		r.port, r.portName = port.port("number"), port.text("name")
		need(r)
	}
	spec := o.child("spec")
	backend("spec.defaultBackend", spec.child("defaultBackend"))
	for i, rule := range spec.list("rules") {
		for j, path := range asFields(rule).child("http").list("paths") {
			backend(fmt.Sprintf("spec.rules[%d].http.paths[%d].backend", i, j), asFields(path).child("backend"))
		}
	}
	for i, tls := range spec.list("tls") {
		need(reference{path: fmt.Sprintf("spec.tls[%d]", i), kind: "Secret", name: asFields(tls).text("secretName"), optional: true})
	}
	const annotation = "metadata.annotations." + kinds.NginxPrefix
	for _, g := range gateways {
		o.references = append(o.references, reference{relation: kinds.AttachesTo, path: "spec", kind: g.kind, namespace: g.namespace, name: g.name})
		// The nodes block the other forms, and say why.
		users := strings.TrimPrefix(o.setting("auth-secret", g), o.namespace+"/")
		if o.setting("auth-type", g) == "basic" && cmp.Or(o.setting("auth-secret-type", g), "auth-file") == "auth-file" && !strings.Contains(users, "/") {
			need(reference{path: annotation + "auth-secret", kind: "Secret", name: users, opaque: true, key: credentials.PasswordsKey})
		}
		ca := reference{path: annotation + "auth-tls-secret", kind: "ConfigMap", name: o.setting("auth-tls-secret", g)}
		if namespace, name, qualified := strings.Cut(ca.name, "/"); qualified {
			ca.namespace, ca.name = namespace, name
		}
		need(ca)
		if o.annotations()[kinds.NginxPrefix+kinds.AuthCASetting] == nil || o.ignores(kinds.AuthCASetting) {
			need(g.authCA())
		} else {
			need(o.authCA())
		}
	}
}

// authCAPath is the field of an Ingress or Gateway that names the CA for auth-url.
const authCAPath = "metadata.annotations." + kinds.NginxPrefix + kinds.AuthCASetting

// authCA returns the reference in [authCAPath]. It has no name if there is none, or if nodes block it.
func (o *object) authCA() reference {
	name := strings.TrimPrefix(strings.TrimSpace(o.annotation(kinds.NginxPrefix+kinds.AuthCASetting)), o.namespace+"/")
	if strings.Contains(name, "/") {
		name = ""
	}
	return reference{relation: kinds.DependsOn, path: authCAPath, kind: "ConfigMap", namespace: o.namespace, name: name}
}

// mapTargetPort replaces the number of a target port, which ingress-nginx accepts in a backend, with that
// of the Service's port. Stored Services have no target ports.
func (o *object) mapTargetPort(port fields, service *object) {
	number, _ := port["number"].(json.Number)
	ports := service.child("spec").list("ports")
	index := func(field string) int {
		return slices.IndexFunc(ports, func(p any) bool { return asFields(p)[field] == number })
	}
	if i := index("targetPort"); i >= 0 && index("port") < 0 {
		port["number"], o.edited = asFields(ports[i])["port"], true
	}
}

// deriveCAs adds a ConfigMap for each Secret that an Ingress verifies clients or a server with, because
// nodes read CA certificates only from documents.
func (l *loader) deriveCAs(objects []*object, byID map[string]*object) []*object {
	for _, o := range objects {
		for _, r := range o.references {
			secret := byID[reference{kind: "Secret", namespace: r.namespace, name: r.name}.id()]
			isForIngresses := o.served || r.path == authCAPath
			if !isForIngresses || r.kind != "ConfigMap" || secret == nil || secret.providesCA {
				continue
			}
			secret.providesCA = true
			derived, err := secret.caConfigMap()
			if existing := byID[r.id()]; l.ok(err) && existing != nil && existing.isDocument() {
				existing.child("data")["ca.crt"] = derived.child("data")["ca.crt"]
			} else if err == nil {
				objects = append(objects, derived)
			}
		}
	}
	slices.SortFunc(objects, compareObjects)
	return objects
}

// caConfigMap returns a ConfigMap with the certificates in a Secret's ca.crt, and nothing else of it.
func (o *object) caConfigMap() (*object, error) {
	if o.encrypted() {
		return nil, o.errorf("sops", `the Secret is encrypted, and an Ingress needs its ca.crt: decrypt it first with "sops decrypt"`)
	}
	if o.child("data").text("ca.crl")+o.child("stringData").text("ca.crl") != "" {
		return nil, o.errorf("", "revocation lists are not supported, so the certificates in ca.crl would be admitted: "+
			"replace the CA, or remove ca.crl to accept that")
	}
	value, path, err := o.secretValue("ca.crt")
	if err != nil {
		return nil, err
	}
	var certificates bytes.Buffer
	for block, rest := pem.Decode([]byte(strings.TrimPrefix(value, "\ufeff"))); block != nil; block, rest = pem.Decode(rest) {
		if block.Type != "CERTIFICATE" {
			return nil, o.errorf(path, "the value must have only certificates, because everyone who can read the fleet's documents sees it")
		}
		certificates.Write(pem.EncodeToMemory(block))
	}
	if certificates.Len() == 0 {
		return nil, o.errorf(path, "the value has no certificate in PEM format")
	}
	raw, err := json.Marshal(fields{
		"apiVersion": "v1", "kind": "ConfigMap", "metadata": fields{"namespace": o.namespace, "name": o.name},
		"data": fields{"ca.crt": certificates.String()},
	})
	return newObject(Document{raw, o.Origin.mapPaths(func(string) string { return path })}), err
}
