package main

import (
	"fmt"
	"net/url"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
	"github.com/org/envoy-control-plane/internal/envoy/envoyfile"
)

const (
	emptyWeb     = `{"@type": ` + envoyfile.TypeEndpoints + `, cluster_name: web}`
	webIsEmptied = "cluster web of fleet edge has no endpoints left"
)

// TestTheWayBackFromAnEmptyService: each way to empty a service says what it did, and prints the command that takes it
// back, which works as printed.
func TestTheWayBackFromAnEmptyService(t *testing.T) {
	t.Parallel()
	s, _ := startAPI(t, "")
	ecpctl(t, s, quickstart(t), "apply", "-f", "-", "--fleet", "edge").exits(cli.ExitDone)
	for i, c := range [][]string{
		{emptyWeb, "apply", "-f", "-"},
		{emptyWeb, "endpoints", "put", "-f", "-"},
		{"", "endpoints", "delete", "web", "--force"},
	} {
		r := ecpctl(t, s, c[0], c[1:]...).exits(cli.ExitDone).complains("warning: ", webIsEmptied)
		_, back, found := strings.Cut(strings.TrimSpace(r.stderr), "to roll back: ecpctl ")
		if want := fmt.Sprintf("endpoints rollback web --to %d", 2*i+1); !found || back != want {
			t.Fatalf("%v: the way back is %q, want %q", c, back, want)
		}
		r = ecpctl(t, s, "", strings.Fields(back)...).exits(cli.ExitDone).prints(fmt.Sprintf("endpoints web: back to %d, with 1 endpoint", 2*i+1))
		if r.stderr != "" {
			t.Errorf("%s complains: %s", back, r.stderr)
		}
		ecpctl(t, s, "", "endpoints", "get", "web").exits(cli.ExitDone).prints("127.0.0.1:")
	}
	ecpctl(t, s, "", "endpoints", "history", "web").exits(cli.ExitDone).prints("NUMBER  ENDPOINTS", "5       1", "2       0")
	ecpctl(t, s, "", "endpoints", "diff", "web", "--to", "2").exits(cli.ExitDone).prints("from the current version to version 2", "  -  - endpoint:")
	ecpctl(t, s, "", "endpoints", "rollback", "web", "--to", "2").exits(cli.ExitDone).complains(webIsEmptied, "rollback web --to 7")
	ecpctl(t, s, "", "endpoints", "diff", "web", "-o", "json").exits(cli.ExitDone).prints(`"after": {`)
	ecpctl(t, s, "", "endpoints", "rollback", "web").exits(cli.ExitDone).prints("back to 7")
	ecpctl(t, s, "", "endpoints", "rollback", "web", "--to", "99").exits(cli.ExitFailed).complains("endpoints_not_found")

	// Only a service that no fleet uses disappears.
	ecpctl(t, s, "", "endpoints", "put", "old", "10.0.0.1:80").exits(cli.ExitDone)
	for _, service := range []string{"web", "old"} {
		ecpctl(t, s, "", "endpoints", "delete", service, "--force").exits(cli.ExitDone)
	}
	ecpctl(t, s, "", "endpoints", "diff", "old").exits(cli.ExitDone).prints("added endpoints old")
	ecpctl(t, s, "", "endpoints", "list", "--deleted").exits(cli.ExitDone).prints("old      1").omits("web")
}

// The printed command is for the same tenant, and safe to paste.
func TestThePrintedWayBack(t *testing.T) {
	s := newCanned(t)
	s.on("PUT /tenants/acme/endpoints/"+url.PathEscape("a $(b)'c"), 200, wire.EndpointsWritten{Service: "a $(b)'c", RollbackTo: 3})
	ecpctl(t, s.url, "", "--tenant", "acme", "endpoints", "put", "a $(b)'c", "10.0.0.1:80").exits(cli.ExitDone).
		complains(`ecpctl endpoints rollback 'a $(b)'\''c' --to 3 --tenant acme`)
	t.Setenv("ECP_TENANT", "acme")
	r := ecpctl(t, "", "", "--server", s.url, "endpoints", "put", "a $(b)'c", "10.0.0.1:80").exits(cli.ExitDone)
	if strings.Contains(r.stderr, "--tenant") {
		t.Errorf("it names the tenant that the environment has: %s", r.stderr)
	}
}

func TestTheWayBackOfSecrets(t *testing.T) {
	t.Parallel()
	s, _ := startAPI(t, "")
	secret := func(text string) string {
		return `{"@type": ` + envoyfile.TypeSecret + `, name: ca, generic_secret: {secret: {inline_string: ` + text + `}}}`
	}
	listener := `{"@type": type.googleapis.com/envoy.config.cluster.v3.Cluster, name: tls, transport_socket: {name: tls, typed_config: {
		"@type": type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.UpstreamTlsContext, common_tls_context: {
		validation_context_sds_secret_config: {name: ca, sds_config: {ads: {}, resource_api_version: V3}}}}}}`
	ecpctl(t, s, secret("one"), "secrets", "put", "-f", "-").exits(cli.ExitDone)
	ecpctl(t, s, strings.ReplaceAll(listener, "\t", ""), "apply", "-f", "-", "--fleet", "edge").exits(cli.ExitDone)
	ecpctl(t, s, "", "create", "fleet", "mesh").exits(cli.ExitDone)
	ecpctl(t, s, secret("one"), "secrets", "put", "-f", "-", "--fleets", "mesh").exits(cli.ExitDone).
		complains("warning: ", "fleet edge references the secret but is not allowed to use it", "to roll back: ecpctl secrets rollback ca --to 1")
	ecpctl(t, s, "", "secrets", "history", "ca").exits(cli.ExitDone).prints("NUMBER  KIND", "1       generic_secret  -", "all")
	ecpctl(t, s, "", "secrets", "rollback", "ca", "--to", "1").exits(cli.ExitDone).prints("secret ca: back to 1")
	ecpctl(t, s, "", "secrets", "rollback", "ca").exits(cli.ExitDone).prints("secret ca: back to 2").complains("--to 3")
	ecpctl(t, s, "", "secrets", "delete", "ca", "--force").exits(cli.ExitDone)
	ecpctl(t, s, "", "secrets", "history", "ca").exits(cli.ExitFailed).complains("secret_not_found")
}
