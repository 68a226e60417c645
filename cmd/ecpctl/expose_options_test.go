package main

import (
	"crypto/sha1"
	"encoding/base64"
	"path/filepath"
	"slices"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
)

func TestExposeOptions(t *testing.T) {
	t.Parallel()
	x := newExposeTest(t)
	const create = "expose a.test 10.0.0.5:80 --accept-terms --basic-auth-user ann --allow 10.0.0.0/8 --rate-limit 5/s --forward-auth http://auth:4180/check"
	x.leavesAlone(create+" --dry-run").exits(cli.ExitDone).prints("would be stored", "users would be added: ann").omits("password for")
	password := decode[wire.SiteChanged](x.run(create + " -o json")).Passwords["ann"]
	if len(password) < 20 {
		t.Fatalf("the password is %q", password)
	}
	x.converges(create).omits("password for")
	x.hasDocuments("Backend/a.test-auth BackendTrafficPolicy/a.test Gateway/expose HTTPRoute/a.test HTTPRoute/a.test-redirect " +
		"ListenerSet/a.test SecurityPolicy/a.test SecurityPolicy/a.test-redirect Service/a.test")
	x.converges("expose a.test --basic-auth-user bob,ann").prints("password for bob: ", "no difference").omits("password for ann")
	x.converges("expose a.test https://app.test --backend-insecure --sticky --compress --max-body 1MiB --health-check /up")
	x.converges("expose a.test --sticky-target --without sticky")
	got := decode[wire.SiteChanged](x.run("expose a.test 10.0.0.6:80 -o json")).Spec
	if !slices.Equal(got.BasicAuthUser, []string{"ann", "bob"}) || got.RateLimit != "5/s" || got.MaxBody != "1MiB" ||
		got.BackendInsecure || got.Sticky || !got.StickyTarget {
		t.Errorf("the spec is %+v", got)
	}
	if secret := decode[wire.Secret](x.run("secrets get a.test.basic-auth.edge -o json")); !slices.Equal(secret.Fleets, []string{"edge"}) {
		t.Errorf("the secret is %+v", secret)
	}
	sum := sha1.Sum([]byte(password))
	hash := "{SHA}" + base64.StdEncoding.EncodeToString(sum[:])
	for _, read := range []string{"get documents", "get resources", "sites a.test"} {
		x.run(read + " --fleet edge -o json").exits(cli.ExitDone).omits(password).omits(hash)
	}

	dir := write(t, map[string]string{"good": "\ufeffcy:" + hash + "\r\n", "bcrypt": "cy:$2y$05$hunter2\n", "empty": "", "blank": "\n"})
	for flags, want := range map[string]string{
		"--basic-auth " + filepath.Join(dir, "bcrypt"): "htpasswd -s",
		"--basic-auth " + filepath.Join(dir, "empty"):  "is empty",
		"--basic-auth " + filepath.Join(dir, "blank"):  "--basic-auth is not a usable",
		"--basic-auth-user cy:hunter2":                 "only a name",
		"--allow=":                                     "--allow needs a value",
		"--allow 10.0.0.0/33":                          "--allow must be",
		"--without login":                              "--without takes",
		"--without basic-auth --basic-auth-user cy":    "not both",
		"--max-body 1.5GB":                             "a whole size",
		"--oidc-client-id wiki":                        "needs an issuer",
		"--backend-insecure":                           "only https:// targets",
	} {
		x.leavesAlone("expose a.test " + flags).exits(cli.ExitUsage).complains(want)
	}
	x.converges("expose a.test --basic-auth " + filepath.Join(dir, "good")).prints("users removed: ann, bob")
	const authURL = "expose a.test --auth-url http://auth:4180/oauth2/auth --auth-signin /start --forward-auth-header X-User"
	x.leavesAlone(authURL).exits(cli.ExitUsage).complains("--without forward-auth")
	x.converges(authURL + " --without forward-auth")
	x.converges("expose a.test --without basic-auth,allow,auth-url")
	x.hasDocuments("BackendTrafficPolicy/a.test Gateway/expose HTTPRoute/a.test HTTPRoute/a.test-redirect ListenerSet/a.test Service/a.test")
	x.run("expose a.test --basic-auth-user cy").prints("password for cy: ") // a removed login does not return
	x.converges("expose a.test --delete")
	x.hasDocuments("")
}
