package sources

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/cluster/sources/registry"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/outbound"
)

// InCluster lets tenants watch the Kubernetes cluster in which the node runs, with the node's own
// service account.
type InCluster struct {
	// Tenants are the only ones that may use the service account.
	Tenants []string
	// Dir contains the files token, which the kubelet rotates, and ca.crt.
	Dir string
}

// target returns the connection to the node's own API server. The address comes from the pod's
// environment, never from the tenant, so the token goes nowhere else and --source-networks does not
// need to include it.
func (c *InCluster) target(tenant string, spec *fsmpb.SourceSpec) (registry.Target, error) {
	if c == nil || !slices.Contains(c.Tenants, tenant) || spec.GetKind() != "kubernetes" {
		return registry.Target{}, fmt.Errorf("tenant %q may not use the nodes' service account: add it to --in-cluster-tenants", tenant)
	}
	host, port := os.Getenv("KUBERNETES_SERVICE_HOST"), os.Getenv("KUBERNETES_SERVICE_PORT")
	if host == "" || port == "" {
		return registry.Target{}, errors.New("the leader does not run in Kubernetes: KUBERNETES_SERVICE_HOST or KUBERNETES_SERVICE_PORT is not set")
	}
	ca, err := os.ReadFile(filepath.Join(c.Dir, "ca.crt"))
	if err != nil {
		return registry.Target{}, fmt.Errorf("the leader has no service account mounted: %w", err)
	}
	networks, err := outbound.ParseNetworks([]string{"0.0.0.0/0:" + port, "::/0:" + port}) // the host may be a name
	if err != nil {
		return registry.Target{}, fmt.Errorf("KUBERNETES_SERVICE_PORT %q is not a port", port)
	}
	spec = proto.CloneOf(spec)
	spec.Address, spec.Ca = "https://"+net.JoinHostPort(host, port), string(ca)
	return registry.Target{
		Spec: spec, TokenFile: filepath.Join(c.Dir, "token"),
		Guard: outbound.New(networks, func(netip.AddrPort) bool { return false }),
	}, nil
}
