package content

import (
	"cmp"
	"crypto/rand"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	tlsv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/transport_sockets/tls/v3"
	"google.golang.org/protobuf/proto"
)

// Envoy remembers the hash of a secret before it validates the secret, and ACKs the same hash without
// another look. A response that must be validated again therefore has a random comment after each PEM
// text. The versions of the secrets do not change.

// encodeForRevalidation encodes a response with secrets, and sets f.Unverified.
func (e *Encoder) encodeForRevalidation(f *Frame) []byte {
	comment := "\n# " + rand.Text() + "\n"
	commented := *f
	commented.diff.changed = nil
	for _, i := range e.inClear(f.To.Kind, f.diff.changed) {
		open := *i
		open.sealed = nil
		if body, ok := withComment(i.body, comment); ok {
			open.body = body
		} else {
			f.Unverified = append(f.Unverified, i.Name)
		}
		commented.diff.changed = append(commented.diff.changed, &open)
	}
	if f.Protocol == Delta {
		return e.encodeDelta(&commented)
	}
	return e.encodePartial(&commented)
}

// withComment appends a comment to the certificates in an encoded Secret. It returns false if the
// secret has no inline certificates.
func withComment(body []byte, comment string) ([]byte, bool) {
	secret := &tlsv3.Secret{}
	if proto.Unmarshal(body, secret) != nil {
		return nil, false
	}
	source := cmp.Or(secret.GetTlsCertificate().GetCertificateChain(), secret.GetValidationContext().GetTrustedCa())
	switch text := source.GetSpecifier().(type) {
	case *corev3.DataSource_InlineString:
		text.InlineString += comment
	case *corev3.DataSource_InlineBytes:
		text.InlineBytes = append(text.InlineBytes, comment...)
	default:
		return nil, false
	}
	body, err := proto.Marshal(secret)
	return body, err == nil
}

// SentNames returns the sorted names in a response with secrets. The state-of-the-world protocol
// cannot remove any.
func (f *Frame) SentNames() []string {
	if f.Protocol == Delta {
		return sortedSet(f.names())
	}
	names := make([]string, len(f.diff.changed))
	for n, i := range f.diff.changed {
		names[n] = i.Name
	}
	return names
}

// Holding returns a frame that is never sent, but can be parked in place of f. It has the given
// names, as they were when f was encoded.
func (f *Frame) Holding(names []string) *Frame {
	held := &Frame{Protocol: f.Protocol, To: f.To.Base}
	for _, name := range sortedSet(names) {
		if i := held.To.Find(name); i != nil && i.State == Present {
			held.diff.changed = append(held.diff.changed, i)
		} else {
			held.diff.removed = append(held.diff.removed, name)
		}
	}
	return held.finish()
}
