package certguard

import (
	"crypto/x509"
	"encoding/pem"

	tlsv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/transport_sockets/tls/v3"
	"google.golang.org/protobuf/proto"
)

// LeafOfSecret returns the first certificate in an encoded Secret, or nil, and the message that has it.
func LeafOfSecret(plain []byte) (*x509.Certificate, *tlsv3.TlsCertificate) {
	secret := &tlsv3.Secret{}
	if proto.Unmarshal(plain, secret) != nil {
		return nil, nil
	}
	c := secret.GetTlsCertificate()
	block, rest := pem.Decode(append([]byte(c.GetCertificateChain().GetInlineString()), c.GetCertificateChain().GetInlineBytes()...))
	for block != nil && block.Type != "CERTIFICATE" {
		block, rest = pem.Decode(rest)
	}
	if block == nil {
		return nil, nil
	}
	leaf, _ := x509.ParseCertificate(block.Bytes) // nil if it is invalid
	return leaf, c
}
