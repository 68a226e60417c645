package metrics

import (
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/agent/upgrade"
)

// upgradeCollector reports the Envoy upgrades in the replicated state.
type upgradeCollector struct {
	state    func() *fsm.State
	upgrades *prometheus.Desc
}

func newUpgradeCollector(state func() *fsm.State) *upgradeCollector {
	return &upgradeCollector{state: state, upgrades: prometheus.NewDesc("ecp_fleet_upgrade",
		"1 for the state of a fleet's last Envoy upgrade: running, stalled (its wave is 30 minutes overdue), succeeded, failed or cancelled.",
		[]string{"tenant", "fleet", "state"}, nil)}
}

// Describe implements prometheus.Collector.
func (c *upgradeCollector) Describe(ch chan<- *prometheus.Desc) { ch <- c.upgrades }

// Collect implements prometheus.Collector.
func (c *upgradeCollector) Collect(ch chan<- prometheus.Metric) {
	counts, now := map[[3]string]int{{"", "", "failed"}: 0}, time.Now() // so that the alert has a series
	for u := range c.state().Upgrades() {
		labels := [3]string{u.Tenant, u.Fleet, strings.ToLower(u.State.String())}
		if upgrade.Stalled(u, now) {
			labels[2] = "stalled"
		}
		if len(counts) > maxFleetSeries {
			labels[0], labels[1] = "", ""
		}
		counts[labels]++
	}
	for labels, n := range counts {
		ch <- prometheus.MustNewConstMetric(c.upgrades, prometheus.GaugeValue, float64(n), labels[:]...)
	}
}
