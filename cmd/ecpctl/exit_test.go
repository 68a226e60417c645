package main

import (
	"encoding/pem"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
)

func TestForceIsSuggestedOnlyIfItHelps(t *testing.T) {
	t.Parallel()
	for detail, want := range map[string]bool{
		`still in use by source "consul"`:                  true,
		`cluster "raw" cannot be removed, even with force`: false,
	} {
		if hint := hintFor(&client.Error{Code: wire.CodeInUse, Detail: detail}); strings.Contains(hint, "--force") != want {
			t.Errorf("%s: %q", detail, hint)
		}
	}
}

func TestHintsAboutCertificates(t *testing.T) {
	t.Parallel()
	s := httptest.NewUnstartedServer(http.NotFoundHandler())
	s.Config.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, slog.LevelError) // it tells of each refused handshake
	s.StartTLS()
	defer s.Close()
	ecpctl(t, s.URL, "", "get", "fleets").exits(exitFailed).complains("--ca or ECP_CA")

	ca := filepath.Join(t.TempDir(), "ca.pem")
	if err := os.WriteFile(ca, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.Certificate().Raw}), 0o600); err != nil {
		t.Fatal(err)
	}
	other := strings.Replace(s.URL, "127.0.0.1", "localhost", 1) // the certificate is for example.com and 127.0.0.1
	ecpctl(t, other, "", "get", "fleets", "--ca", ca).exits(exitFailed).complains("ca issue --host")
}
