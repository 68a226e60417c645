package api

import (
	"crypto/rsa"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"slices"

	tlsv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/transport_sockets/tls/v3"
	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/api/wire"
)

// unusableCertificateNotices reports a valid certificate that Envoy rejects. Secrets have no rollout
// that would catch it. plain is an encoded Secret.
func unusableCertificateNotices(plain []byte) []wire.FieldError {
	secret := &tlsv3.Secret{}
	if proto.Unmarshal(plain, secret) != nil {
		return nil
	}
	c := secret.GetTlsCertificate()
	block, rest := pem.Decode(append([]byte(c.GetCertificateChain().GetInlineString()), c.GetCertificateChain().GetInlineBytes()...))
	for block != nil && block.Type != "CERTIFICATE" {
		block, rest = pem.Decode(rest)
	}
	if block == nil {
		return nil
	}
	leaf, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		return nil
	}
	reason := whyUnusable(leaf, c.GetOcspStaple() != nil)
	if reason == "" {
		return nil
	}
	return []wire.FieldError{{Detail: "Envoy rejects this certificate on a listener, because " + reason +
		". Running proxies keep their previous certificate, but have none after a restart. Store another certificate"}}
}

func whyUnusable(leaf *x509.Certificate, stapled bool) string {
	const minRSABits, subjectAltName, mustStaple = 2048, "2.5.29.17", "1.3.6.1.5.5.7.1.24"
	has := func(oid string) bool {
		return slices.ContainsFunc(leaf.Extensions, func(e pkix.Extension) bool { return e.Id.String() == oid })
	}
	switch key, isRSA := leaf.PublicKey.(*rsa.PublicKey); {
	case isRSA && key.N.BitLen() < minRSABits:
		return "its RSA key has fewer than 2048 bits"
	case leaf.Subject.CommonName == "" && !has(subjectAltName):
		return "it has neither a common name nor a subject alternative name"
	case has(mustStaple) && !stapled:
		return "it requires OCSP stapling, and the secret has no ocsp_staple"
	}
	return ""
}
