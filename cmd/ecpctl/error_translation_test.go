package main

import (
	"compress/gzip"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
)

// TestRefusalsSpeakOfCommands: nobody has to know the REST API to read what a node refuses.
func TestRefusalsSpeakOfCommands(t *testing.T) {
	t.Parallel()
	const secret = "0123456789abcdef0123456789abcdef"
	s, _ := startAPI(t, secret)
	file := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(file, []byte(secret), 0o600); err != nil {
		t.Fatal(err)
	}
	token := func(args ...string) string {
		r := ecpctl(t, s, "", append([]string{"token", "create", "--secret-file", file, "--subject", "ann"}, args...)...).exits(cli.ExitDone)
		return strings.TrimSpace(r.out)
	}
	admin, bound := token("--role", "admin"), token("--role", "operator", "--fleet", "edge")
	ecpctl(t, s, quickstart(t), "--token", admin, "apply", "-f", "-", "--fleet", "edge").exits(cli.ExitDone)
	for _, c := range []struct{ token, line, want string }{
		{bound, "endpoints put shop 10.0.0.1:80", `forbidden: no cluster in your fleets uses service "shop": first apply a cluster that uses the service`},
		{bound, "history", `forbidden: "ecpctl history" needs the role viewer for the whole tenant default; name a fleet with --fleet` + "\n"},
		{bound, "backup " + filepath.Join(t.TempDir(), "x"), `forbidden: "ecpctl backup" needs the role admin for the whole cluster, to get a snapshot` + "\n"},
		{token("--role", "viewer"), "endpoints put shop 10.0.0.1:80", `forbidden: "ecpctl endpoints put" needs the role operator in tenant default` + "\n"},
		{token("--role", "viewer"), "delete fleet edge", `forbidden: "ecpctl delete fleet" needs the role operator for fleet edge` + "\n"},
		{admin, "events --kind nonsense", "invalid_parameter: --kind is invalid\n  --kind: "},
		{admin, "get resources --fleet Edge", "invalid_name: a name is invalid\n  --fleet: "},
		{admin, "get fleets Edge", "invalid_name: a name is invalid\n  fleet: "},
	} {
		ecpctl(t, s, "", append([]string{"--token", c.token}, strings.Fields(c.line)...)...).exits(cli.ExitFailed).complains("ecpctl: " + c.want)
	}
	endpoints := "\"@type\": type.googleapis.com/envoy.config.endpoint.v3.ClusterLoadAssignment\ncluster_name: other\n"
	ecpctl(t, s, endpoints, "--token", bound, "apply", "-f", "-", "--fleet", "edge").exits(cli.ExitFailed).
		complains(`no cluster in your fleets uses service "other"`)
}

// TestRestoreNamesItsFlags restores what another cluster has written.
func TestRestoreNamesItsFlags(t *testing.T) {
	t.Parallel()
	s, _ := startAPI(t, "")
	packed, err := os.Open("../../internal/test/released/data/4-bc64406/state.snapshot.gz")
	if err != nil {
		t.Fatal(err)
	}
	defer packed.Close()
	backup, err := gzip.NewReader(packed)
	if err != nil {
		t.Fatal(err)
	}
	raw, err := io.ReadAll(backup)
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(write(t, map[string]string{"foreign": string(raw)}), "foreign")
	r := ecpctl(t, s, "", "restore", file, "--dry-run").exits(cli.ExitFailed).complains("foreign_snapshot")
	flags := regexp.MustCompile(`: use (--from-cluster) (\S+) to restore it here`).FindStringSubmatch(r.stderr)
	if flags == nil {
		t.Fatalf("said %s", r.stderr)
	}
	ecpctl(t, s, "", "restore", file, "--dry-run", "--force", flags[1], flags[2]).exits(cli.ExitDone).prints("it can be restored")
}
