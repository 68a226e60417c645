//go:build full

package ads

import (
	"context"
	"log/slog"
	"net"
	"testing"

	"github.com/org/envoy-control-plane/deploy/bootstrap"
	"github.com/org/envoy-control-plane/deploy/local"
	"github.com/org/envoy-control-plane/deploy/testkit"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/agent/agentapi"
	"github.com/org/envoy-control-plane/internal/test/neighbours"
)

// These are the cold starts for the test of the same name in package xds.
func TestStandingRejection(t *testing.T) {
	for i, url := range neighbours.Types {
		for j, protocol := range []string{"delta", "sotw"} {
			if testkit.Scale(t) > 1 || i%2 == j {
				t.Run(fsm.ShortType(url)+"/"+protocol, func(t *testing.T) { testColdStart(t, url, protocol == "sotw") })
			}
		}
	}
}

func testColdStart(t *testing.T, broken string, sotw bool) {
	sites := neighbours.New(t)
	sites[4].Broken = broken
	var cached []agentapi.Resource
	for _, site := range sites {
		for _, url := range neighbours.Types {
			cached = append(cached, agentapi.Resource{TypeURL: url, Name: site.Name, Version: "1", Body: site.Resource(url).Body})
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
	envoy, err := local.StartEnvoy(t.Context(), local.EnvoyOptions{Bootstrap: text, Dir: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = envoy.Stop(t.Context()) }()
	neighbours.WantServed(sites)
	if sites[4].Get() == nil {
		t.Error("the broken site serves")
	}
}
