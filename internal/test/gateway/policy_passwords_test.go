//go:build full

package gateway

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/test/local"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// htpasswd returns the line that Apache's htpasswd writes, which has an apr1 hash by default.
func htpasswd(t *testing.T, user, password string, flags ...string) string {
	t.Helper()
	cmd := exec.Command(must(local.FindDebian(t.Context(), "htpasswd", "apache2-utils")), append(flags, "-nb", user, password)...)
	return strings.TrimSpace(string(must(cmd.Output()))) + "\n"
}

// withPasswordSettings is like routeWith, for a SecurityPolicy with the given basicAuth settings.
func withPasswordSettings(name, settings, spec string) string {
	return withSettings("SecurityPolicy", name, `{"basicAuth": `+settings+"}", spec)
}

func (policies) PasswordSettings() (all []scenario) {
	for _, format := range []string{"-s", "-m"} {
		secret, ann := "staff"+format, basicLogin("ann", "one")
		spec, named := "basicAuth: {users: {name: "+secret+"}}", headers{`WWW-Authenticate: Basic realm="100% \"%REQ(x)%\" \\ é"`}
		filtered := func(name, filter string) string {
			return strings.Replace(withPasswordSettings(name, `{"hideCredentials": true}`, spec), "to: a", filter, 1)
		}
		all = append(all, scenario{
			name: "htpasswd " + format, thenOnOldest: true,
			setup: func(t *testing.T, _ *fleet) {
				putKeyed(t, secret, ".htpasswd", htpasswd(t, "ann", "one", format))
				putKeyed(t, "guests", ".htpasswd", htpasswdLine("bob", "two"))
			},
			documents: httpGateway + routeWith("SecurityPolicy", "plain", spec) +
				routeWith("SecurityPolicy", "guests", "basicAuth: {users: {name: guests}}") +
				withPasswordSettings("named", `{"realm": "100% \"%REQ(x)%\" \\ é", "hideCredentials": true}`, spec) +
				filtered("moved", "filters: [{type: RequestRedirect, requestRedirect: {port: 81}}]") +
				filtered("own", `to: a, filters: [{type: RequestHeaderModifier, requestHeaderModifier: {set: [{name: Authorization, value: token}]}}]`),
			calls: []call{
				{url: "http://plain.test/", header: ann, want: "a", sawHeader: ann, gotHeader: headers{"WWW-Authenticate"}},
				{url: "http://named.test/a", want: "401", gotHeader: named},
				{url: "http://named.test/b", header: basicLogin("ann", "two"), want: "401", gotHeader: named},
				{url: "http://named.test/", header: ann, want: "a", sawHeader: headers{"Authorization"}},
				{url: "ws://named.test/", header: ann, want: "a", sawHeader: headers{"Authorization"}},
				{url: "http://own.test/", header: ann, want: "a", sawHeader: headers{"Authorization: token"}},
			},
			refused: []refusal{
				{withPasswordSettings("x", `{"realm": "a\nb"}`, spec), "basicAuth.realm"},
				{withPasswordSettings("x", `{"realm": "`+strings.Repeat("x", 257)+`"}`, spec), "basicAuth.realm"},
				{withPasswordSettings("x", `{"hideCredentials": true}`, ""), "spec.basicAuth"},
			},
			then: func(t *testing.T, f *fleet) {
				realm := func(url string) string { return f.send(t.Context(), call{url: url}).header.Get("WWW-Authenticate") }
				first := realm("http://plain.test/")
				for url, same := range map[string]bool{"http://plain.test/a/b?c": true, "http://moved.test/": true, "http://guests.test/": false} {
					if got := realm(url); (got == first) != same {
						t.Errorf("%s has %s, and plain.test has %s", url, got, first)
					}
				}
			},
		})
	}
	return all
}

func (policies) PasswordHashes() []scenario {
	const odd = `é"]]\0 %s` // must stay text in Lua
	return []scenario{{
		name: "apr1", thenOnOldest: true,
		setup: func(t *testing.T, _ *fleet) {
			putKeyed(t, "mixed", ".htpasswd", strings.Replace(htpasswd(t, "ann", "o:ne"), "\n", ":Ann, room 1:2\n", 1)+
				htpasswd(t, odd, "two")+htpasswdLine("sha", "three")+htpasswdLine("long", strings.Repeat("x", 257)))
		},
		documents: httpGateway + routeWith("SecurityPolicy", "mixed", "basicAuth: {users: {name: mixed}, forwardUsernameHeader: X-User}") + `
--- HTTPRoute other
hostnames: [mixed.test]
rules: [{matches: [{headers: [{name: X-User, value: sha}]}], to: b}]`,
		calls: []call{
			{url: "http://mixed.test/", header: basicLogin("ann", "o:ne", "X-User: root"), want: "a", sawHeader: headers{"X-User: ann"}},
			{url: "http://mixed.test/", method: "POST", body: 2 << 20, header: basicLogin(odd, "two"), want: "a", sawHeader: headers{"X-User: " + odd}},
			{url: "http://mixed.test/", method: "POST", body: 100, want: "401"},
			{url: "ws://mixed.test/", want: "401"},
			{url: "http://mixed.test/", header: headers{"Authorization: Basic !"}, want: "401"},
			{url: "http://mixed.test/", header: headers{"Authorization: Basic YW5u"}, want: "401"},
			mixedLogin("sha", "three", "a"), // the forwarded name does not choose another route
			mixedLogin("sha", "two", "401"), mixedLogin("ann", "two", "401"), mixedLogin("ann", "", "401"), mixedLogin("nobody", "two", "401"),
			mixedLogin("long", strings.Repeat("x", 257), "401"), mixedLogin("ann", strings.Repeat("x", 20_000), "401"),
		},
		then: func(t *testing.T, f *fleet) {
			f.checkRandomPasswords(t)
			// Each version revokes a cached password, and changes the filter without a revision.
			old := "o:ne"
			for _, format := range []string{"-s", "-m"} {
				putKeyed(t, "mixed", ".htpasswd", htpasswd(t, "ann", "new"+format, format)+htpasswd(t, "bob", "two", format))
				f.eventually(t, mixedLogin("ann", "new"+format, "a"), mixedLogin("ann", old, "401"))
				if strings.Contains(f.admin(t, "/config_dump?resource=ecds_filters"), "check_apr1") != (format == "-m") {
					t.Errorf("the wrong filter checks a file from htpasswd %s", format)
				}
				old = "new" + format
			}
			f.checkPasswordFlood(t, mixedLogin("ann", old, "a"), mixedLogin("bob", "two", "a"))
		},
	}, {
		name: "script error",
		documents: httpGateway + `
--- raw
"@type": type.googleapis.com/envoy.config.core.v3.TypedExtensionConfig
name: no-limits
typed_config:
  "@type": type.googleapis.com/envoy.extensions.filters.http.lua.v3.Lua
  default_source_code:
    inline_string: ` + string(must(json.Marshal("FILE = '' "+string(must(os.ReadFile("../../gateway/substitute/passwords.lua")))))) + `
--- HTTPRoute app
rules: [{to: a, filters: [{type: ExtensionRef, extensionRef: {group: ecp.internal, kind: Filter, name: no-limits}}]}]`,
		thenOnOldest: true,
		then: func(t *testing.T, f *fleet) {
			f.eventually(t, call{url: "http://x.test/", want: "500", gotBody: "could not be checked"})
		},
	}}
}

func mixedLogin(user, password, want string) call {
	return call{url: "http://mixed.test/", header: basicLogin(user, password), want: want}
}

func (f *fleet) checkRandomPasswords(t *testing.T) {
	random := rand.New(rand.NewPCG(testkit.Seed(t), 0))
	lengths := []int{0, 1, 15, 16, 17, 55, 56, 64, 255} // around the block sizes
	for range 4 * testkit.Scale(t) {
		lengths = append(lengths, random.IntN(48))
	}
	var file strings.Builder
	var calls []call
	for i, length := range lengths {
		password := make([]byte, length)
		for j := range password {
			password[j] = byte(1 + random.IntN(255))
		}
		for _, format := range []string{"-m", "-s"} {
			user := fmt.Sprint("user", i, format)
			file.WriteString(htpasswd(t, user, string(password), format))
			calls = append(calls, mixedLogin(user, string(password), "a"), mixedLogin(user, string(password)+"x", "401"))
		}
	}
	putKeyed(t, "mixed", ".htpasswd", file.String())
	for _, c := range calls {
		f.eventually(t, c) // some get 429 first
	}
}

// checkPasswordFlood needs a login that has succeeded, and one that has not been tried.
func (f *fleet) checkPasswordFlood(t *testing.T, cached, fresh call) {
	guess := mixedLogin("ann", strings.Repeat("x", 255), "429")
	guess.gotHeader = headers{"Retry-After: 1", "WWW-Authenticate"}
	flood := func(addresses int) {
		testkit.Eventually(t, "guesses are limited", func() (err error) {
			for i := range 12 {
				guess.from = fmt.Sprint("127.0.0.", 2+i%addresses)
				err = guess.compare(f.send(t.Context(), guess))
			}
			return err
		})
	}
	flood(1)
	f.check(t, fresh)
	flood(12)
	f.check(t, cached)
	if e := f.entriesOf(t, mixedLogin("nobody", "", "401"))[0]; e.Cause != wire.CauseBasicAuth || e.Policy != "SecurityPolicy/default/mixed" {
		t.Errorf("the log has %+v", e)
	}
}
