package secrets

import (
	"crypto/ecdsa"
	"crypto/rsa"
	"crypto/x509"
	"crypto/x509/pkix"
	"slices"

	"github.com/org/envoy-control-plane/api/internal/certguard"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// CheckCertificate reports a valid certificate that Envoy rejects. Secrets have no rollout that would
// catch it, and a starting Envoy may also drop the other secrets of the same response. It is an
// error if a Gateway uses the secret, and otherwise a notice, because earlier releases accept it.
func (s *Service) CheckCertificate(tenant, name string, plain []byte) (notices, errs []wire.FieldError) {
	reason := whyRejected(plain)
	if reason == "" {
		return nil, nil
	}
	detail := "Envoy rejects this certificate on a listener, because " + reason +
		"; after a restart, a proxy could lose its other certificates too. Use another certificate"
	st := s.node.State()
	for f := range st.Fleets(tenant, "") {
		for n, res := range st.InService(tenant, f.GetName(), fsm.TypeListener) {
			rev, _ := st.Revision(tenant, f.GetName(), n)
			if rev.IsGenerated(res.GetName()) && fsm.Refers(res, fsmpb.Reference_SECRET, name) {
				return nil, []wire.FieldError{{Path: "tls_certificate.certificate_chain", Code: wire.CodeInvalidResource, Detail: detail}}
			}
		}
	}
	return []wire.FieldError{{Detail: detail}}, nil
}

// whyRejected returns why Envoy would reject the certificate in an encoded Secret, or "".
func whyRejected(plain []byte) string {
	leaf, c := certguard.LeafOfSecret(plain)
	if leaf == nil {
		return ""
	}
	const minRSABits, minECBits, subjectAltName, mustStaple = 2048, 256, "2.5.29.17", "1.3.6.1.5.5.7.1.24"
	const keyUsage = "2.5.29.15"
	// A CA's key pair is often stored as a TLS secret that no listener serves, so it gets no notice.
	const signingUsages = x509.KeyUsageDigitalSignature | x509.KeyUsageCertSign
	has := func(oid string) bool {
		return slices.ContainsFunc(leaf.Extensions, func(e pkix.Extension) bool { return e.Id.String() == oid })
	}
	ec, isEC := leaf.PublicKey.(*ecdsa.PublicKey)
	switch key, isRSA := leaf.PublicKey.(*rsa.PublicKey); {
	case isEC && ec.Params().BitSize < minECBits:
		return "its key is not on the curve P-256, P-384 or P-521"
	case isEC && has(keyUsage) && leaf.KeyUsage&signingUsages == 0:
		return "it has an ECDSA key, and its key usage lacks digitalSignature"
	case isRSA && key.N.BitLen() < minRSABits:
		return "its RSA key has fewer than 2048 bits"
	case leaf.Subject.CommonName == "" && !has(subjectAltName):
		return "it has neither a common name nor a subject alternative name"
	case has(mustStaple) && c.GetOcspStaple() == nil:
		return "it requires OCSP stapling, and the secret has no ocsp_staple"
	}
	return ""
}
