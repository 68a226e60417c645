package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/contexts"
)

// signedIn returns a server whose whoami names the caller's token as the subject. The current context
// has a login to it, which is due for a refresh and expires after the given time.
func signedIn(t *testing.T, left time.Duration) *canned {
	t.Helper()
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	s := newCanned(t)
	s.onFunc("GET /whoami", func(w http.ResponseWriter, r *http.Request, _ []byte) {
		reply(w, 200, wire.Whoami{Subject: strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer "), ClusterID: "c"})
	})
	err := contexts.DefaultStore().Update(t.Context(), func(c *contexts.Config) error {
		c.Current, c.Contexts["prod"] = "prod", &contexts.Context{Server: s.url, Login: &contexts.Login{
			Server: s.url, Issuer: "https://id.invalid", Token: "token-0", RefreshToken: "refresh-0",
			Expires: time.Now().Add(left), RefreshAt: time.Now().Add(-time.Hour),
		}}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func storedLogin(t *testing.T) *contexts.Login {
	t.Helper()
	config, err := contexts.DefaultStore().Load()
	if err != nil {
		t.Fatal(err)
	}
	return config.Contexts[config.Current].Login
}

// rotates makes the server accept each refresh token once, and issue tokens with a lifetime.
func rotates(t *testing.T, s *canned, seconds int64) *atomic.Int64 {
	var n atomic.Int64
	s.onFunc("POST /login/token", func(w http.ResponseWriter, _ *http.Request, body []byte) {
		var g wire.LoginGrant
		next := n.Add(1)
		if err := json.Unmarshal(body, &g); err != nil || g.RefreshToken != fmt.Sprint("refresh-", next-1) {
			t.Errorf("refresh %d sent %s", next, body)
		}
		reply(w, 200, wire.LoginTokens{Token: fmt.Sprint("token-", next), RefreshToken: fmt.Sprint("refresh-", next), ExpiresIn: seconds})
	})
	return &n
}

func TestConcurrentCommandsRefreshOnce(t *testing.T) {
	n := rotates(t, signedIn(t, 0), 3600)
	var all sync.WaitGroup
	for range 8 {
		all.Go(func() {
			if r := ecpctl(t, "", "", "whoami"); !strings.Contains(r.out, "token-1") {
				t.Errorf("got %s%s", r.out, r.stderr)
			}
		})
	}
	if all.Wait(); n.Load() != 1 {
		t.Errorf("refreshed %d times", n.Load())
	}
}

func TestRejectedTokenIsRefreshedOnce(t *testing.T) {
	s := signedIn(t, 0)
	n := rotates(t, s, 3600)
	ecpctl(t, "", "", "whoami").exits(cli.ExitDone).prints("token-1")
	var accepted atomic.Value
	s.onFunc("GET /whoami", func(w http.ResponseWriter, r *http.Request, _ []byte) {
		if r.Header.Get("Authorization") == accepted.Load() {
			reply(w, 200, wire.Whoami{Subject: "ann", ClusterID: "c"})
		} else {
			problem(w, wire.CodeUnauthenticated)
		}
	})
	accepted.Store("Bearer token-2")
	ecpctl(t, "", "", "whoami").exits(cli.ExitDone).prints("ann")
	accepted.Store("none")
	ecpctl(t, "", "", "whoami").exits(cli.ExitFailed).complains("To sign in again")
	if n.Load() != 3 {
		t.Errorf("refreshed %d times in three commands", n.Load())
	}
}

func TestEventsOutliveTheToken(t *testing.T) {
	s := signedIn(t, 0)
	rotates(t, s, 0)
	s.onFunc("GET /tenants/default/events", func(w http.ResponseWriter, r *http.Request, _ []byte) {
		if r.Header.Get("Authorization") == "Bearer token-1" {
			fmt.Fprint(w, "id: e/7\n\nevent: error\ndata: {\"code\": \"unauthenticated\"}\n\n")
		} else if r.URL.Query().Get("since") == "e/7" {
			problem(w, wire.CodeEventsGone)
		}
	})
	ecpctl(t, "", "", "events").exits(cli.ExitFailed).complains("about events_gone")
}

func TestFailedRefresh(t *testing.T) {
	refuses := func(code wire.Code) func(http.ResponseWriter, *http.Request, []byte) {
		return func(w http.ResponseWriter, _ *http.Request, _ []byte) { problem(w, code) }
	}
	for name, c := range map[string]struct {
		respond       func(http.ResponseWriter, *http.Request, []byte)
		hint, refresh string
	}{
		"outage":   {refuses(wire.CodeProviderUnavailable), "tokens still work", "refresh-0"},
		"rejected": {refuses(wire.CodeLoginFailed), "To sign in again", "refresh-0"},
		"no ID token": {func(w http.ResponseWriter, _ *http.Request, _ []byte) {
			reply(w, 200, wire.LoginTokens{RefreshToken: "refresh-1", Reason: "no ID token"})
		}, "no ID token", "refresh-1"},
	} {
		t.Run(name, func(t *testing.T) {
			signedIn(t, time.Hour).onFunc("POST /login/token", c.respond)
			ecpctl(t, "", "", "whoami").exits(cli.ExitDone).prints("token-0")
			signedIn(t, 0).onFunc("POST /login/token", c.respond)
			ecpctl(t, "", "", "whoami").exits(cli.ExitFailed).complains(c.hint)
			ecpctl(t, "", "", "whoami", "--token", "other").exits(cli.ExitDone).prints("other")
			if got := storedLogin(t).RefreshToken; got != c.refresh {
				t.Errorf("stored %q", got)
			}
		})
	}
}

func TestInterruptedRefreshIsStored(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	signedIn(t, 0).onFunc("POST /login/token", func(w http.ResponseWriter, _ *http.Request, _ []byte) {
		cancel()
		reply(w, 200, wire.LoginTokens{Token: "token-1", RefreshToken: "refresh-1", ExpiresIn: 60})
	})
	var out strings.Builder
	run(ctx, []string{"whoami"}, strings.NewReader(""), &out, &out)
	if got := storedLogin(t).RefreshToken; got != "refresh-1" {
		t.Errorf("stored %q", got)
	}
}

func TestLoginStaysWithItsServer(t *testing.T) {
	s, other := signedIn(t, time.Hour), newCanned(t)
	err := contexts.DefaultStore().Update(t.Context(), func(c *contexts.Config) error {
		c.Contexts["prod"].Server = other.url // as if edited by hand
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	ecpctl(t, "", "", "whoami").exits(cli.ExitFailed)
	ecpctl(t, "", "", "logout").exits(cli.ExitDone).complains("not revoked", s.url)
	if strings.Contains(other.order(), "POST") || storedLogin(t) != nil {
		t.Errorf("the other server received:\n%s\nstored: %+v", other.order(), storedLogin(t))
	}
}

func TestLogoutAlwaysForgets(t *testing.T) {
	signedIn(t, time.Hour).on("POST /logout", 200, wire.LoggedOut{})
	ecpctl(t, "", "", "logout").exits(cli.ExitDone).prints("signed out").complains("does not support revocation")
	ecpctl(t, "", "", "logout").exits(cli.ExitDone).prints("not signed in")
	signedIn(t, time.Hour)
	ecpctl(t, "", "", "logout", "--ca", "missing.pem").exits(cli.ExitDone).complains("not revoked")
	if login := storedLogin(t); login != nil {
		t.Errorf("stored %+v", login)
	}
}

func TestLoginWithoutARole(t *testing.T) {
	s := signedIn(t, 0)
	s.on("GET /login", 200, wire.Login{Issuer: "https://id.invalid"})
	s.on("POST /login/start", 200, wire.LoginStarted{URL: "https://id.invalid/device", UserCode: "ABCD", Interval: 1})
	s.on("POST /login/token", 200, wire.LoginTokens{Token: "auth0|ann", ExpiresIn: 3600})
	const advice = "--subject 'auth0|ann' --role viewer"
	ecpctl(t, "", "", "login", "--device").exits(cli.ExitDone).prints("in context prod").complains("ABCD", "no refresh token", advice)
	s.onFunc("GET /tenants/default/fleets", func(w http.ResponseWriter, _ *http.Request, _ []byte) { problem(w, wire.CodeTenantNotFound) })
	ecpctl(t, "", "", "get", "fleets").exits(cli.ExitFailed).complains(advice)
}

func TestLoginFailures(t *testing.T) {
	s := signedIn(t, 0)
	ecpctl(t, "", "", "login").exits(cli.ExitFailed).complains("Check the server's URL")
	s.on("GET /login", 200, wire.Login{})
	ecpctl(t, "", "", "login").exits(cli.ExitFailed).complains("--oidc-issuer")
	s.on("GET /login", 200, wire.Login{Issuer: "https://id.invalid", RedirectURIs: []string{"http://127.0.0.1:0/"}})
	s.on("POST /login/start", 200, wire.LoginStarted{URL: "file:///tmp/page", State: "s"})
	ecpctl(t, "", "", "login", "--no-browser").exits(cli.ExitFailed).complains("not an http or https URL")
	ecpctl(t, "", "", "login", "--device").exits(cli.ExitFailed).complains("not an http or https URL")
}

func TestDeviceLoginSurvivesANodeRestart(t *testing.T) {
	s := signedIn(t, 0)
	s.on("GET /login", 200, wire.Login{Issuer: "https://id.invalid"})
	s.on("POST /login/start", 200, wire.LoginStarted{URL: "https://id.invalid/device", Interval: 1})
	var polls atomic.Int64
	s.onFunc("POST /login/token", func(w http.ResponseWriter, _ *http.Request, _ []byte) {
		if polls.Add(1) == 1 {
			w.WriteHeader(http.StatusBadGateway)
			return
		}
		reply(w, 200, wire.LoginTokens{Token: "ann", ExpiresIn: 3600})
	})
	ecpctl(t, "", "", "login", "--device", "--timeout", "1ms").exits(cli.ExitDone).prints("signed in as ann")
}

// TestServerFlagNamesTheLogin: --server disables the context, which users must not take for a logout.
func TestServerFlagNamesTheLogin(t *testing.T) {
	s := signedIn(t, time.Hour)
	r := ecpctl(t, "", "", "logout", "--server", s.url).exits(cli.ExitDone).complains("ecpctl --context prod logout")
	if strings.Contains(r.out, "not signed in to "+s.url) {
		t.Errorf("got %s", r.out)
	}
	s.onFunc("GET /whoami", func(w http.ResponseWriter, _ *http.Request, _ []byte) { problem(w, wire.CodeUnauthenticated) })
	ecpctl(t, "", "", "whoami", "--server", s.url).exits(cli.ExitFailed).complains("add --context prod")
}
