package sitefile

import (
	"encoding/json"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/internal/manifest"
)

const sample = `access-log: [stdout]
x-office: &office [10.0.0.0/8, "::1"]
x-public: &public
  compress: true
  rate-limit: 5/s
  header: ["X-Frame-Options: DENY"]
sites:
  Shop.Example.com.:
    compress: no
    <<: *public
    targets:
      - 10.0.0.5:3000
      - 10.0.0.7:3000
    path: /api=10.0.0.6:8000,10.0.0.8:8000
    allow: [*office, 192.0.2.1]
  :8080:
    targets: web
    basic-auth-user: no, 0123,1e3
    oidc-client-id: 80:80
    http-port: 08080
    header:
      - Cache-Control: no-cache, no-store
      - Server:
  "*.example.com": {redirect: "https://shop.example.com", secret: wild, basic-auth: users, without: allow}
  old.example.com: {delete: true}
`

func parseText(text string) (*File, error) {
	return parse("f", []byte(text), func(name string) ([]byte, error) {
		if name != "users" {
			return nil, fs.ErrNotExist
		}
		return []byte("ann:x"), nil
	})
}

func asJSON(v any) string {
	raw, _ := json.Marshal(v)
	return string(raw)
}

func TestNamedFilesCountForEverySite(t *testing.T) {
	t.Parallel()
	read := func(string) ([]byte, error) { return []byte(strings.Repeat("x", maxFileBytes/2)), nil }
	text := "sites:\n  a.test: &site {targets: web, basic-auth: users}\n  b.test: *site\n"
	if _, err := parse("f", []byte(text), read); err != nil {
		t.Fatal(err)
	}
	_, err := parse("f", []byte(text+"  c.test: *site\n"), read)
	if err == nil || !strings.Contains(err.Error(), "f:2: basic-auth: the files that the sites name") {
		t.Errorf("past the limit, the error is %v", err)
	}
}

func TestParse(t *testing.T) {
	t.Parallel()
	want := wire.SiteSet{AccessLog: []string{"stdout"}, Sites: []wire.SiteEntry{
		{Host: "shop.example.com", SiteSpec: wire.SiteSpec{
			Targets: []string{"10.0.0.5:3000", "10.0.0.7:3000"}, RateLimit: "5/s", Header: []string{"X-Frame-Options: DENY"},
			Path: []string{"/api=10.0.0.6:8000,10.0.0.8:8000"}, Allow: []string{"10.0.0.0/8", "::1", "192.0.2.1"},
		}},
		{Host: ":8080", SiteSpec: wire.SiteSpec{
			Service: "web", BasicAuthUser: []string{"no", "0123", "1e3"}, OIDCClientID: "80:80", HTTPPort: 8080,
			Header: []string{"Cache-Control: no-cache, no-store", "Server:"},
		}},
		{Host: "*.example.com", BasicAuth: "ann:x", Without: []string{"allow"}, SiteSpec: wire.SiteSpec{
			Redirect: "https://shop.example.com", TLS: &wire.SiteTLS{Mode: wire.TLSSecret, Secret: "wild"},
		}},
		{Host: "old.example.com", Delete: true},
	}}
	var wide []byte
	for _, unit := range utf16.Encode([]rune("\ufeff" + sample)) {
		wide = append(wide, byte(unit), byte(unit>>8))
	}
	for name, text := range map[string]string{
		"plain": sample, "BOM and CRLF": "\ufeff" + strings.ReplaceAll(sample, "\n", "\r\n"), "UTF-16": string(wide),
		"empty documents": "---\n# nothing\n---\n" + sample + "---\n...\n",
	} {
		f, err := parseText(text)
		if err != nil {
			t.Errorf("%s: %v", name, err)
		} else if !reflect.DeepEqual(f.Set, want) {
			t.Errorf("%s: got\n%s\nwant\n%s", name, asJSON(f.Set), asJSON(want))
		}
	}
}

func TestLocate(t *testing.T) {
	t.Parallel()
	f, err := parseText(sample)
	if err != nil {
		t.Fatal(err)
	}
	for path, want := range map[string]string{
		"sites[0]": "f:8: shop.example.com", "sites[0].host": "f:8: shop.example.com",
		"sites[0].targets[1]": "f:13: shop.example.com: targets", "sites[0].rate_limit": "f:5: shop.example.com: rate-limit",
		"sites[1].service": "f:17: :8080: targets", "sites[1].allow": "f:16: :8080: allow",
		"sites[2].tls.secret": "f:24: *.example.com: secret", "access_log": "f:1: access-log", "accept_terms": "f: accept-terms",
		"sites": "f:7: sites", "prune": "--prune", "sites[9]": "f:7: sites", "message": "message", "": "",
	} {
		if got := manifest.Position(f.Locate(path)); got != want {
			t.Errorf("%s is at %q, want %q", path, got, want)
		}
	}
}

// invalidFiles maps files to the start of their error and to a part of its advice.
func invalidFiles() map[string][2]string {
	const site = "sites:\n  a.test:\n    targets: web\n"
	bomb := "x-0: &a0 {compress: true}\n"
	for i := range 40 {
		bomb += fmt.Sprintf("x-%d: &a%[1]d {<<: [*a%d, *a%[2]d]}\n", i+1, i)
	}
	return map[string][2]string{
		"":                                     {"f:1:", "is empty"},
		"# sites\n---\n":                       {"f:1:", "is empty"},
		"sites:\n":                             {"f:1:", "sites: {}"},
		"email: a@b.test\n":                    {"f:1:", `"sites" is missing`},
		"Sites: {}\n":                          {"f:1:", `did you mean "sites"`},
		"sites:\n- a.test: {}\n":               {"f:1:", "without dashes"},
		"sites:\n  a.test:\n":                  {"f:2:", "needs indented keys"},
		"sites:\n  a.test: web\n":              {"f:2:", "needs indented keys"},
		"sites:\n  8080: {targets: web}\n":     {"f:2:", `":8080"`},
		"sites:\n  http://a: {targets: b}\n":   {"f:2:", "only a hostname"},
		"sites:\n  a: {targets: b:1, c:1}\n":   {"f:2:", "brackets"},
		"sites:\n  *.a.test:\n    sticky: 1\n": {"f:2:", `"*.a.test"`},
		"sites: {:8080: {targets: web}}\n":     {"f:1:", `":8080"`},
		"sites:\n  a: {targets: [::1]:80}\n":   {"f:2:", `"[::1]:80"`},
		"sites:\n\ta.test: {}\n":               {"f:2:", "tab"},
		"a.test: {targets: web}\n":             {"f:1:", `below "sites"`},
		"a.test {\n\treverse_proxy :80\n}\n":   {"f:1:", "Caddyfile"},
		"apiVersion: v1\n---\nkind: Service\n": {"f:1:", "ecpctl apply"},
		"s\x00i\x00":                           {"f:1:", "UTF-16"},
		bomb + site + "    <<: *a40\n":         {"f:1:", "aliases"},

		site + "    rate_limit: 5/s\n":             {"f:4:", `did you mean "rate-limit"?`},
		site + "    alow: ::1\n":                   {"f:4:", `did you mean "allow"?`},
		site + "    targets: db\n":                 {"f:4:", "first on line 3"},
		site + "  A.test.: {targets: db}\n":        {"f:4:", "same site as the one on line 2"},
		site + "  allow: ::1\n":                    {"f:4:", "indentation"},
		site + "    allow:\n":                      {"f:4:", "empty value"},
		site + "    allow: []\n":                   {"f:4:", "empty value"},
		site + "    allow: ['::1', '']\n":          {"f:4:", "empty value"},
		site + "    allow: ::1,\n":                 {"f:4:", "empty item"},
		site + "    sticky: maybe\n":               {"f:4:", "true or false"},
		site + "    http-port: 0\n":                {"f:4:", "between 1 and 65535"},
		site + "    max-body: [1MB]\n":             {"f:4:", "one value"},
		site + "    secret: !env NAME\n":           {"f:4:", "no includes"},
		site + "    secret: “a”\n":                 {"f:4:", "curly"},
		site + "    secret: caf\xe9\n":             {"f:4:", "UTF-8"},
		site + "    secret: a\n    no-tls: true\n": {"f:5:", "contradicts"},
		site + "    basic-auth: gone\n":            {"f:4:", "relative to the site file"},
		site + "    header: X-A: b\n":              {"f:4:", `header: "X-A: b"`},
		site + "    header: {X-A: b, c}\n":         {"f:4:", "quotes"},
		site + "    delete: true\n":                {"f:4:", "restore the hostname"},
		"x-a: &a\n  b.test: {<<: *a}\n":            {"f:2:", "inside its own anchor on line 1"},
		"sites: {a.test: {targets: 'a:1 b:2'}}":    {"f:1:", "[a:1, b:2]"},
		"sites: {a.test: {targets: '${T}'}}":       {"f:1:", "envsubst"},
		"sites: {10.0.0.5: {targets: web}}":        {"f:1:", ":80"},
		site + "    bind: 127.0.0.1\n":             {"f:4:", "top level"},
		site + "    maintenance: page.html\n":      {"f:4:", "ecpctl expose HOST --maintenance"},
		site + "compress: true\n":                  {"f:4:", "key of each site"},
		site + "---\nsites: {}\n":                  {"f:5:", "one YAML document"},
		site + "    a: 1\n  b.test: {b: 2}\n":      {"f:4:", "\nf:5: unknown key"},
	}
}

func TestParseErrors(t *testing.T) {
	t.Parallel()
	for text, want := range invalidFiles() {
		_, err := parseText(text)
		if err == nil || !strings.HasPrefix(err.Error(), want[0]) || !strings.Contains(err.Error(), want[1]) {
			t.Errorf("%q: got %v, want %q", text, err, want)
		}
	}
}

func TestReadFindsFilesBesideTheSiteFile(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for name, text := range map[string]string{"sites.yaml": "sites: {a.test: {backend-ca: ca.pem}}", "ca.pem": "PEM"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if f, err := Read(filepath.Join(dir, "sites.yaml"), nil); err != nil || f.Set.Sites[0].BackendCA != "PEM" {
		t.Errorf("got %+v, %v", f, err)
	}
	if _, err := Read("-", endless{}); err == nil || !strings.Contains(err.Error(), "10 MiB") {
		t.Errorf("endless input: %v", err)
	}
}

func TestASecretInPlaceOfItsFileIsNotPrinted(t *testing.T) {
	t.Parallel()
	for _, key := range []string{"basic-auth", "oidc-client-secret-file"} {
		_, err := Read("-", strings.NewReader("sites: {a.test: {"+key+": hunter2}}"))
		if err == nil || strings.Contains(err.Error(), "hunter2") || !strings.Contains(err.Error(), "name of a file") {
			t.Errorf("%s: the error is %v", key, err)
		}
	}
}

type endless struct{}

func (endless) Read(p []byte) (int, error) { return len(p), nil }

// FuzzParse checks that every error has a position, and that printing keeps the meaning of a valid file.
func FuzzParse(f *testing.F) {
	f.Add(sample)
	f.Add(`{"sites": {"a.test": {"header": "X-A: Z\u00fcrich \ud83d\ude00 \\ud83d"}}}`)
	for text := range invalidFiles() {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		file, err := parseText(text)
		if err != nil {
			if !strings.HasPrefix(err.Error(), "f:") {
				t.Errorf("the error has no position: %v", err)
			}
			return
		}
		for i := range file.Set.Sites {
			entry := &file.Set.Sites[i]
			entry.BasicAuth, entry.OIDCClientSecret = "", "" // they are never printed
			if !strings.Contains(entry.BackendCA, "-----BEGIN") {
				entry.BackendCA = "" // the nodes would refuse it
			}
			if len(entry.Targets) > 0 {
				entry.Targets = []string{"a:1"} // or a target such as ","
			}
		}
		checkRoundTrip(t, file.Set, Print(&file.Set))
		checkRoundTrip(t, file.Set, ToASCII(Print(&file.Set)))
	})
}
