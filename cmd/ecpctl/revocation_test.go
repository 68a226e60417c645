package main

import (
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
)

const signingSecret = "0123456789abcdef0123456789abcdef"

// asClusterAdmin starts an API with authentication, and returns a function that runs ecpctl as its admin.
func asClusterAdmin(t *testing.T) func(args ...string) *result {
	t.Helper()
	server, _ := startAPI(t, signingSecret)
	file := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(file, []byte(signingSecret), 0o600); err != nil {
		t.Fatal(err)
	}
	root := ecpctl(t, server, "", "token", "create", "--secret-file", file, "--subject", "root", "--role", "admin").exits(cli.ExitDone).out
	return func(args ...string) *result {
		t.Helper()
		return ecpctl(t, server, "", append([]string{"--token", strings.TrimSpace(root)}, args...)...)
	}
}

func TestRevokeIssuedToken(t *testing.T) {
	t.Parallel()
	run := asClusterAdmin(t)
	create := func() string {
		return strings.TrimSpace(run("token", "create", "--subject", "ci", "--role", "admin").exits(cli.ExitDone).out)
	}
	revoke := func(value string, args ...string) *result {
		t.Helper()
		r := run(append([]string{"token", "revoke"}, args...)...)
		if output := r.out + r.stderr; strings.Contains(output, value[10:30]) || strings.Contains(output, "--signed") {
			t.Errorf("the output has the token's value, or suggests --signed: %s", output)
		}
		return r
	}
	for _, flag := range []string{"--signed=false", "--signed"} {
		for _, form := range []string{"ci", "token:ci", "VALUE", "VALUE\r\n"} {
			value := create()
			revoke(value, strings.Replace(form, "VALUE", value, 1), flag).exits(cli.ExitDone)
			run("--token", value, "whoami").exits(cli.ExitFailed).complains("unauthenticated")
		}
		old, successor := create(), create()
		revoke(old, old, flag).exits(cli.ExitFailed).complains("nothing was revoked")
		revoke(successor, successor[:35], flag).exits(cli.ExitFailed).complains("nothing was revoked")
		revoke(successor, "ECP_TOKEN="+successor, flag).exits(cli.ExitFailed).complains("nothing was revoked")
		run("--token", successor, "whoami").exits(cli.ExitDone)
	}
}

func TestRevokeRefusesMiscopiedSignedToken(t *testing.T) {
	t.Parallel()
	run := asClusterAdmin(t)
	file := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(file, []byte(signingSecret), 0o600); err != nil {
		t.Fatal(err)
	}
	created := run("token", "create", "--secret-file", file, "--subject", "ann", "--role", "admin").exits(cli.ExitDone)
	value := strings.TrimSpace(created.out)
	hash := fmt.Sprintf("sha256:%x", sha256.Sum256([]byte(value)))
	id := hash[:len("sha256:")+16]
	for _, args := range [][]string{
		{hash},
		{id[:len(id)-1]},
		{id + " "},
		{`"` + id + `"`},
		{value[:len(value)-4]},
		{value + ","},
		{"ECP_TOKEN=" + value},
		{"ECP_TOKEN=" + value, "--signed"},
	} {
		r := run(append([]string{"token", "revoke"}, args...)...)
		if r.code != cli.ExitFailed || !strings.Contains(r.stderr, "nothing was revoked") {
			t.Errorf("%q: exit code %d: %s%s", args, r.code, r.out, r.stderr)
		}
		if strings.Contains(r.out+r.stderr, value[len(value)-40:len(value)-20]) {
			t.Errorf("%q: the output has the token's value", args)
		}
	}
	run("token", "revoke", "--signed", "sha256:1").exits(cli.ExitDone) // a jti claim can be any text
	run("--token", value, "whoami").exits(cli.ExitDone)
	run("token", "revoke", "ann "+id).exits(cli.ExitDone)
	run("--token", value, "whoami").exits(cli.ExitFailed).complains("revoked")
}

// With --signed, the name of a cluster-issued token revokes that token too.
func TestRevokeNameAsSigned(t *testing.T) {
	t.Parallel()
	server, _ := startAPI(t, "")
	ecpctl(t, server, "", "token", "create", "--subject", "ci", "--role", "admin").exits(cli.ExitDone)
	ecpctl(t, server, "", "token", "revoke", "--signed", "ci").exits(cli.ExitDone).prints("is revoked")
	ecpctl(t, server, "", "token", "revoke", "ci").exits(cli.ExitFailed).complains("no token")
}

func TestRestoreOmitsReplacedToken(t *testing.T) {
	t.Parallel()
	run := asClusterAdmin(t)
	file := filepath.Join(t.TempDir(), "a.snapshot")
	run("create", "tenant", "acme").exits(cli.ExitDone)
	run("--tenant", "acme", "token", "create", "--subject", "ci", "--role", "admin").exits(cli.ExitDone)
	run("--tenant", "acme", "bindings", "put", "web", "--group", "web", "--role", "viewer").exits(cli.ExitDone)
	run("backup", file).exits(cli.ExitDone)
	run("--tenant", "default", "token", "create", "--subject", "ci", "--role", "admin").exits(cli.ExitFailed).
		complains("name_taken", `already exists for tenant "acme"`)
	run("--tenant", "acme", "token", "create", "--subject", "ci", "--role", "admin", "--fleet", "edge").exits(cli.ExitDone).
		complains(`notice: this replaced the token "ci" of tenant "acme"`)
	run("delete", "tenant", "acme").exits(cli.ExitDone)
	run("restore", file, "--dry-run").exits(cli.ExitDone).prints(
		`omits the token "ci" (admin of tenant acme), which was revoked, replaced or narrowed`,
		`brings back the binding "web" ("web" as viewer of tenant acme)`)
}

func TestDeletionSparesOtherTenants(t *testing.T) {
	t.Parallel()
	run := asClusterAdmin(t)
	run("create", "tenant", "a").exits(cli.ExitDone)
	run("token", "create", "--subject", "ci", "--role", "viewer", "--tenant", "a").exits(cli.ExitDone)
	run("bindings", "put", "ci", "--subject", "ann", "--role", "viewer", "--tenant", "a").exits(cli.ExitDone)
	for _, command := range [][2]string{{"token", "revoke"}, {"bindings", "delete"}} {
		remove := func(tenant string) *result { return run(command[0], command[1], "ci", "--tenant", tenant) }
		remove("b").exits(cli.ExitFailed).complains(`belongs to tenant "a"`)
		remove("a").exits(cli.ExitDone)
		remove("a").exits(cli.ExitFailed).complains("not_found")
	}
}
