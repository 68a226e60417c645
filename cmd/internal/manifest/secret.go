package manifest

import (
	"cmp"
	"crypto/tls"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/envoy/credentials"
	"github.com/org/envoy-control-plane/internal/envoy/envoyfile"
	"github.com/org/envoy-control-plane/internal/gateway/kinds"
)

// No message in this file may quote a value from a Secret.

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
// "" if it can. keys are those that policies need from it.
func (o *object) whyUnusable(keys []string) string {
	data, stringData := o.child("data"), o.child("stringData")
	switch {
	case !o.is("Secret"):
		return "only its controller in Kubernetes can produce the Secret"
	case o.encrypted():
		return "it is encrypted with SOPS"
	case slices.Equal(keys, []string{credentials.PasswordsKey}) && kinds.IsGenericSecret(o.text("type")):
		return ""
	case keys != nil && cmp.Or(o.text("type"), "Opaque") != "Opaque":
		return "its type is not Opaque"
	case keys != nil:
		return ""
	case o.text("type") != kinds.SecretTypeTLS:
		return "its type is not " + kinds.SecretTypeTLS
	case data.text("tls.crt")+data.text("tls.key")+stringData.text("tls.crt")+stringData.text("tls.key") == "":
		return "tls.crt and tls.key are empty"
	}
	return ""
}

// isGenericCertificate reports whether an object is a Secret with a valid certificate, but not of its
// type. Like ingress-nginx, Ingresses accept it.
func (o *object) isGenericCertificate() bool {
	if !o.is("Secret") || !kinds.IsGenericSecret(o.text("type")) {
		return false
	}
	chain, _, _ := o.secretValue("tls.crt") // an invalid value is empty
	key, _, _ := o.secretValue("tls.key")
	_, err := tls.X509KeyPair([]byte(chain), []byte(key))
	return err == nil
}

// checkSecretTypes returns an error if a key of a Secret, or the field that has it, is of the wrong type.
func (o *object) checkSecretTypes(key string) error {
	for _, field := range []string{"stringData", "data"} {
		if values := o.fields[field]; values != nil && asFields(values) == nil {
			return o.errorf(field, "must be a map of keys and values")
		}
		value := o.child(field)[key]
		if _, isText := value.(string); value != nil && !isText {
			return o.errorf(fmt.Sprintf("%s[%q]", field, key), "the value is not a string: put it in quotes")
		}
		if o.child(field).text(key) != "" {
			break
		}
	}
	return nil
}

// secretValue returns the value of a key, and its path. As in Kubernetes, stringData overrides data.
func (o *object) secretValue(key string) (value, path string, _ error) {
	if err := o.checkSecretTypes(key); err != nil {
		return "", "", err
	}
	value, path = o.child("stringData").text(key), fmt.Sprintf("stringData[%q]", key)
	if value == "" {
		path = fmt.Sprintf("data[%q]", key)
		decoded, err := base64.StdEncoding.DecodeString(o.child("data").text(key))
		if err != nil {
			return "", "", o.errorf(path, "the value is not base64: encode it, or move it to stringData")
		}
		value = string(decoded)
	}
	if value == "" {
		if key == credentials.PasswordsKey {
			key += ", and no lines of the form USER:HASH in " + credentials.NginxPasswordsKey
		}
		return "", "", o.errorf("", "the Secret has no %s", key)
	}
	return value, path, nil
}

// neededKeys returns the keys that policies need, by the name of the secret. The key "" stands for all.
func neededKeys(documents []*object) map[string][]string {
	keys := map[string][]string{}
	for _, o := range documents {
		for _, r := range o.references {
			if name := wire.ScopedName(r.namespace, r.name); r.opaque && !slices.Contains(keys[name], r.key) {
				keys[name] = append(keys[name], r.key)
			}
		}
	}
	return keys
}

// keyInFile returns the key of a Secret that has the value for a key in the secret store.
func (o *object) keyInFile(key string) string {
	if key != credentials.PasswordsKey || o.child("data")[key] != nil || o.child("stringData")[key] != nil {
		return key
	}
	// The name is generic, so the key counts only if it has USER:HASH.
	value, _, _ := o.secretValue(credentials.NginxPasswordsKey)
	if strings.Contains(value, ":") || o.checkSecretTypes(credentials.NginxPasswordsKey) != nil {
		return credentials.NginxPasswordsKey
	}
	return key
}

// keyedSecret converts some keys of an Opaque Secret as "ecpctl secrets put --from-file" would.
func (o *object) keyedSecret(keys []string) (Document, error) {
	if slices.Contains(keys, "") {
		keys = slices.AppendSeq(slices.Collect(maps.Keys(o.child("data"))), maps.Keys(o.child("stringData")))
	}
	values, paths := map[string][]byte{}, map[string]string{}
	for _, key := range slices.Sorted(slices.Values(keys)) {
		value, path, err := o.secretValue(o.keyInFile(key))
		if err != nil {
			return Document{}, err
		}
		values[key], paths[key] = []byte(value), path
	}
	return Document{credentials.Secret(o.secretName(), values), o.Origin.mapPaths(func(path string) string {
		key := strings.TrimSuffix(strings.TrimPrefix(path, "generic_secret.secrets"), ".inline_bytes")
		return paths[strings.Trim(strings.TrimPrefix(key, "."), `["]`)]
	})}, nil
}

// putFlags returns the flags of "ecpctl secrets put" for a certificate, or for the keys of policies.
func putFlags(keys []string) string {
	if keys == nil {
		return "--cert FILE --key FILE"
	}
	var flags []string
	for _, key := range keys {
		flags = append(flags, "--from-file "+cmp.Or(key, "CLIENT")+"=FILE")
	}
	return strings.Join(flags, " ")
}

// envoySecret converts a TLS Secret to the same Envoy Secret as "ecpctl secrets put --cert --key".
// A Secret of which policies need keys is converted by keyedSecret.
func (o *object) envoySecret(keys []string) (Document, error) {
	if keys != nil {
		return o.keyedSecret(keys)
	}
	certificate, paths := fields{}, map[string]string{}
	for _, part := range []struct{ key, field string }{{"tls.crt", "certificate_chain"}, {"tls.key", "private_key"}} {
		value, path, err := o.secretValue(part.key)
		if err != nil {
			return Document{}, err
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
// annotated Gateway, ListenerSet or Ingress.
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
	for i, entry := range spec.list("tls") {
		var names []string
		for _, name := range asFields(entry).list("hosts") {
			names = append(names, fmt.Sprint(name))
		}
		if secret := asFields(entry).text("secretName"); secret != "" {
			add(fmt.Sprintf("spec.tls[%d]", i), wire.ScopedName(o.namespace, secret), names)
		}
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
