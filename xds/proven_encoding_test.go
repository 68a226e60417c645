package xds

import (
	"crypto/elliptic"
	"crypto/tls"
	"encoding/asn1"
	"math/big"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
)

func TestRevocationCoversEveryEncoding(t *testing.T) {
	simulated(t, func(t *testing.T) {
		a := newAuthority(t)
		f := newFixture(t, a.serve)
		f.raiseLevel()
		original := a.issue(fleetName, time.Hour)
		var fields []asn1.RawValue
		_, err := asn1.Unmarshal(original.Leaf.Raw, &fields)
		check(t, err)
		var signature struct{ R, S *big.Int }
		_, err = asn1.Unmarshal(original.Leaf.Signature, &signature)
		check(t, err)
		signature.S.Sub(elliptic.P256().Params().N, signature.S)
		mirrored, err := asn1.Marshal(signature)
		check(t, err)
		open := func(rest ...any) error {
			der, err := asn1.Marshal(append([]any{fields[0], fields[1]}, rest...))
			check(t, err)
			return f.open(f.dialAs(tls.Certificate{Certificate: [][]byte{der}, PrivateKey: original.PrivateKey}), "client status", "p1", "web", "")
		}
		other := asn1.BitString{Bytes: mirrored, BitLength: 8 * len(mirrored)}
		check(t, open(other))
		f.revoke(original)
		wantCode(t, open(other), codes.Unauthenticated, "revoked")
		if open(fields[2], "more") == nil {
			t.Error("the certificate is accepted with data after its signature")
		}
	})
}
