package explain

import (
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	rawbufferv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/transport_sockets/raw_buffer/v3"
	tlsv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/transport_sockets/tls/v3"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/revision"
)

// handshake evaluates a filter chain's transport socket, and reports whether it terminates TLS.
func (e *evaluation) handshake(socket *corev3.TransportSocket) (bool, error) {
	if socket == nil || socket.GetTypedConfig().MessageIs(&rawbufferv3.RawBuffer{}) {
		return false, nil
	}
	var config tlsv3.DownstreamTlsContext
	if err := unpack(socket.GetTypedConfig(), &config); err != nil {
		return false, err
	}
	if !e.req.isTLS() {
		e.conclude(wire.ExplainNoListener, "Envoy closes the connection: the listener expects TLS")
		return false, nil
	}
	if config.GetRequireClientCertificate().GetValue() {
		e.note("the listener requires a client certificate")
	}
	e.checkSecrets(config.GetCommonTlsContext(), "TLS handshakes with clients fail")
	return true, nil
}

// checkSecrets warns of the secrets in a TLS context that proxies request but do not receive or accept.
func (e *evaluation) checkSecrets(config *tlsv3.CommonTlsContext, consequence string) {
	var missing []string
	for _, name := range requestedSecrets(config) {
		if e.fleet.HasSecret(name) {
			e.checkDiscrepancy(fsm.TypeSecret, name)
		} else {
			missing = append(missing, name)
		}
	}
	if len(missing) > 0 {
		e.warn("secret %s is missing or not available to this fleet, so %s", list(missing), consequence)
	}
}

// requestedSecrets returns the secrets in a TLS context that proxies request from this control plane.
func requestedSecrets(config *tlsv3.CommonTlsContext) (names []string) {
	secrets := append([]*tlsv3.SdsSecretConfig{
		config.GetValidationContextSdsSecretConfig(),
		config.GetCombinedValidationContext().GetValidationContextSdsSecretConfig(),
	}, config.GetTlsCertificateSdsSecretConfigs()...)
	for _, secret := range secrets {
		if revision.FromUs(secret.GetSdsConfig()) {
			names = append(names, secret.GetName())
		}
	}
	return names
}
