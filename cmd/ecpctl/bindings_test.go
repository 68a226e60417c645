package main

import (
	"net/http"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
)

func TestWhoamiExplainsEmailBindings(t *testing.T) {
	s := newCanned(t)
	who := wire.Whoami{Subject: "7f1c", ClusterID: "c", Email: "o'neil@example.com"}
	whoami := func(want ...string) {
		t.Helper()
		s.on("GET /whoami", 200, who)
		ecpctl(t, s.url, "", "whoami").exits(cli.ExitDone).complains(want...)
	}
	whoami("--subject 7f1c", "does not mark o'neil@example.com as verified")
	who.EmailVerified = true
	whoami("--email " + wire.ShellWord(who.Email))
	who.EmailVerified, who.Grants = false, []wire.Grant{{Role: "viewer"}}
	whoami("email: o'neil@example.com (not verified")
}

func TestLargeTokenBehindAReverseProxy(t *testing.T) {
	s := newCanned(t)
	s.onFunc("GET /whoami", func(w http.ResponseWriter, _ *http.Request, _ []byte) { w.WriteHeader(http.StatusBadRequest) })
	ecpctl(t, s.url, "", "whoami", "--token", strings.Repeat("t", 14_000)).
		exits(cli.ExitFailed).complains("the token has 14000 bytes", "large_client_header_buffers")
	if said := ecpctl(t, s.url, "", "whoami", "--token", "short").exits(cli.ExitFailed).stderr; strings.Contains(said, "bytes") {
		t.Errorf("a short token is blamed: %s", said)
	}
}
