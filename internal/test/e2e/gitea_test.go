//go:build full

package e2e

import (
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/chromedp/cdproto/fetch"
	"github.com/chromedp/chromedp"

	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/local"
	"github.com/org/envoy-control-plane/internal/test/short"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// giteaConfig turns off everything that would contact another host.
const giteaConfig = `I_AM_BEING_UNSAFE_RUNNING_AS_ROOT = true
[server]
HTTP_ADDR = 127.0.0.1
HTTP_PORT = %d
PUBLIC_URL_DETECTION = auto
DISABLE_SSH = true
OFFLINE_MODE = true
[database]
DB_TYPE = sqlite3
[security]
INSTALL_LOCK = true
[cron.update_checker]
ENABLED = false
`

// TestGitea uses Gitea behind a password, with a browser and git.
func TestGitea(t *testing.T) {
	short.Soak(t)
	htpasswd, err := local.FindDebian(t.Context(), "htpasswd", "apache2-utils")
	if err != nil {
		t.Fatal(err)
	}
	gitea, c := startGitea(t), startCluster(t, 1, "", "--secrets-key-file", secretsKey(t))
	for i, envoy := range oldestAndNewest(t) {
		fleet := fmt.Sprint("edge-", i)
		port, dir := strconv.Itoa(freePorts(t, 1)[0]), t.TempDir()
		c.launch(t, envoy.path, bootstrap.Options{Proxy: fleet, Fleet: fleet}, nil)
		expose := func(flags ...string) {
			c.ecpctl(0, "", append([]string{
				"expose", "git.localhost", gitea, "--fleet", fleet, "--no-tls", "--bind", "127.0.0.1", "--http-port", port,
			}, flags...)...)
		}
		awaitAPI := func(password string, want int) {
			testkit.Eventually(t, fmt.Sprint("Gitea's API responds with ", want), func() error {
				url := "http://ann:" + password + "@127.0.0.1:" + port + "/api/v1/repos/owner/notes"
				req, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, url, http.NoBody)
				req.Host = "git.localhost"
				if status, _, err := do(req); status != want {
					return fmt.Errorf("status %d: %w", status, err)
				}
				return nil
			})
		}
		for _, format := range []string{"-s", "-m"} {
			password, repository := "secret"+format, "git.localhost:"+port+"/owner/notes"
			runAtHome(t, dir, htpasswd, "-cb", format, "users", "ann", password)
			expose("--basic-auth", filepath.Join(dir, "users"), "--hide-credentials")
			awaitAPI(password, http.StatusOK)
			awaitAPI("wrong", http.StatusUnauthorized)

			runAtHome(t, dir, "git", "clone", "http://ann:"+password+"@"+repository+".git", "clone"+format)
			if _, err := os.Stat(filepath.Join(dir, "clone"+format, "README.md")); err != nil {
				t.Error(err)
			}
			t.Run(fleet+format, func(t *testing.T) { browseGitea(t, "http://"+repository, password) })

			expose("--without", "hide-credentials")
			awaitAPI(password, http.StatusUnauthorized) // Gitea has no such account
		}
	}
}

// browseGitea follows a deep link, and signs in to Gitea itself.
func browseGitea(t *testing.T, repository, password string) {
	b := openConsole(t, "about:blank")
	var prompts atomic.Int32
	err := chromedp.Listen(b.ctx, func(event any) {
		go func() { // a call fails if the page has abandoned its request
			switch e := event.(type) {
			case *fetch.EventRequestPaused:
				_, _ = chromedp.Call(b.ctx, fetch.ContinueRequest, fetch.ContinueRequestParams{RequestID: e.RequestID})
			case *fetch.EventAuthRequired:
				prompts.Add(1)
				login := &fetch.AuthChallengeResponse{Response: "ProvideCredentials", Username: "ann", Password: password}
				_, _ = chromedp.Call(b.ctx, fetch.ContinueWithAuth, fetch.ContinueWithAuthParams{RequestID: e.RequestID, AuthChallengeResponse: login})
			}
		}()
	})
	if err == nil {
		_, err = chromedp.Call(b.ctx, fetch.Enable, fetch.EnableParams{HandleAuthRequests: new(true)})
	}
	if err != nil {
		t.Fatal(err)
	}
	b.visit(repository + "/src/branch/main/README.md")
	b.sees("Behind a password")
	b.press("Sign In")
	b.paste("#user_name", "owner")
	b.paste("#password", "owner-password")
	b.does("submit the form", `document.querySelector("#password").form.requestSubmit() ?? ""`)
	b.sees("Milestones")
	if n := prompts.Load(); n != 1 {
		t.Errorf("the browser asked for the password %d times", n)
	}
}

// startGitea returns the address of a Gitea with the public repository owner/notes.
func startGitea(t *testing.T) string {
	paths, err := local.Make(t.Context(), "gitea")
	if err != nil {
		t.Fatal(err)
	}
	dir, port := t.TempDir(), freePorts(t, 1)[0]
	config, address := filepath.Join(dir, "app.ini"), launch.Loopback(port)
	if err := os.WriteFile(config, fmt.Appendf(nil, giteaConfig, port), 0o600); err != nil {
		t.Fatal(err)
	}
	args := func(command string) []string {
		return append(strings.Fields(command), "--work-path", dir, "--config", config)
	}
	runAtHome(t, dir, paths[0], args("migrate")...)
	runAtHome(t, dir, paths[0], args("admin user create --username owner --password owner-password --email owner@example.com")...)
	gitea, err := local.StartProgram(t.Context(), local.ProgramOptions{Path: paths[0], Dir: dir, Env: []string{"HOME=" + dir}, Args: args("web")})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(gitea.Kill)
	if err := gitea.WaitUntil(t.Context(), local.Answers("http://"+address+"/api/healthz")); err != nil {
		t.Fatal(err)
	}
	req, _ := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://owner:owner-password@"+address+"/api/v1/user/repos",
		strings.NewReader(`{"name": "notes", "description": "Behind a password", "auto_init": true}`))
	req.Header.Set("Content-Type", "application/json")
	if status, body, err := do(req); status != http.StatusCreated {
		t.Fatalf("create a repository: %d %s, %v", status, body, err)
	}
	return address
}

// runAtHome runs a program in a directory, without the user's configuration and proxy settings.
func runAtHome(t *testing.T, dir, program string, args ...string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), program, args...)
	cmd.Dir, cmd.Env = dir, []string{"HOME=" + dir, "PATH=" + os.Getenv("PATH"), "GIT_TERMINAL_PROMPT=0"}
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", cmd, err, out)
	}
}
