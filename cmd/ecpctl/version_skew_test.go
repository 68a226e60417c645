package main

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
)

// TestOlderNodes: ecpctl calls a cluster older only if it is. An empty name and a wrong URL also give unknown paths.
func TestOlderNodes(t *testing.T) {
	t.Parallel()
	const hint = "The control plane is older than ecpctl: upgrade the nodes first."
	s := newCanned(t)
	ecpctl(t, s.url+"/wrong", "", "whoami").exits(cli.ExitFailed).complains("unknown_path").keepsQuiet(hint)
	s.on("GET /version", 200, wire.Version{Version: "v0"})
	ecpctl(t, s.url, "", "whoami").exits(cli.ExitFailed).complains("unknown_path", hint)
	ecpctl(t, s.url, "", "get", "fleet", "").exits(cli.ExitFailed).keepsQuiet(hint)

	api, _ := startAPI(t, "")
	ecpctl(t, api, quickstart(t), "apply", "-f", "-", "--fleet", "edge", "--strategy", "unheard-of").exits(cli.ExitFailed).keepsQuiet(hint)
	ecpctl(t, api, "", "create", "fleet", "edge", "--strategy", "unheard-of").exits(cli.ExitFailed).keepsQuiet(hint)
}

// A parameter or a field that a node does not know gets the hint, but an error in the user's input does not.
func TestPartsThatOlderNodesRefuse(t *testing.T) {
	t.Parallel()
	const hint = "upgrade the nodes first"
	p := newPipeline(t)
	p.run(quickstart(t), "apply -f - --fleet edge").exits(cli.ExitDone)

	withParameter := p.behind(func(r *http.Request) wire.Code {
		r.URL.RawQuery += "&future=true"
		return ""
	})
	withParameter.run("", "get fleet edge").exits(cli.ExitFailed).complains(hint)
	withParameter.run("", "proxies").exits(cli.ExitFailed).complains(hint)

	withField := p.behind(func(r *http.Request) wire.Code {
		if r.Method != http.MethodGet {
			const body = `{"future": true}`
			r.Body = io.NopCloser(strings.NewReader(body))
			r.ContentLength = int64(len(body))
		}
		return ""
	})
	for line, stdin := range map[string]string{
		"create fleet edge --changes independent": "",
		"expose a.test web --no-tls":              "",
		"apply -f - --fleet edge":                 oneCluster,
		"sites apply -f - --fleet edge":           plainSites("a.test"),
	} {
		withField.run(stdin, line).exits(cli.ExitFailed).complains(hint)
	}

	for _, misspelled := range []string{
		strings.Replace(oneCluster, `"name"`, `"future": true, "name"`, 1),
		strings.Replace(edgeGateway, "gatewayClassName", "future", 1),
	} {
		p.run(misspelled, "apply -f - --fleet edge").exits(cli.ExitFailed).complains("future").keepsQuiet(hint)
	}
}

// keepsQuiet fails the test if standard error has the text.
func (r *result) keepsQuiet(text string) *result {
	r.t.Helper()
	if strings.Contains(r.stderr, text) {
		r.t.Errorf("standard error has %q:\n%s", text, r.stderr)
	}
	return r
}
