package setup

import (
	"strings"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/cmd/internal/localnode"
	"github.com/org/envoy-control-plane/internal/pki"
)

// TestRootReachesTheInstalledNode checks that package localnode reads the files as the node does,
// and that one client outlasts a change of the node's keys and settings.
func TestRootReachesTheInstalledNode(t *testing.T) {
	t.Parallel()
	h := newTestHost(t)
	_, err := h.init("--node-id=007")
	noError(t, err)
	node, err := localnode.Open(h.path(""))
	noError(t, err)
	api, err := client.New(client.Options{
		Servers: []string{"https://" + node.Address()}, WaitForReady: true, RetryFor: time.Minute,
		Transport: node.Transport(), TokenFunc: node.Token, TokenRejected: node.Reload,
	})
	noError(t, err)
	defer api.Close()
	wantAdmin := func() {
		t.Helper()
		who, err := api.Whoami(t.Context())
		noError(t, err)
		if !strings.HasSuffix(who.Subject, "@007") || len(who.Grants) != 1 || who.Grants[0].Role != "admin" {
			t.Errorf("got %+v", who)
		}
	}
	wantAdmin()

	next := t.TempDir()
	noError(t, pki.Init(next, pki.DefaultTrustDomain))
	h.write(nodeCAFile, readText(t, next+"/"+nodeCAFile))
	h.write(nodeKeyFile, readText(t, next+"/"+nodeKeyFile))
	h.write(jwtSecretFile, "\r\n "+strings.Repeat("n", 32)+"\r\n")
	settings := readText(t, h.path(configFileName)) + "jwt-issuer: first\njwt-issuer: 010\n<<: {jwt-audience: [api]}\n"
	h.write(configFileName, "\ufeff"+strings.ReplaceAll(settings, "\n", "\r\n"))
	wantAdmin() // the node has not restarted yet
	_, err = h.systemctl(t.Context(), "restart")
	noError(t, err)
	wantAdmin()
}

func TestLocalNodeKnowsTheVariables(t *testing.T) {
	t.Parallel()
	source := readText(t, "../../../internal/localnode/settings.go")
	for _, flag := range []string{
		"node-id", "bind", "http-port", "pki-dir", "peer-cert", "http-cert", "jwt-secret-file", "jwt-issuer", "jwt-audience",
	} {
		if want := `env["` + settingByFlag(flag).Env + `"], file["` + flag + `"]`; !strings.Contains(source, want) {
			t.Errorf("package localnode does not read %s", want)
		}
	}
}
