package main

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
)

// TestCopyOfAFleetWithAPassword follows "Copy a fleet" in docs/sites/gateway.md.
func TestCopyOfAFleetWithAPassword(t *testing.T) {
	t.Parallel()
	const secret = "a.test.basic-auth.edge"
	x := newExposeTest(t)
	x.run("expose a.test 10.0.0.5:80 --no-tls --basic-auth-user ann").exits(cli.ExitDone)
	apply := "apply --fleet copy -f " + write(t, map[string]string{
		"documents.yaml": x.run("get documents --fleet edge -o yaml").exits(cli.ExitDone).out,
		"resources.yaml": x.run("get resources --fleet edge -o yaml").exits(cli.ExitDone).out,
	})
	sites := x.run("sites export --fleet edge").exits(cli.ExitDone).out

	r := x.leavesAlone(apply).exits(cli.ExitFailed).
		complains(string(wire.CodeGeneratedResource), `secret "`+secret+`"`, "restricted to other fleets")
	if strings.Contains(r.stderr, "reserved") {
		t.Errorf("the error blames the generated resources:\n%s", r.stderr)
	}

	users := write(t, map[string]string{"users": "ann:{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g=\n"})
	x.run("secrets put " + secret + " --fleets edge,copy --from-file .htpasswd=" + filepath.Join(users, "users")).
		exits(cli.ExitDone)
	x.run(apply).exits(cli.ExitDone).prints("fleet copy: revision 1")

	ecpctl(t, x.server, sites, "sites", "apply", "-f", "-", "--fleet", "other", "-o", "json").exits(cli.ExitDone).
		prints(`"ann": "`)
}
