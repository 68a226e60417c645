package main

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
)

// ownConfig gives a test its own configuration file, and returns the path.
func ownConfig(t *testing.T, text string) string {
	t.Helper()
	dir := write(t, map[string]string{"ecpctl/config.yaml": text, "ecpctl/a.token": "token-a\n", "ecpctl/b.token": "\ufefftoken-b\r\n"})
	t.Setenv("XDG_CONFIG_HOME", dir)
	return filepath.Join(dir, "ecpctl", "config.yaml")
}

// typed runs a command line, whose leading NAME=VALUE words set variables as in a shell.
func typed(t *testing.T, line string) *result {
	t.Helper()
	args := strings.Fields(line)
	for len(args) > 0 && strings.HasPrefix(args[0], "ECP_") {
		name, value, _ := strings.Cut(args[0], "=")
		t.Setenv(name, value)
		defer t.Setenv(name, "")
		args = args[1:]
	}
	return ecpctl(t, "", "", args...)
}

// echoServer has one fleet, whose name tells the server, the tenant and the token of the request.
func echoServer(t *testing.T, name string) string {
	t.Helper()
	s := newCanned(t)
	for _, tenant := range []string{"default", "acme", "other"} {
		s.onFunc("GET /tenants/"+tenant+"/fleets", func(w http.ResponseWriter, r *http.Request, _ []byte) {
			token := strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer ")
			reply(w, http.StatusOK, cli.AsList([]wire.Fleet{{Name: name + "/" + tenant + "/" + token + "/"}}))
		})
	}
	return s.url
}

func TestContextPrecedence(t *testing.T) {
	expand := strings.NewReplacer("$A", echoServer(t, "a"), "$B", echoServer(t, "b"), "$C", echoServer(t, "c")).Replace
	path := ownConfig(t, expand(`current-context: a
contexts:
  a: {server: "$A", tenant: acme, token-file: a.token}
  b: {server: "$B", token-file: b.token}
  login: {server: "$B", login: {server: "$B", token: signed-in}}
  edited: {server: "$C", login: {server: "$B", token: signed-in}}
`))
	file := filepath.Join(filepath.Dir(path), "b.token")
	for _, c := range []struct{ line, want, stderr string }{
		{"", "a/acme/token-a/", ""},
		{"ECP_CONTEXT=b", "b/default/token-b/", ""},
		{"--context login", "b/default/signed-in/", ""},
		{"--context edited", "c/default//", ""},
		{"ECP_SERVER=$C ECP_CONTEXT=a ECP_TENANT=other ECP_TOKEN=x ECP_TOKEN_FILE=x ECP_CA=x --context b", "b/default/token-b/", ""},
		{"--context a --tenant other --token x", "a/other/x/", ""},
		{"--context a --server $A/", "a/acme/token-a/", ""},
		{"--server $C", "c/default//", ""},
		{"--server $A", "a/default//", ""},
		{"ECP_SERVER=$C", "c/default//", ""},
		{"ECP_SERVER=http://127.0.0.1:1 ECP_SERVERS=http://127.0.0.1:1,$C", "c/default//", ""},
		{"ECP_SERVER=http://127.0.0.1:1,$C ECP_SERVERS=http://127.0.0.1:1,$B", "c/default//", ""},
		{"ECP_SERVER=$C ECP_SERVERS=$B,$C", "c/default//", ""},
		{"ECP_SERVERS=$C,$B", "a/acme/token-a/", ""},
		{"ECP_SERVERS=,$C", "a/acme/token-a/", ""},
		{"ECP_SERVER=$B ECP_SERVERS=$B,$A --server $C", "c/default//", ""},
		{"ECP_SERVER=$C ECP_SERVERS=$C,$A --context b", "b/default/token-b/", ""},
		{"ECP_CONTEXT=b --server $C", "c/default//", ""},
		{"ECP_TENANT=other", "a/other/token-a/", ""},
		{"ECP_TOKEN=x", "a/acme/x/", "warning: ECP_TOKEN overrides the credentials of context a\n"},
		{"ECP_TOKEN_FILE=" + file, "a/acme/token-b/", "warning: ECP_TOKEN_FILE overrides the credentials of context a\n"},
		{"ECP_SERVER=$C ECP_TOKEN=x ECP_TOKEN_FILE=y", "c/default/x/", "warning: ECP_TOKEN overrides ECP_TOKEN_FILE; unset one of them\n"},
		{"ECP_SERVER=$C ECP_TOKEN=x ECP_TOKEN_FILE=y --token z", "c/default/z/", ""},
	} {
		if r := typed(t, expand(c.line)+" get fleets").exits(cli.ExitDone); !strings.Contains(r.out, c.want) || r.stderr != c.stderr {
			t.Errorf("%s: want %s, got\n%s%s", c.line, c.want, r.out, r.stderr)
		}
	}
	for line, want := range map[string]string{
		"ECP_SERVER=$C ECP_CONTEXT=a": "ECP_SERVER and ECP_CONTEXT are both set",
		"--context a --server $A,$C":  "is not a server of context a",
		"--context=":                  "--context must not be empty",
		"ECP_CONTEXT=gone":            `ECP_CONTEXT: context "gone" does not exist; the contexts are: a, b,`,
	} {
		typed(t, expand(line)+" get fleets").exits(cli.ExitUsage).complains(want)
		typed(t, expand(line)+" bootstrap p --fleet f --xds h:1").exits(cli.ExitUsage).complains(want)
		typed(t, expand(line)+" version --client").exits(cli.ExitDone)
	}
}

func TestContextCommands(t *testing.T) {
	a, b := echoServer(t, "a"), echoServer(t, "b")
	home := t.TempDir()
	t.Setenv("XDG_CONFIG_HOME", home)
	dir := write(t, map[string]string{"token": "secret"})
	t.Chdir(dir)
	typed(t, "context set a").exits(cli.ExitUsage).complains("--server is required")
	typed(t, "context set a --server ftp://x").exits(cli.ExitUsage).complains("scheme")
	typed(t, "context set a;b --server "+a).exits(cli.ExitUsage).complains("invalid context name")
	typed(t, "context set a --token x --server "+a).exits(cli.ExitUsage).complains("--token-file")
	typed(t, "ECP_TENANT=other context set a --token-file token --server "+a).exits(cli.ExitDone).prints("context a created")
	if info, err := os.Stat(filepath.Join(home, "ecpctl", "config.yaml")); err != nil || info.Mode() != 0o600 {
		t.Errorf("the file does not have mode 0600: %v, %v", info, err)
	}
	t.Chdir(home)
	typed(t, "context use b").exits(cli.ExitFailed).complains("the contexts are: a")
	typed(t, "ECP_SERVER=x context use a").exits(cli.ExitDone).complains("ECP_SERVER is set")
	typed(t, "get fleets").exits(cli.ExitDone).prints("a/default/secret/")
	typed(t, "context set a --tenant acme").exits(cli.ExitDone).prints("context a updated")
	typed(t, "context set a --server "+a).exits(cli.ExitDone).prints("context a unchanged")
	type contextItem struct {
		Name, Server, Tenant, CA string
		TokenFile                string `json:"token_file"`
		Current                  bool
		LoggedIn                 bool `json:"logged_in"`
	}
	want := contextItem{Name: "a", Current: true, Server: a, Tenant: "acme", TokenFile: filepath.Join(dir, "token")}
	if got := decode[wire.List[contextItem]](typed(t, "context list -o json")); len(got.Items) != 1 || got.Items[0] != want {
		t.Errorf("got %+v", got)
	}
	typed(t, "context set a --server "+b).exits(cli.ExitDone).complains("no longer uses")
	typed(t, "get fleets").exits(cli.ExitDone).prints("b/acme//")
	typed(t, "context delete a").exits(cli.ExitDone).complains("no current context")
	typed(t, "context delete a").exits(cli.ExitFailed).complains("does not exist")
}

func TestCredentialsDoNotFollowRedirects(t *testing.T) {
	from, to := newCanned(t), newCanned(t)
	from.onFunc("GET /whoami", func(w http.ResponseWriter, r *http.Request, _ []byte) {
		http.Redirect(w, r, to.url+r.URL.Path, http.StatusTemporaryRedirect)
	})
	ownConfig(t, "contexts: {a: {server: '"+from.url+"', token-file: a.token}}")
	if typed(t, "--context a whoami").exits(cli.ExitFailed); to.order() != "" {
		t.Errorf("the other server received %s", to.order())
	}
}

func TestUnusableConfiguration(t *testing.T) {
	s := echoServer(t, "s")
	needNoContext := func() {
		t.Helper()
		for _, line := range []string{
			"--server " + s + " get fleets", "ECP_SERVER=" + s + " get fleets", "version --client", "completion bash",
			"bootstrap p --fleet f --xds h:1", "help",
		} {
			typed(t, line).exits(cli.ExitDone)
		}
	}
	path := ownConfig(t, "contexts: [")
	needNoContext()
	typed(t, "get fleets").exits(cli.ExitFailed).complains(path+": line 1", "use --server")

	ownConfig(t, "current-context: gone\ncontexts: {s: {server: '"+s+"'}}")
	needNoContext()
	typed(t, "get fleets").exits(cli.ExitUsage).complains("current-context in ", `"gone" does not exist`)
	typed(t, "context use s").exits(cli.ExitDone)
	typed(t, "context set s --server "+deadServer(t)).exits(cli.ExitDone)
	typed(t, "get fleets").exits(cli.ExitFailed).complains("context: s (", "Check the context's servers")

	t.Setenv("XDG_CONFIG_HOME", "")
	for _, home := range []string{path, ""} { // a file, and none
		t.Setenv("HOME", home)
		needNoContext()
		typed(t, "context list").exits(cli.ExitDone)
	}
	typed(t, "context set a --server "+s).exits(cli.ExitFailed).complains("set HOME or XDG_CONFIG_HOME")
}

func TestOutputNamesTheContext(t *testing.T) {
	s, _ := startAPI(t, "")
	ownConfig(t, "current-context: prod\ncontexts: {prod: {server: '"+s+"'}}")
	named := "context: prod (" + s + ", tenant default)\n"
	dir := write(t, map[string]string{"edge.yaml": quickstart(t)})
	for _, c := range []struct {
		line  string
		times int
	}{
		{"apply --fleet edge --dry-run -f " + dir, 0},
		{"apply --fleet edge -f " + dir, 1},
		{"diff --fleet edge -f " + dir, 0},
		{"get fleets", 0},
		{"endpoints put diff 10.0.0.1:80 -o json", 1},
		{"create fleet other --server " + s, 0},
		{"whoami", 1},
	} {
		if r := typed(t, c.line).exits(cli.ExitDone); strings.Count(r.stderr, named) != c.times || strings.Contains(r.out, named) {
			t.Errorf("%s printed\n%s%s", c.line, r.out, r.stderr)
		}
	}
	type identity struct {
		*wire.Whoami
		Context, Server string
	}
	who := decode[identity](typed(t, "whoami -o json"))
	if who.ClusterID == "" || who.Context != "prod" || who.Server != s {
		t.Errorf("got %+v, %+v", who, who.Whoami)
	}
	typed(t, "whoami --server "+s).complains("cluster: "+who.ClusterID+"\n", "context: none ("+s)

	typed(t, "endpoints delete web --force").complains("to roll back: ecpctl endpoints rollback web --to 1\n")
	typed(t, "ECP_TENANT=other --context prod endpoints delete missing --force").exits(cli.ExitFailed).complains(named)
	typed(t, "endpoints rollback web").exits(cli.ExitDone)
	typed(t, "ECP_TENANT=other --context prod endpoints delete web --force").
		complains("to roll back: ecpctl --context prod endpoints rollback web --to 3\n")
	typed(t, "--context prod expose a.example.com 10.0.0.1:80 --fleet other --no-tls").prints(": ecpctl --context prod explain ")
}

func TestContextTenantLimitsTokens(t *testing.T) {
	ownConfig(t, "current-context: a\ncontexts: {a: {server: x, tenant: acme}}")
	t.Setenv("JWT_SECRET", strings.Repeat("s", 32))
	typed(t, "token create --subject x --role admin -o json").exits(cli.ExitDone).prints(`"tenant": "acme"`)
	typed(t, "token create --subject x --role admin -o json --all-tenants").exits(cli.ExitDone).prints(`"tenant": "*"`)
}

// TestKubeconfigContext checks the two meanings of --context in "secrets put".
func TestKubeconfigContext(t *testing.T) {
	a, _ := startAPI(t, "")
	b, _ := startAPI(t, "")
	ownConfig(t, "current-context: a\ncontexts: {a: {server: '"+a+"'}, b: {server: '"+b+"'}}")
	t.Chdir(write(t, map[string]string{"token": "t", "kube": `current-context: one
contexts: [{name: one, context: {cluster: one, user: u}}, {name: two, context: {cluster: two, user: u}}, {name: b, context: {cluster: b, user: u}}]
clusters: [{name: one, cluster: {server: "https://one"}}, {name: two, cluster: {server: "https://two"}}, {name: b, cluster: {server: "https://b"}}]
users: [{name: u, user: {token: t}}]
`}))
	typed(t, "secrets put s --kubeconfig kube --context two").exits(cli.ExitDone).prints("https://two").complains("context: a ")
	typed(t, "--context b secrets put s --kubeconfig kube").exits(cli.ExitDone).prints("https://one").complains("context: b ")
	typed(t, "--context=b secrets put s --kubeconfig kube --context two").exits(cli.ExitDone).prints("https://two").complains("context: b ")
	typed(t, "secrets put t --credential-file token --for https://x --context b").exits(cli.ExitDone).complains("context: b ")
	typed(t, "secrets put s --kubeconfig kube --context b").exits(cli.ExitUsage).complains("ambiguous")
	typed(t, "ECP_SERVER="+a+" secrets put s --kubeconfig kube --context b").exits(cli.ExitDone).prints("https://b")
	ownConfig(t, "")
	typed(t, "ECP_SERVER="+a+" --context two secrets put s --kubeconfig kube").exits(cli.ExitDone).prints("https://two")
}
