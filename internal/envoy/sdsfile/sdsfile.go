// Package sdsfile encodes the two files from which Envoy reads its xDS credentials. Envoy reloads
// them without a restart because they are secrets (SDS), and it accepts one secret per file.
package sdsfile

import "sigs.k8s.io/yaml"

// Names of the secrets, by which a bootstrap refers to them.
const (
	CertificateName = "certificate"
	AuthorityName   = "authority"
)

type object = map[string]any

// Certificate returns the file with a proxy's PEM certificate and key.
func Certificate(certificate, key []byte) ([]byte, error) {
	return encode(CertificateName, object{"tls_certificate": object{
		"certificate_chain": object{"inline_string": string(certificate)},
		"private_key":       object{"inline_string": string(key)},
	}})
}

// Authority returns the file with the PEM bundle that verifies a cluster's nodes.
func Authority(bundle []byte, trustDomain string) ([]byte, error) {
	return encode(AuthorityName, object{"validation_context": object{
		"trusted_ca": object{"inline_string": string(bundle)},
		// Otherwise Envoy would accept any certificate from the CA, including another cluster's.
		"match_typed_subject_alt_names": []object{{
			"san_type": "URI", "matcher": object{"prefix": "spiffe://" + trustDomain + "/node/"},
		}},
	}})
}

func encode(name string, secret object) ([]byte, error) {
	secret["@type"], secret["name"] = "type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.Secret", name
	return yaml.Marshal(object{"resources": []object{secret}})
}
