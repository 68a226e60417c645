package sdshash

import (
	"bytes"
	"testing"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	tlsv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/transport_sockets/tls/v3"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"
)

func FuzzVary(f *testing.F) {
	for text, varies := range map[string]bool{
		`name: "a" tls_certificate {certificate_chain {inline_bytes: "c"} private_key {inline_bytes: "k"}}`: true,
		`generic_secret {secrets {key: "k" value {inline_string: "s"}}}`:                                    true,
		`validation_context {trusted_ca {inline_string: "c"}}`:                                              true,
		`generic_secret {secret {inline_string: "s"}}`:                                                      true,
		`generic_secret {secret {filename: "/s"}}`:                                                          false,
		`session_ticket_keys {keys {inline_string: "k"}}`:                                                   false,
	} {
		secret := &tlsv3.Secret{}
		if err := prototext.Unmarshal([]byte(text), secret); err != nil {
			f.Fatal(err)
		}
		body, _ := proto.Marshal(secret) // it was just parsed
		if bytes.Equal(body, Vary(body)) == varies {
			f.Errorf("%s: want a new hash: %t", text, varies)
		}
		f.Add(body)
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		Vary(body)
		before, after := &tlsv3.Secret{}, &tlsv3.Secret{}
		if proto.Unmarshal(body, before) != nil {
			return
		}
		body, _ = proto.Marshal(before) // stored secrets have this form
		if err := proto.Unmarshal(Vary(body), after); err != nil {
			t.Fatal(err)
		}
		if !proto.Equal(unwatched(before), unwatched(after)) {
			t.Errorf("%v became %v", before, after)
		}
	})
}

// unwatched removes the watched directories of a secret's data.
func unwatched(s *tlsv3.Secret) *tlsv3.Secret {
	for _, source := range []*corev3.DataSource{
		s.GetTlsCertificate().GetCertificateChain(), s.GetValidationContext().GetTrustedCa(), s.GetGenericSecret().GetSecret(),
	} {
		if source != nil {
			source.WatchedDirectory = nil
		}
	}
	for _, source := range s.GetGenericSecret().GetSecrets() {
		source.WatchedDirectory = nil
	}
	return s
}
