//go:build full

package e2e

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/local"
	"github.com/org/envoy-control-plane/internal/test/short"
)

// keycloakRealm has the user ann in the group ops. The last argument says whether the ID
// token has the groups too, or only UserInfo.
const keycloakRealm = `{
	"realm": %q, "enabled": true, "accessTokenLifespan": 10, "revokeRefreshToken": true,
	"groups": [{"name": "ops"}],
	"users": [{
		"username": "ann", "enabled": true, "email": "ann@example.com", "emailVerified": true, "firstName": "A", "lastName": "B",
		"groups": ["ops"], "realmRoles": ["offline_access"], "credentials": [{"type": "password", "value": "password"}]
	}],
	"clients": [{
		"clientId": "ecp", "secret": "s3cret+/", "redirectUris": [%q, %q],
		"attributes": {"pkce.code.challenge.method": "S256", "oauth2.device.authorization.grant.enabled": "true"},
		"protocolMappers": [{
			"name": "groups", "protocol": "openid-connect", "protocolMapper": "oidc-group-membership-mapper",
			"config": {"claim.name": "groups", "full.path": "false", "id.token.claim": "%t", "userinfo.token.claim": "true"}
		}]
	}]
}`

// TestKeycloak signs in to the console and ecpctl with a real Keycloak.
func TestKeycloak(t *testing.T) {
	short.Soak(t)
	port := freePorts(t, 1)[0]
	base := "http://" + launch.Loopback(port)
	clusters, realms := map[string]*sso{}, map[string]string{}
	for _, name := range []string{"id-token", "userinfo"} {
		s := newSSO(t, base+"/realms/"+name)
		clusters[name], realms[name] = s, fmt.Sprintf(keycloakRealm, name, s.front+"/login/callback", s.redirect, name == "id-token")
	}
	startKeycloak(t, port, realms)
	for name, s := range clusters {
		t.Log("groups from", name)
		s.startNodes()
		s.admin("", "--tenant", "default", "bindings", "put", "ops", "--group", "ops", "--role", "operator")
		b := openConsole(t, s.front)
		s.useKeycloakConsole(b)
		s.useKeycloakCLI(b)
	}
}

func startKeycloak(t *testing.T, port int, realms map[string]string) {
	if _, err := local.FindDebian(t.Context(), "mvn", "maven"); err != nil { // which depends on Java
		t.Fatal(err)
	}
	paths, err := local.Make(t.Context(), "keycloak")
	if err != nil {
		t.Fatal(err)
	}
	home := t.TempDir() // Keycloak writes to its own directory
	imports := filepath.Join(home, "data", "import")
	err = errors.Join(os.CopyFS(home, os.DirFS(paths[0])), os.MkdirAll(imports, 0o700))
	for name, realm := range realms {
		err = errors.Join(err, os.WriteFile(filepath.Join(imports, name+"-realm.json"), []byte(realm), 0o600))
	}
	if err != nil {
		t.Fatal(err)
	}
	keycloak, err := local.StartProgram(t.Context(), local.ProgramOptions{
		Path: filepath.Join(home, "bin", "kc.sh"), Dir: home, Env: []string{"JAVA_OPTS_APPEND=-XX:TieredStopAtLevel=1"},
		Args: []string{"start-dev", "--import-realm", "--http-host", "127.0.0.1", "--http-port", strconv.Itoa(port)},
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(keycloak.Kill)
	// Its first start can exceed testkit.Patience on a busy machine.
	if err := keycloak.WaitUntil(t.Context(), local.Answers("http://"+launch.Loopback(port)+"/realms/master")); err != nil {
		t.Fatal(err)
	}
}

func (b *browser) entersPassword() {
	b.t.Helper()
	b.paste("#username", "ann")
	b.paste("#password", "password")
	b.press("Sign In")
}

func (s *sso) useKeycloakConsole(b *browser) {
	b.press("Sign in with SSO")
	b.entersPassword()
	b.sees("Sign out ann@example.com", "Fleets")

	// The new tab needs no password, and has a session of its own. Both outlive their first tokens.
	tab := b.newTab(s.front + "/#/default/secrets")
	tab.does("open the link", `document.querySelector("[aria-current]")?.innerText === "Secrets" ? "" : "got " + document.body.innerText`)
	if b.session("id") == tab.session("id") {
		s.t.Error("the new tab borrowed the session")
	}
	tab.getsNewToken()
	b.getsNewToken()
	b.does("no offline session", `JSON.parse(atob((dispatchEvent(new Event("pagehide")), sessionStorage.getItem("ecp-refresh-token"))
		.split(".")[1].replaceAll("-", "+").replaceAll("_", "/"))).typ.replace("Refresh", "")`)

	b.press("Sign out ann@example.com")
	b.press("Sign out of your identity provider too")
	b.does("sign out of Keycloak", `(document.querySelector("#kc-logout")?.click(), /logged out/.test(document.body.innerText)) ?
		"" : "got " + document.body.innerText`)
	tab.toFront()
	tab.press("Sign in with SSO")
	tab.sees("Password")
}

func (s *sso) useKeycloakCLI(b *browser) {
	command, prints := s.userCommands()
	s.login(command("login", "--server", s.front, "--no-browser"), func(url string) {
		b.visit(url)
		b.entersPassword()
		b.sees("You are signed in to ecpctl")
	})
	prints("operator", "whoami")
	time.Sleep(11 * time.Second) // until the token has expired
	prints("operator", "whoami")
	prints("/protocol/openid-connect/logout?client_id=ecp", "logout")

	s.login(command("login", "--device"), func(url string) {
		b.visit(url)
		b.does("confirm the code", `(() => {
			const $ = (selector) => document.querySelector(selector);
			if ($("#password")) $("#password").value = "password";
			if ($("#username")) $("#username").value = "ann";
			if (!window.sent && $("#kc-login")) { window.sent = true; $("#kc-login").click(); }
			return /Device Login Successful/.test(document.body.innerText) ? "" : "got " + document.body.innerText;
		})()`)
	})
	prints("operator", "whoami")
}
