//go:build full

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/org/envoy-control-plane/internal/test/local"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// followRegistries starts the registries of the guide to sources, and writes its examples into the folder sources, with their real
// addresses. secrets.sh stores the credentials.
func (r *reader) followRegistries() {
	r.t.Helper()
	ctx := r.t.Context()
	consul, err := local.StartConsul(ctx, r.t.TempDir())
	if err != nil {
		r.t.Fatal(err)
	}
	r.t.Cleanup(consul.Kill)
	if err := consul.Put(ctx, "/v1/agent/service/register", map[string]any{"Name": "pay-api", "Address": "10.0.0.8", "Port": 8080, "Tags": []string{"production"}}); err != nil {
		r.t.Fatal(err)
	}
	nomad, err := local.StartNomad(ctx, r.t.TempDir())
	if err != nil {
		r.t.Fatal(err)
	}
	r.t.Cleanup(nomad.Kill)
	dns, err := local.StartCoreDNS(ctx, r.t.TempDir(), "ldap 0 A 10.0.0.7", "_http._tcp.search 0 SRV 0 1 80 ldap")
	if err != nil {
		r.t.Fatal(err)
	}
	r.t.Cleanup(dns.Kill)
	bins, err := local.Make(ctx, "kubernetes")
	if err != nil {
		r.t.Fatal(err)
	}
	kubernetes, err := local.StartKubernetes(ctx, bins[0], r.t.TempDir())
	if err != nil {
		r.t.Fatal(err)
	}
	r.t.Cleanup(func() { kubernetes.Kill(); kubernetes.Etcd.Kill() })

	inventory := "http://127.0.0.1:10070/" // of dev
	r.registries = []string{
		"https://consul.eu.example:8501", consul.Address, "https://nomad.eu.example:4646", nomad.Address,
		"https://10.1.0.10:6443", kubernetes.URL, "https://10.2.0.10:6443", kubernetes.URL, "https://inventory.example/targets", inventory,
		"dns: {}", fmt.Sprintf("dns: {servers: [%q]}", dns.Address),
	}
	guide, err := os.ReadFile("../../../docs/sites/sources.md")
	if err != nil {
		r.t.Fatal(err)
	}
	files := map[string]string{
		"token": consul.Token, "nomad-token": nomad.Token,
		"eu.kubeconfig": kubernetes.Config(kubernetes.Token),
		"secrets.sh": "set -e\necpctl secrets put consul-eu --credential-file token --for " + consul.Address +
			"\necpctl secrets put nomad-eu --credential-file nomad-token --for " + nomad.Address +
			"\nfor name in k8s-eu k8s-us; do ecpctl secrets put $name --kubeconfig eu.kubeconfig; done\n",
	}
	for i, part := range fence.Split(string(guide), -1) {
		if i%2 == 1 && strings.HasPrefix(strings.TrimSpace(part), "name: ") {
			files[fmt.Sprintf("sources/%d.yaml", i)] = strings.NewReplacer(r.registries...).Replace(part)
		}
	}
	if err := os.Mkdir(filepath.Join(r.dir, "sources"), 0o750); err != nil {
		r.t.Fatal(err)
	}
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(r.dir, name), []byte(text), 0o600); err != nil {
			r.t.Fatal(err)
		}
	}
	r.must("bash secrets.sh; ecpctl sources apply -f sources/")
	// Each kind works with what the guide says.
	testkit.Eventually(r.t, "all sources of the guide are followed", func() error {
		out, err := r.shell("ecpctl sources; ecpctl endpoints get payments; ecpctl endpoints get search; ecpctl endpoints get ldap").CombinedOutput()
		if err == nil && (strings.Count(string(out), "following") != 6 || !strings.Contains(string(out), "10.0.0.8:8080")) {
			err = fmt.Errorf("there are others")
		}
		if err != nil {
			return fmt.Errorf("%w: %s", err, out)
		}
		return nil
	})
}
