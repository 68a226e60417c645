package node

import (
	"context"

	"github.com/org/envoy-control-plane/cluster/certificates"
	"github.com/org/envoy-control-plane/cmd/envoy-control-plane/internal/config"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// newRenewer renews the certificates of tenants. A node without a key for secrets orders none.
func newRenewer(c *config.Config, s *server) *certificates.Renewer {
	o := certificates.Options{
		Log: s.log.With("part", "certificates"), Cluster: lateCluster{s}, Directories: c.ACMEDirectories, Guard: s.guard,
		Secret: func(ctx context.Context, tenant, name string, chain, key []byte) (*fsmpb.PutSecret, error) {
			return s.api.CertificateSecret(ctx, tenant, name, chain, key)
		},
	}
	if c.Keys != nil {
		o.Keys = c.Keys
	}
	return certificates.New(o)
}
