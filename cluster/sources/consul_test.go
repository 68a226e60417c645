//go:build full

package sources

import (
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/org/envoy-control-plane/cluster/sources/registry"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/outbound"
	"github.com/org/envoy-control-plane/internal/test/local"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// leadWithToken follows the sources at real registries on loopback until the test ends.
func (f *fake) leadWithToken(token string) {
	loopback, err := outbound.ParseNetworks([]string{"127.0.0.0/8", "::1/128"})
	if err != nil {
		f.t.Fatal(err)
	}
	f.driver = New(Options{
		Log: slog.New(slog.DiscardHandler), Cluster: f, Registry: prometheus.NewRegistry(),
		Guard: outbound.New(loopback, func(netip.AddrPort) bool { return false }),
		Open: func(target registry.Target) (registry.Registry, error) {
			target.Credential = &fsmpb.Credential{Token: token}
			return Open(target)
		},
	})
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		if err := f.driver.Run(ctx); err != nil {
			f.t.Error(err)
		}
	})
	f.t.Cleanup(func() {
		cancel()
		running.Wait()
	})
}

// TestSourcesShareConsul checks that two sources stay within Consul's limit of 200 connections for
// each client address, although they use different names for it.
func TestSourcesShareConsul(t *testing.T) {
	t.Parallel()
	consul, err := local.StartConsul(t.Context(), t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(consul.Kill)
	const each = 120
	for i := range 2 * each {
		instance := map[string]any{"Name": fmt.Sprint("s", i), "Address": "10.0.0.1", "Port": 1000 + i}
		if err := consul.Put(t.Context(), "/v1/agent/service/register", instance); err != nil {
			t.Fatal(err)
		}
	}
	f := newFake(t)
	f.leadWithToken(consul.Token)
	follow := func(name, address string, first int) {
		spec := &fsmpb.SourceSpec{Kind: "consul", Address: address}
		for i := range each {
			spec.Services = append(spec.Services, &fsmpb.SourceService{Name: fmt.Sprint("s", first+i)})
		}
		slices.SortFunc(spec.Services, func(a, b *fsmpb.SourceService) int { return strings.Compare(a.Name, b.Name) })
		f.do(&fsmpb.Command{Op: &fsmpb.Command_PutSource{PutSource: &fsmpb.PutSource{Tenant: "default", Name: name, Spec: spec}}})
		testkit.Eventually(t, "all services of "+name+" have endpoints", func() error {
			for _, s := range spec.Services {
				if f.count(s.Name) != 1 {
					return fmt.Errorf("%s has none: %s", s.Name, f.status(name).GetDetail())
				}
			}
			return nil
		})
	}
	follow("a", consul.Address, 0)
	follow("b", strings.Replace(consul.Address, "127.0.0.1", "localhost", 1), each)
	testkit.Until(t, "b polls the services beyond the shared limit", func() bool {
		return strings.Contains(f.status("b").GetDetail(), "(90 of 120 services)")
	})

	f.do(&fsmpb.Command{Op: &fsmpb.Command_DeleteSource{DeleteSource: &fsmpb.DeleteSource{Tenant: "default", Name: "a"}}})
	testkit.Until(t, "b watches all of its services", func() bool { return f.status("b").GetDetail() == "" })
}
