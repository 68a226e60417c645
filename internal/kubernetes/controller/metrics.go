package controller

import (
	"context"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
)

type metrics struct {
	leader, tokenExpiry prometheus.Gauge
	held                *prometheus.GaugeVec
	blockedIngresses    *prometheus.GaugeVec
	skippedExtensions   *prometheus.GaugeVec
	reconciles, errors  *prometheus.CounterVec

	proxiesFailing, certificateExpiry *prometheus.GaugeVec
}

func newMetrics(registry prometheus.Registerer) *metrics {
	with := promauto.With(registry)
	return &metrics{
		leader: with.NewGauge(prometheus.GaugeOpts{
			Name: "ecp_controller_leader", Help: "1 if this replica holds the Lease, otherwise 0.",
		}),
		tokenExpiry: with.NewGauge(prometheus.GaugeOpts{
			Name: "ecp_controller_token_expiry_timestamp_seconds", Help: "When this replica's API token expires; 0 if it never does, or if that is not known yet.",
		}),
		held: with.NewGaugeVec(prometheus.GaugeOpts{
			Name: "ecp_controller_held_objects", Help: "Objects whose current version is not served, because it was refused or its rollout failed.",
		}, []string{"fleet"}),
		blockedIngresses: with.NewGaugeVec(prometheus.GaugeOpts{
			Name: "ecp_controller_blocked_ingresses", Help: "Ingresses whose paths respond with 500, because their access control or routing cannot be reproduced.",
		}, []string{"fleet"}),
		skippedExtensions: with.NewGaugeVec(prometheus.GaugeOpts{
			Name: "ecp_controller_skipped_extensions", Help: "Pairs of a route and an EnvoyExtensionPolicy that it is still served without, as before an upgrade.",
		}, []string{"fleet"}),
		proxiesFailing: with.NewGaugeVec(prometheus.GaugeOpts{
			Name: "ecp_controller_proxies_failing", Help: "1 if a Gateway's ProxiesReady condition is false, unless it is scaled to zero; otherwise 0.",
		}, []string{"fleet"}),
		certificateExpiry: with.NewGaugeVec(prometheus.GaugeOpts{
			Name: "ecp_controller_proxy_certificate_expiry_timestamp_seconds", Help: "When the certificate of a Gateway's managed proxies expires.",
		}, []string{"fleet"}),
		reconciles: with.NewCounterVec(prometheus.CounterOpts{
			Name: "ecp_controller_reconciles_total", Help: "Items that a work queue has processed, including those that needed no write.",
		}, []string{"queue"}),
		errors: with.NewCounterVec(prometheus.CounterOpts{
			Name: "ecp_controller_errors_total", Help: "Items that a work queue failed to process, and will retry.",
		}, []string{"queue"}),
	}
}

// observeToken updates the token's expiry. Standbys do this too, since each replica has its own token.
func (c *Controller) observeToken(ctx context.Context) {
	switch caller, err := c.API.Whoami(ctx); {
	case err != nil: // the last value stays, and the leader's queues report the error
	case caller.Expires == nil:
		c.metrics.tokenExpiry.Set(0)
	default:
		c.metrics.tokenExpiry.Set(float64(caller.Expires.Unix()))
	}
}
