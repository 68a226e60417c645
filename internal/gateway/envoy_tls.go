package gateway

import (
	"strings"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	tlsv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/transport_sockets/tls/v3"
	matcherv3 "github.com/envoyproxy/go-control-plane/envoy/type/matcher/v3"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/wrapperspb"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/envoy/systemca"
)

func (g *generator) downstreamTLS(l *listener, uses *usage) *corev3.TransportSocket {
	config := &tlsv3.DownstreamTlsContext{CommonTlsContext: commonTLS(uses, l.secrets...)}
	if l.Protocol == gatewayv1.HTTPSProtocolType {
		config.CommonTlsContext.AlpnProtocols = []string{"h2", "http/1.1"}
	}
	setClientTLS(config.CommonTlsContext, l.clients)
	if l.clientCA != nil {
		validation := &tlsv3.CertificateValidationContext{TrustedCa: g.inlineCA(l.clientCA)}
		if l.validator != nil && l.validator.verifyDepth > 0 {
			validation.MaxVerifyDepth = wrapperspb.UInt32(l.validator.verifyDepth)
		}
		if l.insecureFallback {
			validation.TrustChainVerification = tlsv3.CertificateValidationContext_ACCEPT_UNTRUSTED
		}
		// Envoy does not verify the certificate of a resumed session, so it would outlive its expiry.
		config.SessionTicketKeysType = &tlsv3.DownstreamTlsContext_DisableStatelessSessionResumption{DisableStatelessSessionResumption: true}
		config.DisableStatefulSessionResumption = true
		config.RequireClientCertificate = wrapperspb.Bool(l.requiresCertificate())
		config.CommonTlsContext.ValidationContextType = &tlsv3.CommonTlsContext_ValidationContext{ValidationContext: validation}
	}
	return g.tlsSocket(config)
}

func (g *generator) upstreamTLS(p *tlsPolicy, protocol string, gw *gateway, uses *usage) *corev3.TransportSocket {
	config := &tlsv3.UpstreamTlsContext{Sni: string(p.Hostname), AutoHostSni: p.Hostname == "", CommonTlsContext: commonTLS(uses)}
	if len(p.addresses) > 0 && strings.HasSuffix(p.addresses[0].Host, ".") { // servers reject a name with the root's dot
		config.Sni, config.AutoHostSni = strings.TrimSuffix(p.addresses[0].Host, "."), false
	}
	if gw.clientCertificate != "" {
		config.CommonTlsContext = commonTLS(uses, gw.clientCertificate)
	}
	offerBackendAlgorithms(config.CommonTlsContext.TlsParams)
	switch protocol {
	case protocolHTTP:
		config.CommonTlsContext.AlpnProtocols = []string{"http/1.1"}
	case protocolHTTP2:
		config.CommonTlsContext.AlpnProtocols = []string{"h2"}
	}
	if p.insecure {
		return g.tlsSocket(config)
	}
	validation := &tlsv3.CertificateValidationContext{TrustedCa: g.inlineCA(p.ca), MatchTypedSubjectAltNames: subjectAltNames(p)}
	if p.ca == nil {
		validation.TrustedCa = &corev3.DataSource{Specifier: &corev3.DataSource_Filename{Filename: systemca.File}}
	}
	config.CommonTlsContext.ValidationContextType = &tlsv3.CommonTlsContext_ValidationContext{ValidationContext: validation}
	return g.tlsSocket(config)
}

// offerBackendAlgorithms extends the defaults of Envoy 1.40 to what Go's TLS client offers: it adds the
// curves P-384 and P-521, and signatures with P-521 and Ed25519.
func offerBackendAlgorithms(p *tlsv3.TlsParameters) {
	p.EcdhCurves = []string{"X25519MLKEM768", "X25519", "P-256", "P-384", "P-521"}
	p.SignatureAlgorithms = []string{
		"ecdsa_secp256r1_sha256", "rsa_pss_rsae_sha256", "rsa_pkcs1_sha256",
		"ecdsa_secp384r1_sha384", "rsa_pss_rsae_sha384", "rsa_pkcs1_sha384",
		"ecdsa_secp521r1_sha512", "rsa_pss_rsae_sha512", "rsa_pkcs1_sha512",
		"ed25519", "rsa_pkcs1_sha1",
	}
}

// subjectAltNames returns the names of which a backend's certificate must have one. Without them,
// Envoy would accept any certificate from the CA.
func subjectAltNames(p *tlsPolicy) (out []*tlsv3.SubjectAltNameMatcher) {
	for _, a := range p.addresses {
		m := &tlsv3.SubjectAltNameMatcher{SanType: tlsv3.SubjectAltNameMatcher_DNS, Matcher: exactString(strings.TrimSuffix(a.Host, "."))}
		if a.IsIP() {
			m.SanType = tlsv3.SubjectAltNameMatcher_IP_ADDRESS
		}
		out = append(out, m)
	}
	names := p.SubjectAltNames
	if len(names) == 0 && out == nil {
		names = []gatewayv1.SubjectAltName{{Hostname: gatewayv1.Hostname(p.Hostname)}}
	}
	for _, name := range names {
		m := &tlsv3.SubjectAltNameMatcher{SanType: tlsv3.SubjectAltNameMatcher_DNS, Matcher: exactString(string(name.Hostname))}
		if name.Type == gatewayv1.URISubjectAltNameType {
			m = &tlsv3.SubjectAltNameMatcher{SanType: tlsv3.SubjectAltNameMatcher_URI, Matcher: exactString(string(name.URI))}
		} else if suffix, ok := strings.CutPrefix(string(name.Hostname), "*"); ok {
			m.Matcher.MatchPattern = &matcherv3.StringMatcher_Suffix{Suffix: suffix}
		}
		out = append(out, m)
	}
	return out
}

// commonTLS sets the maximum version too, because Envoy's default for clients is TLS 1.2.
func commonTLS(uses *usage, secrets ...string) *tlsv3.CommonTlsContext {
	c := &tlsv3.CommonTlsContext{TlsParams: &tlsv3.TlsParameters{
		TlsMinimumProtocolVersion: tlsv3.TlsParameters_TLSv1_2, TlsMaximumProtocolVersion: tlsv3.TlsParameters_TLSv1_3,
	}}
	for _, name := range secrets {
		uses.refer(fsmpb.Reference_SECRET, name)
		c.TlsCertificateSdsSecretConfigs = append(c.TlsCertificateSdsSecretConfigs, &tlsv3.SdsSecretConfig{Name: name, SdsConfig: ads()})
	}
	return c
}

func (g *generator) tlsSocket(config proto.Message) *corev3.TransportSocket {
	return &corev3.TransportSocket{
		Name: "envoy.transport_sockets.tls", ConfigType: &corev3.TransportSocket_TypedConfig{TypedConfig: g.pack(config)},
	}
}

// inlineCA joins CA bundles, unless they exceed the limit on generated bytes.
func (g *generator) inlineCA(ca caBundles) *corev3.DataSource {
	size := 0
	for _, bundle := range ca {
		size += len(bundle)
	}
	if !g.fits(size) {
		return nil
	}
	return inline(strings.Join(ca, ""))
}

func inline(text string) *corev3.DataSource {
	return &corev3.DataSource{Specifier: &corev3.DataSource_InlineString{InlineString: text}}
}
