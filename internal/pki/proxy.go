package pki

import (
	"os"
	"path/filepath"
	"time"

	"github.com/org/envoy-control-plane/fsm/spiffe"
	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
)

// ForProxy issues a proxy's certificate with the CAs in a directory, and returns everything that its
// Envoy needs.
func ForProxy(dir, tenant, fleet, proxy string, validFor time.Duration) (*bootstrap.Material, error) {
	proxies, err := Open(dir, Proxies)
	if err != nil {
		return nil, err
	}
	nodes, err := os.ReadFile(filepath.Join(dir, Nodes+".crt"))
	if err != nil {
		return nil, err
	}
	who := spiffe.Name{Tenant: tenant, Fleet: fleet, Proxy: proxy}
	pair, err := proxies.Issue(Request{Who: who, For: validFor})
	if err != nil {
		return nil, err
	}
	return &bootstrap.Material{
		Certificate: pair.Certificate, Key: pair.Key, Authority: nodes, TrustDomain: proxies.TrustDomain(),
	}, nil
}
