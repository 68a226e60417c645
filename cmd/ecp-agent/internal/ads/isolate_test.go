//go:build full && linux

package ads

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"path/filepath"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/cmd/ecp-agent/internal/envoy"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/agent/agentapi"
	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/neighbours"
	"github.com/org/envoy-control-plane/internal/test/short"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// These are the cold starts for the test of the same name in package xds.
func TestStandingRejection(t *testing.T) {
	for i, broken := range neighbours.Types {
		for j, protocol := range []string{"delta", "sotw"} {
			if short.Soaking() || i%2 == j {
				t.Run(fsm.ShortType(broken)+"/"+protocol, func(t *testing.T) { testColdStart(t, broken, protocol == "sotw") })
			}
		}
	}
}

func testColdStart(t *testing.T, broken string, sotw bool) {
	sites := neighbours.New(t)
	sites[4].Broken = broken
	var cached []agentapi.Resource
	for _, site := range sites {
		for _, typ := range neighbours.Types {
			cached = append(cached, agentapi.Resource{TypeURL: typ, Name: site.Name, Version: "1", Body: site.Resource(typ).Body})
		}
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	source := func(context.Context) (Resources, error) { return Index(cached...), nil }
	go func() { _ = Serve(t.Context(), l, source, slog.New(slog.DiscardHandler)) }()

	text, err := bootstrap.Envoy(bootstrap.Options{Proxy: "p1", Fleet: "web", XDS: []string{l.Addr().String()}, SotW: sotw})
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	proxy, err := launch.StartEnvoy(t.Context(), launch.EnvoyOptions{Bootstrap: text, Dir: dir})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = proxy.Stop(t.Context()) }()
	neighbours.WantServed(sites)
	if sites[4].Get() == nil {
		t.Error("the broken site serves")
	}
	admin := adminSocket(t, proxy.Admin)
	var rejections envoy.Rejections
	testkit.Until(t, "the agent reports the rejection", func() bool {
		return len(rejections.Current(t.Context(), admin, envoy.Log{Path: filepath.Join(dir, "envoy.log")}, "")) > 0
	})
}

// adminSocket forwards a Unix socket to an admin interface.
func adminSocket(t *testing.T, address string) envoy.Admin {
	path := filepath.Join(t.TempDir(), "s")
	l, err := net.Listen("unix", path)
	if err != nil {
		t.Fatal(err)
	}
	forward := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: address})
	server := &http.Server{Handler: forward, ReadHeaderTimeout: time.Minute}
	go func() { _ = server.Serve(l) }()
	t.Cleanup(func() { _ = server.Close() })
	return envoy.Admin(path)
}
