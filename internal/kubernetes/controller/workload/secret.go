package workload

import (
	"bytes"
	"crypto/tls"
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/org/envoy-control-plane/fsm/spiffe"
	"github.com/org/envoy-control-plane/internal/envoy/sdsfile"
	"github.com/org/envoy-control-plane/internal/gateway/kinds"
	"github.com/org/envoy-control-plane/internal/pki"
)

// SecretType is the type of the Secret. The controller gives listeners and policies only Secrets of
// other types, so no Gateway can refer to the identity of another one.
const SecretType corev1.SecretType = kinds.OwnPrefix + "proxy"

const (
	certificateLifetime = 30 * 24 * time.Hour
	// renewBefore is how long the proxies can connect while the controller is down.
	renewBefore = 20 * 24 * time.Hour

	identityDir     = "/run/envoy/identity" // where pods mount the Secret
	caFile          = "ca.crt"
	certificateFile = "certificate.yaml"
	authorityFile   = "authority.yaml"
)

// Secret returns the identity that all proxies of a Gateway share, with a new key.
func Secret(in Input, cas *pki.CAs) (*corev1.Secret, error) {
	pair, err := cas.Proxies.Issue(pki.Request{Who: in.identity(), For: certificateLifetime, CommonName: pki.GatewayPrefix + string(in.UID)})
	if err != nil {
		return nil, fmt.Errorf("issue the certificate of fleet %s: %w", in.Fleet, err)
	}
	data := sharedFiles(cas)
	data[corev1.TLSCertKey], data[corev1.TLSPrivateKeyKey] = pair.Certificate, pair.Key
	return &corev1.Secret{
		TypeMeta: metav1.TypeMeta{APIVersion: "v1", Kind: "Secret"}, ObjectMeta: in.metadata(), Type: SecretType, Data: data,
	}, nil
}

// RenewAt returns when to replace a Secret, which may be nil. It returns the zero time if the Secret
// is corrupt, has another identity, or predates a change of a CA.
func RenewAt(existing *corev1.Secret, in Input, cas *pki.CAs) time.Time {
	if existing == nil {
		return time.Time{}
	}
	for name, content := range sharedFiles(cas) {
		if !bytes.Equal(existing.Data[name], content) {
			return time.Time{}
		}
	}
	pair, err := tls.X509KeyPair(existing.Data[corev1.TLSCertKey], existing.Data[corev1.TLSPrivateKeyKey])
	if err != nil {
		return time.Time{}
	}
	cert, identity := pair.Leaf, in.identity().URI(cas.Proxies.TrustDomain())
	if len(cert.URIs) != 1 || cert.URIs[0].String() != identity.String() || cert.CheckSignatureFrom(cas.Proxies.Certificate()) != nil {
		return time.Time{}
	}
	if uid := pki.GatewayOf(cert); uid != "" && uid != string(in.UID) {
		return time.Time{}
	}
	return cert.NotAfter.Add(-renewBefore)
}

func (in Input) identity() spiffe.Name { return spiffe.Name{Tenant: in.Tenant, Fleet: in.Fleet} }

// sharedFiles returns the files that are the same for all Gateways.
func sharedFiles(cas *pki.CAs) map[string][]byte {
	return map[string][]byte{
		caFile:          cas.NodeBundle,
		certificateFile: fmt.Appendf(nil, certificateSDS, sdsfile.CertificateName, identityDir),
		authorityFile:   fmt.Appendf(nil, authoritySDS, sdsfile.AuthorityName, identityDir, "spiffe://"+cas.Proxies.TrustDomain()+"/node/"),
	}
}

// The kubelet updates a volume by replacing a symbolic link, which Envoy notices only with
// watched_directory. Without the match of the URI, Envoy would take any certificate from the CA for a
// node's.
const (
	certificateSDS = `resources:
  - "@type": type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.Secret
    name: %[1]s
    tls_certificate:
      certificate_chain: {filename: %[2]s/tls.crt}
      private_key: {filename: %[2]s/tls.key}
      watched_directory: {path: %[2]s}
`
	authoritySDS = `resources:
  - "@type": type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.Secret
    name: %[1]s
    validation_context:
      trusted_ca: {filename: %[2]s/ca.crt}
      watched_directory: {path: %[2]s}
      match_typed_subject_alt_names:
        - {san_type: URI, matcher: {prefix: %[3]q}}
`
)
