package jwks

import (
	"testing"

	"github.com/golang-jwt/jwt/v5"
)

// FuzzParse checks that any set can be used, and that none verifies a signature of zeros.
func FuzzParse(f *testing.F) {
	f.Add(`{"keys":[]}`)
	f.Add(`{"keys":[null,1,{"kty":"oct","k":"AAAA"},{"kty":"RSA","kid":"k1","n":"AQAB","e":"AQAB","x5t":1}]}`)
	f.Add(`{"keys":[{"kty":"OKP","crv":"Ed25519","kid":"k1","x":"11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo"}]}`)
	f.Add(`{"keys":[{"kty":"EC","crv":"P-256","alg":"ES256","use":"sig",` +
		`"x":"f83OJ3D2xF1Bg8vub9tLe1gHMzV76e8Tus9uPHvRVEU","y":"x_FEzRu9m36HLN_tue659LNpXW6pCyStikYjKIWI5a0"}]}`)
	f.Fuzz(func(t *testing.T, raw string) {
		set, err := Parse([]byte(raw))
		if err != nil {
			return
		}
		if _, err := set.Key(&jwt.Token{Header: map[string]any{"kid": []any{}}}); err == nil {
			t.Error("a malformed ID has a key")
		}
		for _, k := range set.keys {
			for _, method := range []jwt.SigningMethod{jwt.SigningMethodRS256, jwt.SigningMethodES256, jwt.SigningMethodHS256} {
				if method.Verify("text", make([]byte, 64), k.public) == nil {
					t.Errorf("the key %q verifies a signature of zeros with %s", k.id, method.Alg())
				}
			}
		}
	})
}
