package content

import (
	"crypto/rand"
	"slices"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	tlsv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/transport_sockets/tls/v3"
	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/internal/envoy/encoded"
	"github.com/org/envoy-control-plane/internal/envoy/sdshash"
)

// Envoy remembers the hash of a secret before it validates the secret, and ACKs the same hash without
// validating it again. A response that must be validated again therefore has a random comment after each
// certificate chain. The versions of the secrets do not change. Other inline secrets get a new hash too,
// so that a NACK names the invalid one, but their ACK is not trusted.

// encodeForRevalidation encodes a response with secrets.
func (e *Encoder) encodeForRevalidation(f *Frame) []byte {
	comment := "\n# " + rand.Text() + "\n"
	commented := *f
	commented.diff.changed = nil
	for _, i := range e.inClear(f.To.Kind, f.diff.changed) {
		open := *i
		open.sealed = nil
		open.body = withComment(i.body, comment)
		if len(open.body) != len(i.body) {
			f.revalidated = append(f.revalidated, i.Name)
		} else {
			open.body = sdshash.Vary(i.body)
		}
		commented.diff.changed = append(commented.diff.changed, &open)
	}
	if f.Protocol == Delta {
		return e.encodeDelta(&commented)
	}
	return e.encodePartial(&commented)
}

// withComment appends a comment to the inline certificate chain in an encoded Secret. It returns any
// other secret unchanged.
func withComment(body []byte, comment string) []byte {
	secret := &tlsv3.Secret{}
	if proto.Unmarshal(body, secret) != nil {
		return body
	}
	switch text := secret.GetTlsCertificate().GetCertificateChain().GetSpecifier().(type) {
	case *corev3.DataSource_InlineString:
		text.InlineString += comment
	case *corev3.DataSource_InlineBytes:
		text.InlineBytes = append(text.InlineBytes, comment...)
	default:
		return body
	}
	return encoded.Marshal(secret)
}

// Revalidated returns the sorted names in a response with secrets or extensions whose ACK can be
// trusted even if Envoy has seen them before.
func (f *Frame) Revalidated() []string {
	return sortedSet(slices.Concat(f.revalidated, f.diff.removed))
}

// NewestVersion returns the version of the newest resource in the frame.
func (f *Frame) NewestVersion() string { return newest(f.diff.changed) }

// SentNames returns the sorted names that a response changes or removes. The state-of-the-world protocol
// can remove only endpoints and the types that are sent whole.
func (f *Frame) SentNames() []string {
	if f.Protocol == Delta || f.To.Kind.SentWhole || f.To.Kind.IsEndpoints() {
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
