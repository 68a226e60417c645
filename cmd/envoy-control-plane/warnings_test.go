package main

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/internal/launch"
)

// TestProviderOfOtherApplications: no cluster begins with a provider whose tokens for other applications would count.
// A cluster that exists goes on, and says so.
func TestProviderOfOtherApplications(t *testing.T) {
	p := newProgram(t)
	keys := filepath.Join(t.TempDir(), "jwks.json")
	if err := os.WriteFile(keys, []byte(`{"keys":[`+goodKey+`]}`), 0o600); err != nil {
		t.Fatal(err)
	}
	o := p.nodes(1)[0]
	o.Join, o.Expect = nil, 0
	start := func(env string) *launch.Node {
		o.Env = []string{"JWKS_FILE=" + keys, env}
		return p.start(o)
	}
	logOf := func(n *launch.Node) string {
		text, err := os.ReadFile(n.LogFile())
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	refused := start("")
	<-refused.Done()
	says(t, logOf(refused), "--jwks-issuer and --jwks-audience")

	for _, env := range []string{"JWKS_AUDIENCE=ecp", ""} {
		node := start(env)
		p.ready(node)
		if env == "" {
			says(t, logOf(node), "--jwks-audience is missing")
			text := scrape(t, o.Ports.Metrics)
			says(t, text, `ecp_unsafe_setting{setting="jwks-audience"} 1`)
			if strings.Contains(text, `setting="data-dir"} 1`) {
				t.Error("the node's own files can be read by others")
			}
		}
		if err := node.Stop(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
}

func scrape(t *testing.T, port int) string {
	t.Helper()
	resp, err := http.Get(fmt.Sprintf("http://127.0.0.1:%d/metrics", port))
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

const goodKey = `{"kty":"OKP","crv":"Ed25519","kid":"k1","x":"11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo"}`
