package gateway

import (
	"cmp"

	tlsv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/transport_sockets/tls/v3"

	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

// tlsVersions returns the range of versions. Auto keeps our default.
func tlsVersions(t *policyapi.ClientTLS) (lowest, highest tlsv3.TlsParameters_TlsProtocol) {
	versions := map[string]tlsv3.TlsParameters_TlsProtocol{
		"1.0": tlsv3.TlsParameters_TLSv1_0, "1.1": tlsv3.TlsParameters_TLSv1_1,
		"1.2": tlsv3.TlsParameters_TLSv1_2, "1.3": tlsv3.TlsParameters_TLSv1_3,
	}
	return cmp.Or(versions[t.MinVersion], tlsv3.TlsParameters_TLSv1_2), cmp.Or(versions[t.MaxVersion], tlsv3.TlsParameters_TLSv1_3)
}

func (b *builder) checkClientTLS(p *policy, spec *clientSpec) {
	if spec.TLS == nil {
		return
	}
	if lowest, highest := tlsVersions(spec.TLS); lowest > highest {
		b.rejectClient(p, "tls.maxVersion", "must not be lower than minVersion, which is 1.2 by default")
	}
}

// setClientTLS applies a policy, which may be nil.
func setClientTLS(c *tlsv3.CommonTlsContext, spec *clientSpec) {
	if spec == nil || spec.TLS == nil {
		return
	}
	if spec.TLS.ALPNProtocols != nil {
		c.AlpnProtocols = spec.TLS.ALPNProtocols
	}
	params := c.TlsParams
	params.TlsMinimumProtocolVersion, params.TlsMaximumProtocolVersion = tlsVersions(spec.TLS)
	if params.TlsMinimumProtocolVersion < tlsv3.TlsParameters_TLSv1_2 { // all of Envoy's default ciphers need TLS 1.2
		params.CipherSuites = []string{
			"ECDHE-ECDSA-AES128-GCM-SHA256", "ECDHE-RSA-AES128-GCM-SHA256", "ECDHE-ECDSA-CHACHA20-POLY1305", "ECDHE-RSA-CHACHA20-POLY1305",
			"ECDHE-ECDSA-AES256-GCM-SHA384", "ECDHE-RSA-AES256-GCM-SHA384", "ECDHE-ECDSA-AES128-SHA", "ECDHE-RSA-AES128-SHA",
		}
	}
}
