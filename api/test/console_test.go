package api_test

import (
	"bytes"
	"compress/gzip"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api/console"
	"github.com/org/envoy-control-plane/api/wire"
)

// TestConsole: the page needs no token and runs only its own scripts.
func TestConsole(t *testing.T) {
	t.Parallel()
	r := newRig(t, withSecret)
	r.get("/console/main.tsx").refused(wire.CodeUnknownPath)
	page := r.get("/").is(200)
	if policy := page.header.Get("Content-Security-Policy"); !strings.Contains(policy, "default-src 'none'") || strings.Contains(policy, "unsafe") {
		t.Errorf("the page's policy is %q", policy)
	}
	r.get("/", "If-None-Match", page.header.Get("ETag")).is(304)
	r.get("/console/main.js").is(200)
}

// TestConsoleScriptSize: the first page must load quickly on a phone.
func TestConsoleScriptSize(t *testing.T) {
	t.Parallel()
	const limit = 150_000
	script, err := console.Read("main.js")
	if err != nil {
		t.Fatal(err)
	}
	var compressed bytes.Buffer
	w := gzip.NewWriter(&compressed)
	if _, err := w.Write(script); err != nil {
		t.Fatal(err)
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	if compressed.Len() >= limit {
		t.Errorf("the script has %d bytes with gzip, want fewer than %d", compressed.Len(), limit)
	}
}
