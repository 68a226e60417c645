package manifest

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/api/envoyfile"
	"github.com/org/envoy-control-plane/api/wire"
)

// No message in this file may quote a value from a Secret.

const tlsSecretType = "kubernetes.io/tls" //nolint:gosec // a type, not a credential

// secretName returns the name in the secret store of the Secret that an object is, or would produce
// in Kubernetes. It returns "" for other objects.
func (o *object) secretName() string {
	name := o.name
	switch {
	case o.is("Secret", "SealedSecret"):
	case o.is("ExternalSecret"):
		name = cmp.Or(o.child("spec").child("target").text("name"), name)
	case o.isCertificate():
		name = o.child("spec").text("secretName")
	default:
		name = ""
	}
	if name == "" {
		return ""
	}
	return wire.ScopedName(o.namespace, name)
}

func (o *object) isCertificate() bool { return o.is("Certificate") && o.group == "cert-manager.io" }

// whyUnusable says why an object with a secretName cannot be written to the secret store. It returns
// "" if it can.
func (o *object) whyUnusable() string {
	data, stringData := o.child("data"), o.child("stringData")
	switch {
	case !o.is("Secret"):
		return "only its controller in Kubernetes can produce the Secret"
	case o.encrypted():
		return "it is encrypted with SOPS"
	case o.text("type") != tlsSecretType:
		return "its type is not " + tlsSecretType
	case data.text("tls.crt")+data.text("tls.key")+stringData.text("tls.crt")+stringData.text("tls.key") == "":
		return "tls.crt and tls.key are empty"
	}
	return ""
}

// envoySecret converts a TLS Secret to the same Envoy Secret as "ecpctl secrets put --cert --key".
func (o *object) envoySecret() (Document, error) {
	certificate, paths := fields{}, map[string]string{}
	for _, part := range []struct{ key, field string }{{"tls.crt", "certificate_chain"}, {"tls.key", "private_key"}} {
		value, path := o.child("stringData").text(part.key), fmt.Sprintf("stringData[%q]", part.key)
		if value == "" {
			path = fmt.Sprintf("data[%q]", part.key)
			decoded, err := base64.StdEncoding.DecodeString(o.child("data").text(part.key))
			if err != nil {
				return Document{}, o.errorf(path, "the value is not base64: encode it, or move it to stringData")
			}
			value = string(decoded)
		}
		if value == "" {
			return Document{}, o.errorf("", "the Secret has no %s", part.key)
		}
		certificate[part.field], paths[part.field] = fields{"inline_string": value}, path
	}
	raw, err := json.Marshal(fields{"@type": envoyfile.TypeSecret, "name": o.secretName(), "tls_certificate": certificate})
	return Document{raw, o.Origin.mapPaths(func(path string) string {
		field, _, _ := strings.Cut(strings.TrimPrefix(path, "tls_certificate."), ".")
		return paths[field]
	})}, err
}

// certManagerNotices returns the commands that replace cert-manager for a Certificate, or for an
// annotated Gateway or ListenerSet.
func (o *object) certManagerNotices() (notices []wire.FieldError) {
	add := func(path, secret string, names []string) {
		notices = append(notices, o.Origin.finding(path,
			"cert-manager does not run here; to have the certificate issued and renewed, run: ecpctl certificates put %s --names %s",
			wire.ShellWord(secret), wire.ShellWord(cmp.Or(strings.Join(names, ","), "HOSTNAME"))))
	}
	spec := o.child("spec")
	if o.isCertificate() {
		var names []string
		for _, name := range spec.list("dnsNames") {
			names = append(names, fmt.Sprint(name))
		}
		if name := spec.text("commonName"); name != "" && !slices.Contains(names, name) {
			names = append(names, name)
		}
		add("", o.secretName(), names)
	}
	if o.annotation("cert-manager.io/issuer")+o.annotation("cert-manager.io/cluster-issuer") == "" {
		return notices
	}
	var secrets []string
	hostnames := map[string][]string{}
	for i, listener := range spec.list("listeners") {
		hostname, prefix := asFields(listener).text("hostname"), fmt.Sprintf("spec.listeners[%d].", i)
		for _, r := range o.references {
			secret := wire.ScopedName(r.namespace, r.name)
			if hostname == "" || !strings.HasPrefix(r.path, prefix) || slices.Contains(hostnames[secret], hostname) {
				continue
			}
			if hostnames[secret] == nil {
				secrets = append(secrets, secret)
			}
			hostnames[secret] = append(hostnames[secret], hostname)
		}
	}
	for _, secret := range secrets {
		add("metadata.annotations", secret, hostnames[secret])
	}
	return notices
}
