package config

import (
	"encoding/pem"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"github.com/org/envoy-control-plane/api"
)

func readLoginFlags(t *testing.T, args ...string) (*Identity, string) {
	t.Helper()
	i, flags := &Identity{}, pflag.NewFlagSet("serve", pflag.ContinueOnError)
	i.register(flags)
	if err := flags.Parse(args); err != nil {
		t.Fatal(err)
	}
	var text string
	for _, err := range i.readLogin(func(name string) string { return map[string]string{"OIDC_CLIENT_SECRET": "hunter2\n"}[name] }) {
		text += err.Error() + "\n"
	}
	return i, text
}

func TestInvalidLoginSettings(t *testing.T) {
	t.Parallel()
	const valid = "--oidc-issuer https://id.invalid --oidc-client-id ecp "
	const discovery = "https://id.invalid/a/.well-known/openid-configuration"
	for args, want := range map[string]string{
		"--oidc-client-id ecp":                                  "--oidc-issuer: required",
		"--oidc-issuer https://id.invalid":                      "--oidc-client-id: required",
		valid + "--oidc-issuer http://id.invalid":               "must be an https URL",
		valid + "--oidc-issuer " + discovery:                    "use https://id.invalid/a\n",
		valid + "--oidc-cli-redirect-uris http://id.invalid:80": "loopback",
		valid + "--oidc-claims colour=red":                      "--oidc-claims: must be",
		valid + "--oidc-client-secret-file " + os.DevNull:       "is empty",
		valid + "--oidc-ca " + os.DevNull:                       "no PEM certificate",
	} {
		if _, got := readLoginFlags(t, strings.Fields(args)...); !strings.Contains(got, want) {
			t.Errorf("%s: got %q, want %q", args, got, want)
		}
	}
}

func TestLoginFilesWithNULBytes(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(file, []byte("a\x00b\x00"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, flag := range []string{"--oidc-client-secret-file", "--oidc-ca"} {
		_, got := readLoginFlags(t, "--oidc-issuer", "https://id.invalid", "--oidc-client-id", "ecp", flag, file)
		if !strings.Contains(got, "the file has NUL bytes") {
			t.Errorf("%s: got %q", flag, got)
		}
	}
}

func TestLoginWithAPrivateCA(t *testing.T) {
	t.Parallel()
	idp := httptest.NewTLSServer(http.NotFoundHandler())
	defer idp.Close()
	ca := filepath.Join(t.TempDir(), "ca.crt")
	if err := os.WriteFile(ca, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: idp.Certificate().Raw}), 0o600); err != nil {
		t.Fatal(err)
	}
	i, wrong := readLoginFlags(t, "--oidc-issuer", idp.URL, "--oidc-client-id", "ecp", "--oidc-ca", ca)
	l := i.singleSignOn(t.Context(), slog.New(slog.DiscardHandler))
	if wrong != "" || !i.Authenticates() || l.ClientSecret != "hunter2" {
		t.Fatalf("got %+v\n%s", l, wrong)
	}
	resp, err := (&http.Client{Transport: l.Transport}).Get(idp.URL)
	if err != nil {
		t.Fatal(err)
	}
	resp.Body.Close()
}

func TestLoginClaimNames(t *testing.T) {
	t.Parallel()
	const (
		sso  = "--oidc-issuer https://id.invalid --oidc-client-id ecp "
		jwks = "--jwks-url https://id.invalid/keys --jwks-claims groups=teams --jwks-issuer "
	)
	for args, want := range map[string]api.ClaimNames{
		"":                           {Name: "email"},
		jwks + "https://ci.invalid":  {Name: "email"},
		jwks + "https://id.invalid/": {Name: "email", Groups: "teams", Role: "role"},
		jwks + "https://id.invalid --oidc-claims name=upn": {Name: "upn"},
	} {
		i, _ := readLoginFlags(t, strings.Fields(sso+args)...)
		if got := i.singleSignOn(t.Context(), slog.New(slog.DiscardHandler)).Claims; got != want {
			t.Errorf("%s: got %+v, want %+v", args, got, want)
		}
	}
}
