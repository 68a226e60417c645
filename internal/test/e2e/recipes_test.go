//go:build full

package e2e

import (
	"crypto/ed25519"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/local"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

const (
	loginGuide   = "../../../docs/sites/login.md"
	recipesGuide = "../../../docs/sites/recipes.md"
)

// TestPrintedCommandsOfRecipes saves the files of the recipes, runs their commands, and checks that
// each prints the lines that its page shows. Only the provider's address is replaced.
func TestPrintedCommandsOfRecipes(t *testing.T) {
	t.Parallel()
	for program, pkg := range map[string]string{"jq": "jq", "pg_isready": "postgresql"} {
		if _, err := local.FindDebian(t.Context(), program, pkg); err != nil {
			t.Fatal(err)
		}
	}
	if !onDefaultPorts(t) {
		return
	}
	s := &site{t: t, dir: t.TempDir(), dev: runDevAt(t, 0, exec.Command(filepath.Join(bin, "envoy-control-plane")))}
	provider, exports := s.startRecipeServers()
	if err := os.Symlink(bin, filepath.Join(s.dir, "bin")); err != nil {
		t.Fatal(err)
	}
	s.checkPrintedSiteFiles()
	pages := readText(t, loginGuide) + "\n#" + readText(t, recipesGuide) // the second title starts a recipe too
	text := strings.ReplaceAll(provider.Replace(pages), "\\\n", "")
	text = strings.ReplaceAll(text, "...\n", "\n") // the rest of such a line varies
	for _, file := range regexp.MustCompile("(?s)```yaml\n# (\\S+)\n(.*?)```").FindAllStringSubmatch(text, -1) {
		s.save(file[1], file[2])
	}
	for _, recipe := range strings.Split(text, "\n## ") {
		title, _, _ := strings.Cut(recipe, "\n")
		steps := guideSteps(t, s.save("recipe.md", recipe))
		if len(steps) < 2 {
			t.Errorf("%s has %d commands", title, len(steps))
		}
	commands:
		for _, step := range steps {
			run := func() error {
				out, err := s.shell(exports + step.command)
				if m := regexp.MustCompile(`password for ann: (\w+)`).FindStringSubmatch(out); m != nil {
					exports += "PASSWORD=" + m[1] + "\n"
				}
				// That warning is about the test's keys. Any other fails the step, such as the one
				// about a policy that replaces a site's options.
				return step.check(regexp.MustCompile(`warning: .*remoteJWKS.*`).ReplaceAllString(out, ""), err)
			}
			switch {
			case strings.HasPrefix(step.command, "export "):
				exports += step.command + "\n"
			case strings.HasSuffix(step.command, " &"):
				s.startInBackground(strings.TrimSuffix(step.command, " &"))
			case strings.Contains(step.command, "curl "), strings.HasPrefix(step.command, "pg_isready"):
				testkit.Eventually(t, title, run)
			default:
				if err := run(); err != nil {
					t.Errorf("%s: %v", title, err)
					break commands
				}
			}
		}
	}
}

// save writes a file in the shell's directory, and returns its path.
func (s *site) save(name, text string) string {
	s.t.Helper()
	path := filepath.Join(s.dir, name)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		s.t.Fatal(err)
	}
	return path
}

// startRecipeServers starts the servers that the recipes assume. It returns the real addresses of
// the identity provider, and the shell's variables.
func (s *site) startRecipeServers() (provider *strings.Replacer, exports string) {
	serve := func(address string, handler http.HandlerFunc) string {
		server, err := launch.StartUpstream(address, handler)
		if err != nil {
			s.t.Fatal(err)
		}
		s.t.Cleanup(func() { _ = server.Stop(s.t.Context()) }) // the context has ended, so this closes it
		return "http://" + server.Addr
	}
	startRateLimitService(s.t, "127.0.0.1:10088")
	serve("127.0.0.1:10089", func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusServiceUnavailable) })
	serve("127.0.0.1:4180", func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Cookie") != "_oauth2_proxy=valid" {
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		w.Header().Set("X-Auth-Request-User", "ann")
		w.WriteHeader(http.StatusAccepted)
	})
	encode, key := base64.RawURLEncoding.EncodeToString, ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	// Envoy trusts only the system's CAs, so it gets the keys over plain HTTP.
	keys := serve("127.0.0.1:0", func(w http.ResponseWriter, _ *http.Request) {
		_, _ = fmt.Fprintf(w, `{"keys": [{"kty": "OKP", "crv": "Ed25519", "alg": "EdDSA", "x": %q}]}`, encode(key[ed25519.SeedSize:]))
	}) + "/jwks.json"

	var issuer string
	discovery := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = fmt.Fprintf(w, `{"issuer": "%s", "authorization_endpoint": "%[1]s/authorize", "token_endpoint": "%[1]s/token", "jwks_uri": %q}`, issuer, keys)
	}))
	issuer = "https://" + strings.Replace(discovery.Listener.Addr().String(), "127.0.0.1", "localhost", 1)
	cert, certKey := certificate(s.t, "provider", func(x *x509.Certificate) { x.DNSNames = []string{"localhost"} })
	pair, err := tls.LoadX509KeyPair(cert, certKey)
	if err != nil {
		s.t.Fatal(err)
	}
	discovery.TLS = &tls.Config{Certificates: []tls.Certificate{pair}}
	discovery.StartTLS()
	s.t.Cleanup(discovery.Close)
	s.save("client-secret", "s3cret\r\n")

	token := encode([]byte(`{"alg": "EdDSA"}`)) + "." + encode(fmt.Appendf(nil, `{"iss": %q, "aud": "api"}`, issuer))
	token += "." + encode(ed25519.Sign(key, []byte(token)))
	return strings.NewReplacer("https://accounts.example.com/jwks.json", keys, "https://accounts.example.com", issuer),
		fmt.Sprintf("export SSL_CERT_FILE=%s TOKEN=%s SESSION=valid\n", cert, token)
}
