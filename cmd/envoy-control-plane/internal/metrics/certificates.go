package metrics

import (
	"crypto/x509"

	"github.com/prometheus/client_golang/prometheus"
)

// certificateCollector says when the certificates of this node expire.
type certificateCollector struct {
	certificates      func() map[string]*x509.Certificate
	expires, lifetime *prometheus.Desc
}

func newCertificateCollector(certificates func() map[string]*x509.Certificate) *certificateCollector {
	return &certificateCollector{
		certificates: certificates,
		expires: prometheus.NewDesc("ecp_certificate_expiry_timestamp_seconds",
			"Expiry time of each of this node's TLS certificates (peer, xds, http or proxy-ca), in seconds since the Unix epoch. "+
				"For a self-issued certificate, the expiry time of the node CA.", []string{"use"}, nil),
		lifetime: prometheus.NewDesc("ecp_certificate_lifetime_seconds",
			"Total validity period of each certificate in ecp_certificate_expiry_timestamp_seconds.", []string{"use"}, nil),
	}
}

// Describe implements prometheus.Collector.
func (c *certificateCollector) Describe(ch chan<- *prometheus.Desc) {
	ch <- c.expires
	ch <- c.lifetime
}

// Collect implements prometheus.Collector.
func (c *certificateCollector) Collect(ch chan<- prometheus.Metric) {
	for use, cert := range c.certificates() {
		ch <- prometheus.MustNewConstMetric(c.expires, prometheus.GaugeValue, float64(cert.NotAfter.Unix()), use)
		ch <- prometheus.MustNewConstMetric(c.lifetime, prometheus.GaugeValue, cert.NotAfter.Sub(cert.NotBefore).Seconds(), use)
	}
}
