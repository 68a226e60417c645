//go:build full

package sources

import (
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/cluster/sources/registry"
	"github.com/org/envoy-control-plane/cluster/sources/registrytest"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/outbound"
	"github.com/org/envoy-control-plane/internal/test/local"
)

func TestInCluster(t *testing.T) {
	bins, err := local.Make(t.Context(), "kubernetes")
	if err != nil {
		t.Fatal(err)
	}
	server, err := local.StartKubernetes(t.Context(), bins[0], t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { server.Kill(); server.Etcd.Kill() })
	address, err := url.Parse(server.URL)
	if err != nil {
		t.Fatal(err)
	}
	t.Setenv("KUBERNETES_SERVICE_HOST", address.Hostname())
	t.Setenv("KUBERNETES_SERVICE_PORT", address.Port())
	dir := t.TempDir()
	if err := os.Symlink(server.CA, filepath.Join(dir, "ca.crt")); err != nil {
		t.Fatal(err)
	}
	rotate := func(token string) {
		if err := os.WriteFile(filepath.Join(dir, "token"), []byte(token+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	d := &Driver{Options: Options{Open: Open, Guard: outbound.New(nil, nil), InCluster: &InCluster{Tenants: []string{"shop"}, Dir: dir}}}
	spec := &fsmpb.SourceSpec{Kind: "kubernetes", Address: fsm.InCluster, Services: []*fsmpb.SourceService{{Name: "web"}}}
	if _, err := d.open("other", spec); err == nil || !strings.Contains(err.Error(), "--in-cluster-tenants") {
		t.Errorf("another tenant gets %v", err)
	}

	rotate("expired")
	opened, err := d.open("shop", spec) // only once: a rotated token must not need a new connection
	if err != nil {
		t.Fatal(err)
	}
	found := registrytest.Follow(t, func(registry.Target) (registry.Registry, error) { return opened, nil }, spec, nil)
	if err := <-found.Failures; !strings.Contains(err.Error(), "401 Unauthorized") {
		t.Errorf("an expired token gets %v", err)
	}
	rotate(server.Token)
	found.Until("web", "")
}
