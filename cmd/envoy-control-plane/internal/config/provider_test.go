package config

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/golang-jwt/jwt/v5"
)

func TestSyntaxErrorInJWKSFile(t *testing.T) {
	p := provider{file: filepath.Join(t.TempDir(), "keys.json")}
	if err := os.WriteFile(p.file, []byte("{\"keys\": [\n{},\n]}"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := p.keys(t.Context(), slog.New(slog.DiscardHandler)); err == nil || !strings.Contains(err.Error(), "line 2, column 3: ") {
		t.Errorf("got %v", err)
	}
}

func TestJWKSFileWithAByteOrderMark(t *testing.T) {
	p := provider{file: filepath.Join(t.TempDir(), "keys.json")}
	if err := os.WriteFile(p.file, []byte("\ufeff"+`{"keys":[`+goodKey+`]}`), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := p.keys(t.Context(), slog.New(slog.DiscardHandler)); err != nil {
		t.Error(err)
	}
}

// oddKeys are keys of a set that this node cannot use, as providers publish them beside others.
const oddKeys = `{"kty":"AKP","alg":"ML-DSA-44","kid":"pq","pub":"AAAA"},
	{"kty":"EC","crv":"secp256k1","kid":"coin","x":"MDEyMzQ1Njc4OTAxMjM0NTY3ODkwMTIzNDU2Nzg5MDE","y":"MDEyMzQ1Njc4OTAxMjM0NTY3ODkwMTIzNDU2Nzg5MDE"},
	{"kty":"EC","use":"x509-svid","crv":"P-256","x":"f83OJ3D2xF1Bg8vub9tLe1gHMzV76e8Tus9uPHvRVEU","y":"x_FEzRu9m36HLN_tue659LNpXW6pCyStikYjKIWI5a0"}`

const goodKey = `{"kty":"OKP","crv":"Ed25519","kid":"k1","x":"11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo"}`

// TestKeysThatNobodyKnows are ignored, as RFC 7517 wants it.
func TestKeysThatNobodyKnows(t *testing.T) {
	file := filepath.Join(t.TempDir(), "jwks.json")
	if err := os.WriteFile(file, []byte(`{"keys":[`+oddKeys+`,`+goodKey+`]}`), 0o600); err != nil {
		t.Fatal(err)
	}
	keys, err := (&provider{file: file}).keys(t.Context(), slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := keys(&jwt.Token{Header: map[string]any{"alg": "EdDSA", "kid": "k1"}}); err != nil {
		t.Errorf("the key beside them: %v", err)
	}
}
