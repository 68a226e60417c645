package main

import (
	"encoding/binary"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode"
	"unicode/utf16"

	"github.com/golang-jwt/jwt/v5"
	"golang.org/x/text/encoding/charmap"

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

// onWindows runs a command as on Windows, with its output redirected, and returns that output.
func onWindows(t *testing.T, server string, args ...string) string {
	t.Helper()
	var out, stderr strings.Builder
	env := cli.NewEnv(strings.NewReader(""), &out, &stderr)
	env.OS = "windows"
	root := rootCommand(env)
	defer root.ResetCommands()
	if code := env.Execute(t.Context(), root, append([]string{"--server", server}, args...)); code != cli.ExitDone {
		t.Fatalf("%q: exit code is %d\n%s", args, code, &stderr)
	}
	return out.String()
}

// savedByPowerShell returns the files that ">" and "Out-File -Encoding utf8" make of a program's
// output. Both first decode it with the console's code page.
func savedByPowerShell(t *testing.T, output string) []string {
	t.Helper()
	text, err := charmap.CodePage437.NewDecoder().String(output)
	if err != nil {
		t.Fatal(err)
	}
	dir := write(t, map[string]string{
		"utf16": redirected(text),
		"utf8":  "\ufeff" + strings.ReplaceAll(text, "\n", "\r\n"),
	})
	return []string{filepath.Join(dir, "utf16"), filepath.Join(dir, "utf8")}
}

// foreignText has characters of two, three and four bytes in UTF-8.
const foreignText = "Zürich 東京 😀"

func TestExportedSitesSurvivePowerShell(t *testing.T) {
	t.Parallel()
	x := newExposeTest(t)
	sites := "sites: {a.test: {targets: '10.0.0.5:80', no-tls: true, header: 'X-City: " + foreignText + "'}}"
	ecpctl(t, x.server, sites, "sites", "apply", "-f", "-").exits(cli.ExitDone)
	for _, format := range []string{"table", "yaml", "json"} {
		ecpctl(t, x.server, "", "sites", "export", "-o", format).prints("Zürich")
		for _, file := range savedByPowerShell(t, onWindows(t, x.server, "sites", "export", "-o", format)) {
			ecpctl(t, x.server, "", "sites", "diff", "--exit-code", "-f", file).exits(cli.ExitDone)
		}
	}
}

func TestResourcesAndDocumentsSurvivePowerShell(t *testing.T) {
	t.Parallel()
	const cluster = `{"@type": "type.googleapis.com/envoy.config.cluster.v3.Cluster", "name": "web",
		"metadata": {"filter_metadata": {"shop": {"TEXT": "TEXT\nTEXT\n"}}}}`
	const gateway = `{"apiVersion": "gateway.networking.k8s.io/v1", "kind": "Gateway",
		"metadata": {"name": "edge", "annotations": {"city": "TEXT"}},
		"spec": {"gatewayClassName": "ecp", "listeners": [{"name": "http", "port": 80, "protocol": "HTTP"}]}}`
	s, _ := startAPI(t, "")
	for noun, input := range map[string]string{"resources": cluster, "documents": gateway} {
		ecpctl(t, s, strings.ReplaceAll(input, "TEXT", foreignText), "apply", "--fleet", noun, "-f", "-").exits(cli.ExitDone)
		for _, format := range []string{"yaml", "json"} {
			get := []string{"get", noun, "--fleet", noun, "-o", format}
			want := ecpctl(t, s, "", get...).prints("Zürich").out
			for _, file := range savedByPowerShell(t, onWindows(t, s, get...)) {
				ecpctl(t, s, "", "diff", "--fleet", noun, "--exit-code", "-f", file).exits(cli.ExitDone)
				ecpctl(t, s, "", "apply", "--fleet", noun, "-f", file).exits(cli.ExitDone)
				ecpctl(t, s, "", get...).prints(want)
			}
		}
	}
}

func TestBootstrapsAndEventsAreASCIIOnWindows(t *testing.T) {
	t.Parallel()
	s, _ := startAPI(t, "")
	ecpctl(t, s, quickstart(t), "apply", "--fleet", "edge", "-f", "-", "--message", "Zürich").exits(cli.ExitDone)
	const bootstrap = "bootstrap edge-1 --fleet edge --xds 127.0.0.1:1 --zone Zürich"
	for _, line := range []string{
		bootstrap, bootstrap + " -o json", bootstrap + " --grpc",
		"events --fleet edge -o json", "events --fleet edge -o yaml",
	} {
		out := onWindows(t, s, strings.Fields(line)...)
		isForeign := func(r rune) bool { return r > unicode.MaxASCII }
		if strings.ContainsFunc(out, isForeign) || !strings.Contains(out, `"Z\u00fcrich"`) {
			t.Errorf("%s printed:\n%s", line, out)
		}
	}
}

func TestFilesWithNULBytesAreRefused(t *testing.T) {
	t.Parallel()
	x := newExposeTest(t)
	unmarked := strings.TrimPrefix(redirected("a: b\n"), "\xff\xfe")
	for _, text := range []string{unmarked, "a: b\n" + unmarked} {
		dir := write(t, map[string]string{"input": text, "sites.yaml": "sites: {a.test: {targets: 'a:1', basic-auth: input}}"})
		for _, line := range []string{
			"apply --fleet edge -f FILE",
			"apply --fleet edge -f -",
			"import --fleet edge FILE",
			"sites apply -f FILE",
			"sites apply -f -",
			"sites apply -f " + filepath.Join(dir, "sites.yaml"),
			"expose a.test 10.0.0.5:80 --basic-auth FILE",
			"bootstrap edge-1 --fleet edge --xds 127.0.0.1:1 --merge FILE",
			"get fleets --token-file FILE",
			"get fleets --ca FILE",
			"certificates revoke FILE",
			"secrets put -f FILE",
			"secrets put a --cert FILE --key FILE",
			"secrets put a --from-file shop=FILE",
			"secrets put a --kubeconfig FILE",
			"secrets put a --for https://127.0.0.1:1 --credential-file FILE",
			"issuers put a --accept-terms --dns-cloudflare-token-file FILE",
		} {
			args := strings.Fields(strings.ReplaceAll(line, "FILE", filepath.Join(dir, "input")))
			r := ecpctl(t, x.server, text, args...)
			if r.code == cli.ExitDone || !strings.Contains(r.stderr, "the file has NUL bytes") {
				t.Errorf("%s: exit code is %d: %s", line, r.code, r.stderr)
			}
		}
	}
}

func TestDNSPasswordInWindows1252IsRefused(t *testing.T) {
	t.Parallel()
	file := filepath.Join(write(t, map[string]string{"password": "Z\xfcrich"}), "password")
	s, _ := startAPI(t, "")
	ecpctl(t, s, "", "issuers", "put", "a", "--accept-terms", "--dns-webhook", "https://127.0.0.1:1",
		"--dns-user", "ann", "--dns-password-file", file).exits(cli.ExitUsage).complains("not UTF-8")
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
