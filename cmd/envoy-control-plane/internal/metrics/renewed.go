package metrics

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/org/envoy-control-plane/api"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
)

// maxRenewedSeries is the number of certificates with their own metric series, in order of tenant
// and name. The remaining certificates are counted in the series with tenant "" and certificate "".
const maxRenewedSeries = 1000

// renewedCollector tells how the certificates are that renew themselves. They are in the replicated state, so every node
// reports the same.
type renewedCollector struct {
	state            func() *fsm.State
	present, expires *prometheus.Desc
}

func newRenewedCollector(state func() *fsm.State) *renewedCollector {
	return &renewedCollector{
		state: state,
		present: prometheus.NewDesc("ecp_certificate_state",
			"1 for the current state of an ACME certificate (ordering, valid or failing), 0 for the other states.",
			[]string{"tenant", "certificate", "state"}, nil),
		expires: prometheus.NewDesc("ecp_certificate_expires_seconds",
			"Time until an ACME certificate expires; negative after expiry, absent until the certificate is first issued.",
			[]string{"tenant", "certificate"}, nil),
	}
}

// Describe implements prometheus.Collector.
func (r *renewedCollector) Describe(ch chan<- *prometheus.Desc) {
	ch <- r.present
	ch <- r.expires
}

// Collect implements prometheus.Collector.
func (r *renewedCollector) Collect(ch chan<- prometheus.Metric) {
	gauge := func(d *prometheus.Desc, v float64, labels ...string) {
		ch <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, v, labels...)
	}
	states := []string{wire.CertificateOrdering, wire.CertificateValid, wire.CertificateFailing}
	st, now := r.state(), time.Now()
	seen, others := 0, map[string]int{}
	for t := range st.Tenants("") {
		for x := range st.Certificates(t.GetName(), "") {
			status := api.CertificateStatus(st, x, now)
			if seen++; seen > maxRenewedSeries {
				others[status.State]++
				continue
			}
			for _, state := range states {
				value := 0.0
				if state == status.State {
					value = 1
				}
				gauge(r.present, value, x.GetTenant(), x.GetName(), state)
			}
			if status.Expires != nil {
				gauge(r.expires, status.Expires.Sub(now).Seconds(), x.GetTenant(), x.GetName())
			}
		}
	}
	for _, state := range states {
		gauge(r.present, float64(others[state]), "", "", state)
	}
}
