package gateway

import (
	"slices"
	"strconv"
	"strings"

	mutationv3 "github.com/envoyproxy/go-control-plane/envoy/config/common/mutation_rules/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"

	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

// nginxHeaders returns the changes to requests for [policyapi.ClientSettings.NginxHeaders]. A filter makes
// them, because early mutations precede the detection of the client's address.
func (l *listener) nginxHeaders() (out []*mutationv3.HeaderMutation) {
	if !l.clientSettings.NginxHeaders {
		return nil
	}
	change := func(name, format string, action corev3.HeaderValueOption_HeaderAppendAction) {
		out = append(out, &mutationv3.HeaderMutation{Action: &mutationv3.HeaderMutation_Append{Append: &corev3.HeaderValueOption{
			Header: &corev3.HeaderValue{Key: name, Value: format}, AppendAction: action,
		}}})
	}
	// The policy's own value for a header wins.
	var own []policyapi.Header
	if h := l.clients.Headers; h != nil && h.EarlyRequestHeaders != nil {
		own = h.EarlyRequestHeaders.Set
	}
	forward := func(name, format string, action corev3.HeaderValueOption_HeaderAppendAction) {
		if !slices.ContainsFunc(own, func(h policyapi.Header) bool { return strings.EqualFold(h.Name, name) }) {
			change(name, format, action)
		}
	}
	for _, name := range []string{"x-real-ip", "x-forwarded-for"} {
		forward(name, clientAddressFormat, corev3.HeaderValueOption_OVERWRITE_IF_EXISTS_OR_ADD)
	}
	for _, name := range []string{"x-forwarded-scheme", "x-scheme"} {
		forward(name, "%REQ(x-forwarded-proto)%", corev3.HeaderValueOption_OVERWRITE_IF_EXISTS_OR_ADD)
	}
	forward("x-forwarded-host", "%REQ(:authority)%", corev3.HeaderValueOption_ADD_IF_ABSENT)
	forward("x-forwarded-port", strconv.Itoa(int(l.Port)), corev3.HeaderValueOption_ADD_IF_ABSENT)
	if l.clientCA == nil || l.insecureFallback {
		return out
	}
	// Without a certificate, these values are empty, and Envoy then adds no header.
	describe := func(name, format string) {
		out = append(out, &mutationv3.HeaderMutation{Action: &mutationv3.HeaderMutation_Remove{Remove: name}})
		change(name, format, corev3.HeaderValueOption_ADD_IF_ABSENT)
	}
	describe("ssl-client-subject-dn", "%DOWNSTREAM_PEER_SUBJECT%")
	describe("ssl-client-issuer-dn", "%DOWNSTREAM_PEER_ISSUER%")
	if l.validator != nil && l.validator.extended.client.ForwardCertificate {
		describe("ssl-client-cert", "%DOWNSTREAM_PEER_CERT%")
	}
	describe("ssl-client-verify", "%DOWNSTREAM_PEER_FINGERPRINT_256%")
	change("ssl-client-verify", "SUCCESS", corev3.HeaderValueOption_OVERWRITE_IF_EXISTS)
	change("ssl-client-verify", "NONE", corev3.HeaderValueOption_ADD_IF_ABSENT)
	return out
}
