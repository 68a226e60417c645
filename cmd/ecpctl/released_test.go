package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
	"github.com/org/envoy-control-plane/internal/test/released"
)

// TestReleasedCommands: scripts that use ecpctl go on to work.
func TestReleasedCommands(t *testing.T) {
	for _, name := range []string{"ECP_SERVER", "ECP_TENANT", "ECP_CA"} {
		t.Setenv(name, "")
	}
	facts := released.Commands(newRoot())
	for outcome, code := range map[string]int{
		"done": cli.ExitDone, "refused or failed": cli.ExitFailed, "usage": cli.ExitUsage, "--wait ran out, or the rollout paused": cli.ExitWait, "rejected by a proxy": cli.ExitRejected,
	} {
		facts = append(facts, fmt.Sprintf("ecpctl: exit code %d, %s", code, outcome))
	}
	released.Check(t, "../../internal/test/released/interfaces/ecpctl.txt", append(facts, csvColumnFacts()...))
}

// csvColumnFacts records the position of each CSV column, so that new ones can only be appended.
func csvColumnFacts() (facts []string) {
	everyCommand(newRoot(), func(cmd *cobra.Command) {
		inheritsColumns := cmd.Annotations[cli.SameAs] != "" || cmd.Name() == "get"
		list := cli.Verb(cmd, "list")
		hasOwnList := list != nil && list.Annotations[cli.SameAs] == ""
		if inheritsColumns || hasOwnList {
			return
		}
		for i, name := range strings.Fields(cmd.Annotations[cli.CSVColumns]) {
			facts = append(facts, fmt.Sprintf("%s: CSV column %02d is %s", cmd.CommandPath(), i+1, name))
		}
	})
	return facts
}

// TestReleasedBootstraps keeps what bootstrap prints: proxies use it for years. internal/test/e2e starts a proxy with each.
func TestReleasedBootstraps(t *testing.T) {
	t.Parallel()
	const folder = "../../internal/test/released/bootstraps/"
	for name, flags := range map[string][]string{
		"delta": nil, "sotw": {"--sotw"}, "services": {"--services"}, "metrics": {"--metrics-interval", "10s", "--label", "stage=canary", "--zone", "eu-1a"},
		"grpc": {"--grpc"}, "live-metrics": {"--live-metrics"},
	} {
		r := ecpctl(t, "", "", append([]string{"bootstrap", "edge-1", "--fleet", "edge", "--xds", "cp.example.com:18000"}, flags...)...).exits(cli.ExitDone)
		released.CheckDocument(t, folder+name+".yaml", r.out)
	}
	dir := t.TempDir()
	pem := filepath.Join(dir, "any.pem")
	if err := os.WriteFile(pem, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	ecpctl(t, "", "", "bootstrap", "edge-1", "--fleet", "edge", "--xds", "cp.example.com:18000", "--out", dir,
		"--cert", pem, "--key", pem, "--nodes-ca", pem).exits(cli.ExitDone)
	text, err := os.ReadFile(filepath.Join(dir, "bootstrap.yaml"))
	if err != nil {
		t.Fatal(err)
	}
	released.CheckDocument(t, folder+"certificate.yaml", strings.ReplaceAll(string(text), dir, "/etc/envoy"))
}
