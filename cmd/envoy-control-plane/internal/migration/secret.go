package migration

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"

	"github.com/org/envoy-control-plane/cmd/internal/manifest"
	"github.com/org/envoy-control-plane/internal/envoy/credentials"
	"github.com/org/envoy-control-plane/internal/gateway"
	"github.com/org/envoy-control-plane/internal/gateway/ingress"
	"github.com/org/envoy-control-plane/internal/gateway/kinds"
)

// secretFacts describes a Secret as "ecpctl apply" and the Kubernetes controller would read it.
type secretFacts struct {
	certificate, passwords, ca ingress.Secret
	// hasPasswords means that an Ingress uses it for a login.
	hasPasswords bool
	// isRefused means that its type promises a certificate and a key, and one of them is invalid.
	isRefused bool
	// isSpecial means that the controller does not read Secrets of its type.
	isSpecial bool
}

// describeSecret is [ingress.Input.Secret]. The converter asks for all passwords before any certificate.
func (in *input) describeSecret(namespace, name string, use ingress.Use) *ingress.Secret {
	if use != ingress.AsCA {
		name = namespace + "/" + name
	}
	switch s := in.secrets[name]; {
	case s == nil:
		return nil
	case use == ingress.AsCA:
		return &s.ca
	case use == ingress.AsPasswords:
		s.hasPasswords = s.passwords.Error == ""
		return &s.passwords
	case s.hasPasswords:
		return &ingress.Secret{Hosts: s.certificate.Hosts, Error: "its Secret also holds passwords, which need one of their own"}
	default:
		return &s.certificate
	}
}

func (o *object) secretValue(key string) []byte {
	if text := o.StringData[key]; text != "" {
		return []byte(text)
	}
	decoded, _ := base64.StdEncoding.DecodeString(string(o.Data[key])) // what is not base64 is unusable
	return decoded
}

func (in *input) addSecret(o *object, _ manifest.Origin) error {
	secretType, _ := o.Type.(string)
	s := &secretFacts{certificate: readCertificate(o, secretType), passwords: readPasswords(o, secretType)}
	s.ca.CA = gateway.ParseCABundle(string(o.secretValue("ca.crt")))
	if len(o.secretValue("ca.crl")) > 0 {
		s.ca.Error = ingress.RevocationError
	} else if s.ca.CA == "" {
		s.ca.Error = "it needs only PEM certificates, and at least one, in the key ca.crt"
	}
	if chain, key := o.secretValue("tls.crt"), o.secretValue("tls.key"); secretType == kinds.SecretTypeTLS {
		_, err := tls.X509KeyPair(chain, key)
		s.isRefused = err != nil && len(chain)+len(key) > 0
	}
	s.isSpecial = secretType != kinds.SecretTypeTLS && !kinds.IsGenericSecret(secretType)
	in.secrets[o.meta().Namespace+"/"+o.meta().Name] = s
	return nil
}

func readCertificate(o *object, secretType string) (s ingress.Secret) {
	chain, key := o.secretValue("tls.crt"), o.secretValue("tls.key")
	block, _ := pem.Decode(chain)
	if block == nil {
		return s
	}
	s.Certificate = len(key) > 0
	if leaf, err := x509.ParseCertificate(block.Bytes); err == nil {
		s.Hosts = leaf.DNSNames
	}
	// Users redact private keys before they check an export.
	unredacted, _ := pem.Decode(key)
	if _, err := tls.X509KeyPair(chain, key); err != nil && unredacted != nil {
		s.Error = "the private key in its Secret is invalid, or belongs to another certificate"
	}
	if secretType != kinds.SecretTypeTLS && !kinds.IsGenericSecret(secretType) {
		s.Error = "its Secret is not read, as its type is " + secretType
	}
	return s
}

func readPasswords(o *object, secretType string) ingress.Secret {
	file := o.secretValue(credentials.PasswordsKey)
	if len(file) == 0 {
		file = o.secretValue(credentials.NginxPasswordsKey)
	}
	switch users, err := credentials.ParseUsers(file); {
	case err != nil:
		return ingress.Secret{Error: err.Error()}
	case len(users) == 0:
		return ingress.Secret{Error: "it needs an htpasswd file with at least one user in the key " + credentials.NginxPasswordsKey}
	case !kinds.IsGenericSecret(secretType):
		return ingress.Secret{Error: "its type is " + secretType + ", so move the passwords to an Opaque Secret"}
	}
	return ingress.Secret{}
}
