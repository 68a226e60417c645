//go:build full

package scripts_test

import (
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/local"
)

// TestRollingUpdateWithoutToken: the script stops when its token ends during the update, and blames no node.
func TestRollingUpdateWithoutToken(t *testing.T) {
	t.Parallel()
	secret := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(secret, []byte(strings.Repeat("s", 64)), 0o600); err != nil {
		t.Fatal(err)
	}
	c := local.TestCluster(t, local.ClusterOptions{
		Bin: filepath.Join(bin, "envoy-control-plane"), Nodes: 3, Name: "node", Dir: t.TempDir(),
		Each: func(_ int, o *launch.NodeOptions) {
			o.Args, o.Env = []string{"--drain-time", "1s"}, append(o.Env, "JWT_SECRET_FILE="+secret)
		},
	})
	root := strings.TrimSpace(ecpctl(t, c, "", "token", "create", "--subject", "root", "--role", "admin", "--secret-file", secret))
	token := strings.TrimSpace(ecpctl(t, c, "", "--token", root, "token", "create", "--subject", "update", "--role", "admin"))
	awaitHealthy(t, c, "--token", root)
	var updated []string
	post := commands(t, func(node string, _ url.Values) error {
		updated = append(updated, node)
		ecpctl(t, c, "", "--token", root, "token", "revoke", "update")
		return nil
	})
	code, out := script{
		name: "rolling-update.sh", args: []string{"--update", post + "{}", "--timeout", "20"},
		env: []string{"ECP_SERVER=" + servers(c), "ECP_TOKEN=" + token},
	}.run(t)
	if code != 1 || len(updated) != 1 || !strings.Contains(out, "your token is no longer valid") ||
		strings.Contains(out, "did not become healthy") || strings.Count(out, "ecpctl: unauthenticated") != 1 {
		t.Errorf("exit code %d, updated %v\n%s", code, updated, out)
	}
}
