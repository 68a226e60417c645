package metrics

import (
	"slices"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/envoy-control-plane/internal/config"
	"github.com/org/envoy-control-plane/fsm"
)

// newKeyCollector reports the remains of a rotation: old keys that are still accepted, and values
// whose key is gone. CAs are not counted, because a bundle may have several certificates permanently.
func newKeyCollector(c *config.Config, state func() *fsm.State) prometheus.Collector {
	ids := c.Keys.IDs()
	accepted := prometheus.NewGaugeVec(prometheus.GaugeOpts{
		Name: "ecp_accepted_keys",
		Help: "Keys that this node accepts, by kind: jwt_secret, gossip_key or secrets_key. More than one means that a rotation is in progress.",
	}, []string{"kind"})
	accepted.WithLabelValues(wire.KeyJWT).Set(float64(len(c.Identity.JWTSecrets)))
	accepted.WithLabelValues(wire.KeyGossip).Set(float64(len(c.Identity.GossipKeys)))
	accepted.WithLabelValues(wire.KeySecrets).Set(float64(len(ids)))
	missing := prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "ecp_secrets_without_key",
		Help: "Secrets, credentials and ACME keys that are encrypted with a key that this node does not have. Previous versions are not counted.",
	}, func() (count float64) {
		for x := range state().Ciphertexts() {
			if x.Kind != fsm.PreviousSecret && !slices.Contains(ids, x.KeyID) {
				count++
			}
		}
		return count
	})
	return prometheus.CollectorFunc(func(ch chan<- prometheus.Metric) {
		accepted.Collect(ch)
		missing.Collect(ch)
	})
}
