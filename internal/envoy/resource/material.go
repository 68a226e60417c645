package resource

import (
	"context"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"encoding/pem"
	"fmt"
	"strings"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	tlsv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/transport_sockets/tls/v3"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// DecodeSecret reads the Secret with a name, with or without its @type. It returns its bytes, which are
// not encrypted, and its public part. An absent name is set. Mistakes never repeat the content. The context
// ends it as Decode.
func (d *Decoder) DecodeSecret(
	ctx context.Context, name string, raw []byte,
) (plain []byte, info *fsmpb.SecretInfo, errs []wire.FieldError) {
	ps, secret := &problems{material: true}, &tlsv3.Secret{}
	if !d.read(ctx, secret, raw, ps, func() {
		if secret.Name != "" && secret.Name != name {
			ps.add("name", wire.CodeInvalidName, "must match the secret name in the request path")
		}
		secret.Name = name
	}) {
		return nil, nil, ps.all()
	}
	info = ps.inspect(secret)
	if len(ps.list) > 0 {
		return nil, nil, ps.all()
	}
	plain, err := marshal(secret.ProtoReflect())
	if err != nil {
		ps.add("", wire.CodeInvalidResource, "the secret cannot be encoded")
		return nil, nil, ps.all()
	}
	return plain, info, ps.warnings
}

// inspect makes checks that Envoy's rules do not have: the secret has content, its certificates can be
// read, and a key belongs to its certificate.
func (ps *problems) inspect(s *tlsv3.Secret) *fsmpb.SecretInfo {
	switch {
	case s.GetTlsCertificate() != nil:
		const at = "tls_certificate"
		c := s.GetTlsCertificate()
		info := &fsmpb.SecretInfo{Kind: at, Certificates: ps.certificates(at+".certificate_chain", inline(c.GetCertificateChain()))}
		ps.keyPair(at+".private_key", c)
		return info
	case s.GetValidationContext() != nil:
		const at = "validation_context"
		ca := inline(s.GetValidationContext().GetTrustedCa())
		return &fsmpb.SecretInfo{Kind: at, Certificates: ps.certificates(at+".trusted_ca", ca)}
	case s.GetSessionTicketKeys() != nil:
		return &fsmpb.SecretInfo{Kind: "session_ticket_keys"}
	case s.GetGenericSecret() != nil:
		return ps.genericSecret(s.GetGenericSecret())
	}
	ps.add("", wire.CodeInvalidResource,
		"the secret is empty: set one of tls_certificate, validation_context, session_ticket_keys or generic_secret")
	return nil
}

// inline returns the inline content of a data source, nil when it has none.
func inline(s *corev3.DataSource) []byte {
	if text := s.GetInlineString(); text != "" {
		return []byte(text)
	}
	return s.GetInlineBytes()
}

// maxCertificates bounds how many certificates of a bundle are described.
const maxCertificates = 50

// certificates describes the certificates in a PEM text.
func (ps *problems) certificates(path string, text []byte) []*fsmpb.Certificate {
	var out []*fsmpb.Certificate
	for rest, n := text, 1; ; n++ {
		var block *pem.Block
		if block, rest = pem.Decode(rest); block == nil {
			break
		}
		if block.Type != "CERTIFICATE" {
			continue
		}
		c, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			ps.add(path, wire.CodeInvalidResource, "certificate %d cannot be parsed", n)
			return nil
		}
		if len(out) < maxCertificates {
			out = append(out, describe(c))
		}
	}
	if len(text) > 0 && len(out) == 0 {
		ps.add(path, wire.CodeInvalidResource, "no PEM-encoded certificate found")
	}
	return out
}

func describe(c *x509.Certificate) *fsmpb.Certificate {
	sum := sha256.Sum256(c.Raw)
	return &fsmpb.Certificate{
		Subject: validText(c.Subject.String()), Issuer: validText(c.Issuer.String()), DnsNames: validTexts(c.DNSNames),
		Serial: fmt.Sprintf("%x", c.SerialNumber), Fingerprint: hex.EncodeToString(sum[:]),
		NotBefore: c.NotBefore.UnixNano(), NotAfter: c.NotAfter.UnixNano(),
	}
}

func validText(s string) string { return strings.ToValidUTF8(s, "\uFFFD") }

func validTexts(all []string) []string {
	out := make([]string, len(all))
	for i, s := range all {
		out[i] = validText(s)
	}
	return out
}

// keyPair checks that a private key, if it is not encrypted, belongs to the certificate. Envoy would refuse
// the pair only after the rotation.
func (ps *problems) keyPair(path string, c *tlsv3.TlsCertificate) {
	chain, private := inline(c.GetCertificateChain()), inline(c.GetPrivateKey())
	if len(chain) == 0 || len(private) == 0 || c.GetPassword() != nil || len(ps.list) > 0 {
		return
	}
	if _, err := tls.X509KeyPair(chain, private); err != nil {
		ps.add(path, wire.CodeInvalidResource, "the private key cannot be parsed or does not match the certificate")
	}
}

// discreet removes keys that are not field names from the path of a mistake: they may be part of the
// secret.
func discreet(e wire.FieldError) wire.FieldError {
	const longestField = 64
	if at, _, odd := strings.Cut(e.Path, `["`); odd {
		e.Path = at + "[...]"
	}
	parts := strings.Split(e.Path, ".")
	for i, p := range parts {
		if len(p) > longestField {
			parts[i] = "[...]"
		}
	}
	e.Path = strings.Join(parts, ".")
	return e
}
