package main

import (
	"encoding/binary"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/golang-jwt/jwt/v5"

	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
	"github.com/org/envoy-control-plane/internal/pki"
)

// redirected returns text as ">" saves it in Windows PowerShell.
func redirected(text string) string {
	var raw []byte
	for _, unit := range utf16.Encode([]rune("\ufeff" + strings.ReplaceAll(text, "\n", "\r\n"))) {
		raw = binary.LittleEndian.AppendUint16(raw, unit)
	}
	return string(raw)
}

// newCAs returns the directory of new CAs, and a function that reads its files.
func newCAs(t *testing.T) (dir string, read func(name string) string) {
	t.Helper()
	dir = t.TempDir()
	if err := pki.Init(dir, "ecp.internal"); err != nil {
		t.Fatal(err)
	}
	return dir, func(name string) string {
		t.Helper()
		raw, err := os.ReadFile(filepath.Join(dir, name))
		if err != nil {
			t.Fatal(err)
		}
		return string(raw)
	}
}

func TestTokensAndCertificatesInUTF16(t *testing.T) {
	t.Parallel()
	const secret = "0123456789abcdef0123456789abcdef"
	s, _ := startAPI(t, secret)
	_, read := newCAs(t)
	secretFile := filepath.Join(write(t, map[string]string{"secret": secret}), "secret")
	token := ecpctl(t, s, "", "token", "create", "--secret-file", secretFile, "--subject", "ann", "--role", "admin").exits(cli.ExitDone).out
	dir := write(t, map[string]string{
		"token": redirected(token), "crt": redirected(read("nodes.crt")), "key": redirected(read("nodes.key")),
		"api-key": redirected("open-sesame\n"),
	})
	for _, line := range []string{
		"secrets put web --cert DIR/crt --key DIR/key",
		"secrets put clients --from-file shop=DIR/api-key",
		"secrets put consul --for https://127.0.0.1:1 --credential-file DIR/api-key --credential-ca DIR/crt",
		"certificates revoke DIR/crt",
	} {
		args := strings.Fields(line + " --token-file DIR/token --ca DIR/crt")
		for i := range args {
			args[i] = strings.Replace(args[i], "DIR", dir, 1)
		}
		ecpctl(t, s, "", args...).exits(cli.ExitDone)
	}
}

func TestSigningSecretIsNotDecoded(t *testing.T) {
	t.Parallel()
	for _, mark := range []string{"\xff\xfe", "\ufeff"} {
		secret := mark + "0123456789abcdef0123456789abcdef"
		file := filepath.Join(write(t, map[string]string{"secret": secret}), "secret")
		token := ecpctl(t, "", "", "token", "create", "--secret-file", file, "--subject", "ann", "--role", "viewer").exits(cli.ExitDone).out
		if _, err := jwt.Parse(strings.TrimSpace(token), func(*jwt.Token) (any, error) { return []byte(secret), nil }); err != nil {
			t.Errorf("with the prefix %q: %v", mark, err)
		}
	}
}

func TestSiteFileFromWindowsShowsNoDrift(t *testing.T) {
	t.Parallel()
	x := newExposeTest(t)
	_, read := newCAs(t)
	files := map[string]string{
		"sites.yaml": "sites:\n  a.test: {targets: 'https://10.0.0.5:443', no-tls: true, backend-ca: ca.pem, basic-auth: users}\n",
		"ca.pem":     read("nodes.crt"),
		"users":      "ann:{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g=\n",
	}
	ecpctl(t, x.server, "", "sites", "apply", "-f", filepath.Join(write(t, files), "sites.yaml")).exits(cli.ExitDone)
	for name, text := range files {
		files[name] = redirected(text)
	}
	ecpctl(t, x.server, "", "sites", "diff", "--exit-code", "-f", filepath.Join(write(t, files), "*.yaml")).exits(cli.ExitDone)
}

func TestWildcardsInFileNames(t *testing.T) {
	t.Parallel()
	s, _ := startAPI(t, "")
	dir := write(t, map[string]string{"a.yaml": redirected(quickstart(t)), "empty.yaml": "", ".hidden.yaml": "{", "notes.txt": "{"})
	pattern := filepath.Join(dir, "*.yaml")
	ecpctl(t, s, "", "apply", "--fleet", "edge", "-f", pattern).exits(cli.ExitDone)
	ecpctl(t, s, quickstart(t), "diff", "--fleet", "edge", "--exit-code", "-f", "-").exits(cli.ExitDone)
	ecpctl(t, s, "", "apply", "--fleet", "edge", "-f", pattern, "-f", pattern+"x").exits(cli.ExitFailed).complains("no file matches")
	ecpctl(t, s, "", "sites", "apply", "--fleet", "edge", "-f", pattern).exits(cli.ExitFailed).complains("-f takes one site file")
}

func TestBootstrapQuotesItsPath(t *testing.T) {
	t.Parallel()
	cas, _ := newCAs(t)
	out := filepath.Join(t.TempDir(), "my proxy")
	args := []string{"bootstrap", "edge-1", "--fleet", "edge", "--xds", "127.0.0.1:1", "--pki", cas, "--out", out}
	ecpctl(t, "", "", args...).exits(cli.ExitDone).prints("envoy -c '" + out + "/bootstrap.yaml'")
	ecpctl(t, "", "", append(args, "--grpc")...).exits(cli.ExitDone).prints("GRPC_XDS_BOOTSTRAP='" + out + "/bootstrap.json'")
}
