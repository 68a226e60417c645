package main

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// TestProviderOfOtherApplications: no node starts with a provider whose tokens for other applications
// would count, even in an existing cluster.
func TestProviderOfOtherApplications(t *testing.T) {
	p := newProgram(t)
	keys := filepath.Join(t.TempDir(), "jwks.json")
	if err := os.WriteFile(keys, []byte(`{"keys":[`+goodKey+`]}`), 0o600); err != nil {
		t.Fatal(err)
	}
	o := p.nodes(1)[0]
	o.Join, o.Expect = nil, 0
	start := func(env string) *launch.Node {
		o.Env = []string{"JWKS_FILE=" + keys, "JWKS_ISSUER=https://id.invalid", env}
		return p.start(o)
	}
	for _, audience := range []string{"ecp", "*"} {
		node := start("JWKS_AUDIENCE=" + audience)
		p.ready(node)
		says(t, scrape(t, o.Ports.Metrics), `ecp_unsafe_setting{setting="data-dir"} 0`)
		if err := node.Stop(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	refused := start("JWKS_AUDIENCE=")
	<-refused.Done()
	text, err := os.ReadFile(refused.LogFile())
	if err != nil {
		t.Fatal(err)
	}
	says(t, string(text), "--jwks-audience: required")
}

// TestStartDuringAProviderOutage: the node is ready, and reports a problem until it has the keys.
func TestStartDuringAProviderOutage(t *testing.T) {
	var isUp atomic.Bool
	provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if !isUp.Load() {
			w.WriteHeader(http.StatusBadGateway)
			return
		}
		fmt.Fprint(w, `{"keys":[`+goodKey+`]}`)
	}))
	defer provider.Close()
	p := newProgram(t)
	o := p.nodes(1)[0]
	o.Join, o.Expect = nil, 0
	secret := strings.Repeat("s", 32)
	o.Env = []string{"JWT_SECRET=" + secret, "JWKS_URL=" + provider.URL, "JWKS_ISSUER=" + provider.URL, "JWKS_AUDIENCE=ecp"}
	node := p.start(o)
	p.ready(node)

	admin := jwt.MapClaims{"sub": "root", "role": "admin", "exp": time.Now().Add(time.Hour).Unix()}
	token, err := jwt.NewWithClaims(jwt.SigningMethodHS256, admin).SignedString([]byte(secret))
	if err != nil {
		t.Fatal(err)
	}
	api, err := client.New(client.Options{Servers: []string{node.URL()}, Token: token})
	if err != nil {
		t.Fatal(err)
	}
	defer api.Close()
	reports := func(want bool) func() bool {
		return func() bool {
			status, err := api.Problems(t.Context(), client.ProblemsOptions{})
			return err == nil && strings.Contains(fmt.Sprint(status), "ProviderKeysMissing") == want
		}
	}
	testkit.Until(t, "the problem is reported", reports(true))
	isUp.Store(true)
	testkit.Until(t, "the problem has ended", reports(false))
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
