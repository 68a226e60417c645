//go:build full

package e2e

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/page"
	"github.com/chromedp/chromedp"

	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/local"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// sso is a cluster behind a round-robin load balancer, with a real OIDC provider.
type sso struct {
	*cluster

	t                    *testing.T
	front, issuer, token string
	// redirect is ecpctl's redirect URI, and key the file with the JWT secret.
	redirect, key string
}

// TestSingleSignOn signs in to the console and ecpctl in a real browser. Consecutive requests go to
// different nodes. The provider is described in internal/tools/oidc/provider.js.
func TestSingleSignOn(t *testing.T) {
	t.Parallel()
	s := startSSO(t)
	s.admin(`{"@type": type.googleapis.com/envoy.config.cluster.v3.Cluster, name: shop}`, "apply", "-f", "-", "--fleet", "edge")

	// The nodes started while the provider was down.
	b := openConsole(t, s.front+"/#/default/fleets/edge/change")
	b.press("Sign in with SSO")
	b.sees("is unavailable")
	b.accessible()
	b.picture("console-login")
	s.provider("up")
	testkit.Eventually(t, "all nodes find the provider", func() error {
		var errs []error
		for _, node := range s.urls {
			errs = append(errs, startsLogin(node))
		}
		return errors.Join(errs...)
	})

	s.useConsole(b)
	s.useLargeTokens(b)
	s.useCLI(b)
	s.useTabs(b)
}

// newSSO configures a cluster, but does not start its nodes.
func newSSO(t *testing.T, issuer string) *sso {
	secret := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(secret, []byte("s3cret+/\r\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	s := &sso{t: t, issuer: issuer, key: secretsKey(t), redirect: fmt.Sprintf("http://localhost:%d/callback", freePorts(t, 1)[0])}
	s.cluster = newCluster(t, 2, "", "--jwt-secret-file", s.key, "--oidc-issuer", s.issuer+"/", "--oidc-client-id", "ecp",
		"--oidc-client-secret-file", secret, "--oidc-cli-redirect-uris", s.redirect)

	// Sign-in requests have their own counter, so that other requests cannot keep them on one node.
	var logins, others atomic.Int64
	front := httptest.NewServer(&httputil.ReverseProxy{Rewrite: func(proxied *httputil.ProxyRequest) {
		r := proxied.Out
		if len(r.Header.Get("Authorization"))/1000 == 9 { // like a proxy with a lower limit than the node's
			panic(http.ErrAbortHandler)
		}
		turn := &others
		if r.Method == http.MethodPost && strings.Contains(r.URL.Path, "/log") {
			turn = &logins
		}
		r.URL.Scheme, r.URL.Host = "http", launch.Loopback(s.options[turn.Add(1)%2].Ports.HTTP)
	}})
	t.Cleanup(front.Close)
	s.front = front.URL
	return s
}

func (s *sso) startNodes() {
	s.start()
	s.token = strings.TrimSpace(s.ecpctl(0, "", "token", "create", "--secret-file", s.key, "--subject", "root", "--role", "admin"))
}

func startSSO(t *testing.T) *sso {
	paths, err := local.Make(t.Context(), "oidc-provider")
	if err != nil {
		t.Fatal(err)
	}
	port := freePorts(t, 1)[0]
	s := newSSO(t, "http://"+launch.Loopback(port))
	provider, err := local.StartProgram(t.Context(), local.ProgramOptions{
		Path: paths[0], Args: []string{paths[1], strconv.Itoa(port), s.redirect, s.front + "/login/callback"},
		Dir: t.TempDir(), Ready: local.Answers(s.issuer + "/test?mode=down"),
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(provider.Kill)
	s.startNodes()
	return s
}

func startsLogin(node string) error {
	resp, err := http.Post(node+"/api/v1/login/start", "application/json", strings.NewReader(`{"redirect_uri": "http://localhost/login/callback"}`))
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return errors.New(resp.Status)
	}
	return nil
}

func (s *sso) admin(stdin string, args ...string) string {
	s.t.Helper()
	return s.ecpctl(0, stdin, append([]string{"--token", s.token}, args...)...)
}

type providerCounters struct{ Refreshed, Rejected, Revoked int }

// provider sets the provider's mode and returns its counters.
func (s *sso) provider(mode string) (n providerCounters) {
	s.t.Helper()
	if err := get(s.issuer+"/test?mode="+mode, &n); err != nil {
		s.t.Fatal(err)
	}
	return n
}

// refreshes repeats an action until the provider has refreshed a token.
func (s *sso) refreshes(action func()) {
	s.t.Helper()
	before := s.provider("up")
	testkit.Eventually(s.t, "a refresh", func() error {
		if action(); s.provider("up").Refreshed == before.Refreshed {
			return errors.New("there was none")
		}
		return nil
	})
	if s.provider("up").Rejected != before.Rejected {
		s.t.Fatal("the provider rejected a refresh token")
	}
}

func (s *sso) useConsole(b *browser) {
	b.press("Sign in with SSO")
	b.press("Cancel")
	b.sees("Sign-in failed", "access_denied")
	b.press("Sign in with SSO")
	b.press("ann")
	b.sees("You have no role yet", "ann@example.com", "bindings put ann@example.com --subject ann", "ops")
	b.accessible()
	b.picture("console-no-role")
	s.admin("", "--tenant", "default", "bindings", "put", "ops", "--group", "ops", "--role", "operator")
	b.sees("Edit edge", "Sign out ann@example.com") // the deep link

	// Each edit sends a dry run.
	edits := 0
	edit := func() {
		edits++
		name := fmt.Sprintf("draft-%d-", edits)
		b.paste("textarea", `{"@type": type.googleapis.com/envoy.config.cluster.v3.Cluster, name: `+name+`}`)
		b.does("preview", fmt.Sprintf(`document.querySelector(".expired") || [...document.querySelectorAll("main summary, main h3, main li")]
			.some((e) => e.innerText.includes(%q)) ? "" : document.body.innerText`, name))
	}
	testkit.Until(s.t, "a reload while no refresh is in flight", func() bool {
		edit()
		// The page runs until it is unloaded. A refresh in that time would use up the refresh token.
		reloading, _ := b.eval(`JSON.parse(sessionStorage.getItem("ecp-session")).refreshAt > Date.now() ?
			(window.stale = true, window.fetch = () => new Promise(() => {}), location.reload(), "yes") : ""`)
		return reloading != ""
	})
	b.does("reload", `window.stale ? "not yet" : ""`)
	s.refreshes(edit) // the refresh token has survived the reload
	b.does("a duplicated tab gets no refresh token", `sessionStorage.getItem("ecp-refresh-token") ?? ""`)

	s.provider("expire")
	testkit.Eventually(s.t, "the session ends", func() error {
		edit()
		if text, err := b.eval("document.body.innerText"); !strings.Contains(text, "Sign in again") {
			return errors.Join(err, errors.New(text))
		}
		return nil
	})
	b.accessible()
	b.picture("console-expired")
	s.provider("up")
	if err := chromedp.Do(b.ctx, chromedp.Click(".expired > button")); err != nil { // only a real click may open a window
		s.t.Fatal(err)
	}
	b.lacks("Sign in again")
	b.press("Apply")
	b.lacks("Edit edge")
	if out := s.admin("", "--strong", "get", "resources", "--fleet", "edge"); !strings.Contains(out, fmt.Sprintf("draft-%d-", edits)) {
		s.t.Errorf("the unsaved change was lost:\n%s", out)
	}

	b.press("Sign out ann@example.com")
	b.sees("Sign in with SSO")
	testkit.Until(s.t, "the refresh token is revoked", func() bool { return s.provider("up").Revoked == 1 })
	s.provider("down")
	b.paste("input", s.token)
	b.press("Sign in")
	b.sees("Sign out root")
	s.provider("up")
}

// useLargeTokens sends one token that the load balancer drops, and one that the node rejects.
func (s *sso) useLargeTokens(b *browser) {
	b.press("Sign out root")
	b.sees("Sign in with SSO")
	for _, size := range []int{9500, 100_000} {
		b.paste("input", strings.Repeat("x", size))
		b.press("Sign in")
		b.sees("Your token is too large")
		b.visit(s.front) // loads the page again
		b.sees("Your token is too large", "groups")
		b.accessible()
		b.press("Sign out")
		b.sees("Sign in with SSO")
	}
}

// useTabs opens links in new tabs, as a user whose groups are only in UserInfo.
func (s *sso) useTabs(b *browser) {
	s.provider("up")
	b.visit(s.front)
	b.press("Sign in with SSO")
	b.press("Sign out ann@example.com")
	b.press("Sign out of your identity provider too")
	b.press("End the session")
	b.sees("The session has ended")
	b.visit(s.front)
	b.press("Sign in with SSO")
	b.press("cat")
	b.sees("You have no role yet", "bindings put cat@example.com --email cat@example.com", "dev")
	s.admin("", "--tenant", "default", "bindings", "put", "dev", "--group", "dev", "--role", "operator")
	b.sees("Sign out cat@example.com")

	// On a busy machine, a tab may give up waiting for the first one, and go to the provider instead.
	var tab *browser
	testkit.Until(s.t, "a new tab borrows the session", func() bool {
		tab = b.newTab(s.front + "/#/default/fleets/edge/change")
		tab.sees("Edit edge", "Sign out cat@example.com")
		return tab.session("id") == b.session("id")
	})
	tab.getsNewToken()
	tab.does("localStorage has only the provider and the time of the last sign-out",
		fmt.Sprintf(`Object.values(localStorage).filter((v) => !v.startsWith(%q) && !/^\d+$/.test(v)).join()`, s.issuer))
	tab.press("Sign out cat@example.com")
	b.toFront()
	b.sees("Sign in with SSO")

	// Without a tab to borrow from, the provider's session signs the user in.
	b.press("Sign in with SSO")
	b.sees("Sign out cat@example.com")
	b.visit(s.issuer + "/test")
	tab = b.newTab(s.front + "/#/default/fleets/edge/change")
	tab.sees("Edit edge", "Sign out cat@example.com")

	// A sign-out also ends the session of a tab that was at another site.
	tab.press("Sign out cat@example.com")
	tab.sees("Sign in with SSO")
	b.toFront()
	b.visit(s.front)
	b.sees("Sign in with SSO")
}

func (b *browser) newTab(url string) *browser {
	b.t.Helper()
	tab := b.emptyTab()
	// Navigate would fail if the page left for the provider before it had loaded.
	if _, err := tab.eval(fmt.Sprintf(`setTimeout(() => location.assign(%q), 100), ""`, url)); err != nil {
		b.t.Fatal(err)
	}
	return tab
}

// emptyTab opens a tab for visit. The delayed navigation of newTab could replace the visited page.
func (b *browser) emptyTab() *browser {
	ctx, cancel := chromedp.NewContext(b.ctx)
	b.t.Cleanup(cancel)
	return &browser{t: b.t, ctx: ctx}
}

// session returns a field of the console's session.
func (b *browser) session(field string) (value string) {
	b.t.Helper()
	testkit.Eventually(b.t, "read the session", func() (err error) {
		value, err = b.eval(`JSON.parse(sessionStorage.getItem("ecp-session")).` + field)
		return err
	})
	return value
}

// toFront shows the tab, because hidden tabs send no requests.
func (b *browser) toFront() {
	b.t.Helper()
	if _, err := chromedp.Call(b.ctx, page.BringToFront, cdp.Empty{}); err != nil {
		b.t.Fatal(err)
	}
}

// getsNewToken browses until the token has been replaced.
func (b *browser) getsNewToken() {
	b.t.Helper()
	b.toFront()
	old := b.session("token")
	testkit.Until(b.t, "a new token", func() bool {
		b.press("Services")
		b.press("Fleets")
		return b.session("token") != old
	})
	b.lacks("Sign in again")
}

func (b *browser) visit(url string) {
	b.t.Helper()
	if err := chromedp.Do(b.ctx, chromedp.Navigate(url)); err != nil {
		b.t.Fatal(err)
	}
}

// userCommands returns functions that run ecpctl with a configuration file of its own.
func (s *sso) userCommands() (command func(args ...string) *exec.Cmd, prints func(want string, args ...string)) {
	home := s.t.TempDir()
	command = func(args ...string) *exec.Cmd {
		cmd := exec.CommandContext(s.t.Context(), filepath.Join(bin, "ecpctl"), args...)
		cmd.Env = []string{"XDG_CONFIG_HOME=" + home}
		return cmd
	}
	return command, func(want string, args ...string) {
		s.t.Helper()
		if out, err := command(args...).CombinedOutput(); !strings.Contains(string(out), want) {
			s.t.Errorf("ecpctl %v: %v, want %q in:\n%s", args, err, want, out)
		}
	}
}

func (s *sso) useCLI(b *browser) {
	command, prints := s.userCommands()
	s.login(command("login", "--server", s.front, "--no-browser"), func(url string) {
		b.visit(url)
		b.sees("You are signed in to ecpctl")
	})
	s.refreshes(func() {
		var all sync.WaitGroup
		for range 4 {
			all.Go(func() { prints("operator", "whoami") })
		}
		all.Wait()
	})
	prints("/session/end?client_id=ecp\nsigned out", "logout")
	if n := s.provider("up"); n.Revoked != 2 {
		s.t.Errorf("logout revoked nothing: %+v", n)
	}
	prints("ecpctl login", "whoami")

	s.login(command("login", "--device"), func(url string) {
		b.visit(url)
		b.press("Confirm")
		b.sees("The device is signed in")
	})
	prints("edge", "get", "fleets")
	s.provider("down")
	prints("not revoked", "logout")
	prints("not signed in", "logout")
}

// login runs a login command, and calls open with the URL that it prints.
func (s *sso) login(cmd *exec.Cmd, open func(url string)) {
	s.t.Helper()
	pipe, err := cmd.StdoutPipe()
	cmd.Stderr = cmd.Stdout
	if err := errors.Join(err, cmd.Start()); err != nil {
		s.t.Fatal(err)
	}
	var out strings.Builder
	for lines := bufio.NewScanner(io.TeeReader(pipe, &out)); lines.Scan(); {
		if url := strings.TrimSpace(lines.Text()); strings.HasPrefix(url, s.issuer) {
			open(url)
		}
	}
	if err := cmd.Wait(); err != nil || !strings.Contains(out.String(), "signed in as ann@example.com") {
		s.t.Fatalf("%v: %v\n%s", cmd.Args, err, &out)
	}
	s.t.Log(out.String())
}
