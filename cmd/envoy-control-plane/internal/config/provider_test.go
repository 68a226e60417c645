package config

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/golang-jwt/jwt/v5"
	"github.com/spf13/pflag"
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

func identityOf(t *testing.T, args string) *Identity {
	t.Helper()
	i := &Identity{}
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	i.register(flags)
	if err := flags.Parse(strings.Fields(args)); err != nil {
		t.Fatal(err)
	}
	return i
}

func TestProviderSettings(t *testing.T) {
	t.Parallel()
	const file, both = "--jwks-file keys ", " --jwks-issuer i --jwks-audience a"
	for args, want := range map[string]string{
		"":                                       "",
		file + both:                              "",
		file + "--jwt-issuer i --jwt-audience a": "",
		file + "--jwks-issuer i --jwks-audience *": "",
		file:                      "--jwks-issuer --jwks-audience",
		file + "--jwks-issuer i":  "--jwks-audience",
		file + "--jwt-audience a": "--jwks-issuer",
		file + "--jwks-issuer * --jwks-audience a": "--jwks-issuer",

		"--jwks-url https://id.invalid/keys":                   "--jwks-issuer --jwks-audience",
		"--jwks-url https://id.invalid/keys" + both:            "",
		"--jwks-url http://localhost/keys" + both:              "",
		"--jwks-url http://[::1]/keys" + both:                  "",
		"--jwks-url http://ann:hunter2@id.invalid/keys" + both: "--jwks-url",
	} {
		wrong := identityOf(t, args).checkProvider()
		var named []string
		for _, err := range wrong {
			flag, _, _ := strings.Cut(err.Error(), ":")
			named = append(named, flag)
		}
		if strings.Join(named, " ") != want || strings.Contains(fmt.Sprint(wrong), "hunter2") {
			t.Errorf("%s: got %v, want errors for %q", args, wrong, want)
		}
	}
}

func TestProviderAudience(t *testing.T) {
	t.Parallel()
	for args, want := range map[string]string{
		"--jwt-audience own":                     "own",
		"--jwt-audience own --jwks-audience ecp": "ecp",
		"--jwt-audience own --jwks-audience *":   "",
	} {
		signed, err := identityOf(t, args).Signed(t.Context(), slog.New(slog.DiscardHandler))
		if err != nil || signed.Provider.Audience != want || signed.Audience != "own" {
			t.Errorf("%s: got %+v, %v", args, signed, err)
		}
	}
}
