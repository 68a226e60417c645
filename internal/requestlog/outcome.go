package requestlog

import (
	"net/http"
	"strconv"
	"strings"
	"time"

	"google.golang.org/genproto/googleapis/rpc/code"

	"github.com/org/envoy-control-plane/api/wire"
)

// slowAfter is the time until the response headers from which a request is slow.
const slowAfter = time.Second

// drained begins the details of a request that was still running when Envoy finished draining its listener.
const drained = "downstream_local_disconnect(filter_chain_is_being_removed"

// tokenFailure begins the details of an OIDC callback for which Envoy got no token.
const tokenFailure = "Failed to get access token"

// ReasonNoKeys is the reason of a request whose JWT could not be verified for lack of keys.
const ReasonNoKeys = "the proxy could not fetch the keys that verify JWTs"

const (
	reasonInvalidJWT = "the request's JWT is not valid"
	reasonOIDC       = "the sign-in failed or has expired"
)

// outcome says how a request ended. Its texts never quote the request.
type outcome struct {
	cause, reason string
	effect
}

// effect says how an entry changes its site's figures. Nodes exchange these bits.
type effect uint32

const (
	// isError marks a 5xx, a cut-off response, a gRPC server error or the outage of an authentication server.
	isError effect = 1 << iota
	// isClientError marks a 4xx, or its equivalent in a gRPC response from Envoy itself.
	isClientError
	isSlow
	// addsRequest marks a response that the route statistics do not count.
	addsRequest
	// addsFailure marks an error or client error that the route statistics do not count as one.
	addsFailure
	// isIntended marks a refusal by a policy, or a fixed response that the route's author asked for.
	isIntended
	// isInterrupted marks an upload that exceeded a limit on its way to a backend. The route statistics
	// have its start but no response, as if the backend hung.
	isInterrupted
)

func (e effect) has(bits effect) bool { return e&bits == bits }

// outcomeOf explains a request. It reports false for one that neither failed nor was slow: Envoy also
// logs WebSockets and other long responses.
func outcomeOf(x *record) (outcome, bool) {
	details := string(x.details)
	if details == "" {
		details = replacedDetails(x)
	}
	// The route statistics count the backend's responses, and those that the router sends instead.
	counted := x.upstreamResponded || hasPrefix(details, "via_upstream", "upstream_", "response_timeout", "no_healthy_upstream")
	cutOff := x.status >= 200 && x.status < 400 && x.grpcStatus == 0 &&
		hasPrefix(details, "upstream_", "response_timeout", "stream_idle_timeout", "max_duration_timeout", drained)
	var o outcome
	switch {
	case x.intermediate:
		return o, false
	case x.status >= 500 || cutOff || isGRPCServerError(x.grpcStatus),
		hasPrefix(details, "ext_authz_error", "jwt_authn_access_denied{Jwks_remote", tokenFailure): // outages, although Envoy sends a 4xx
		o.effect = isError
	case x.status >= 400 || x.grpcStatus != 0 && !counted:
		o.effect = isClientError
	}
	switch {
	case o.effect == 0:
	case !counted:
		o.effect |= addsRequest | addsFailure
	case x.status < 500 && o.has(isError) && (x.upstreamResponded || details == "via_upstream"):
		// The router's own response to a gRPC request also has status 200, but is counted as a 5xx.
		o.effect |= addsFailure
	}
	failed := o.effect != 0 || x.status == 0 || x.grpcStatus != 0
	if x.untilHeaders >= slowAfter || x.status == 0 && x.duration >= slowAfter {
		o.effect |= isSlow
	}
	if failed {
		o.cause, o.reason = causeOf(x, details, cutOff)
	} else {
		o.cause, o.reason = wire.CauseSlow, "the response took more than a second to begin"
	}
	if o.cause == wire.CauseBodyLimit && !counted && len(x.backend) > 0 {
		o.effect |= isInterrupted
	}
	return o, failed || o.has(isSlow)
}

// flagDetails has typical details for the field numbers of ResponseFlags.
var flagDetails = [...]string{
	2: "no_healthy_upstream", 3: "response_timeout", 5: "upstream_reset_before",
	6: "upstream_reset_before{connection_failure}", 7: "upstream_reset_before", 8: "upstream_reset_before{overflow}",
	11: "fault_filter_abort", 12: "local_rate_limited", 13: "ext_authz_denied", 17: "stream_idle_timeout",
	24: "upstream_reset_before{protocol_error}", 25: "cluster_not_found", 26: "overload",
}

// replacedDetails infers the details that Envoy has cleared when it sent an error page, or returns "".
func replacedDetails(x *record) string {
	var r reader // corrupt flags explain nothing
	for num := range r.fields(x.flags) {
		if num > 0 && int(num) < len(flagDetails) && flagDetails[num] != "" {
			return flagDetails[num]
		}
	}
	switch {
	case x.upstreamResponded:
		return "via_upstream"
	case x.status == http.StatusRequestEntityTooLarge:
		return "request_payload_too_large"
	}
	return ""
}

func causeOf(x *record, details string, cutOff bool) (cause, reason string) {
	switch {
	case x.status == http.StatusNotFound && hasPrefix(details, "ext_authz_denied"):
		return wire.CauseExtAuth, "the external authorization service responded with 404; check the path in its URL"
	case details == "via_upstream" && x.grpcStatus != 0:
		return wire.CauseGRPCError, "the backend responded with gRPC status " + grpcStatusName(uint32(x.grpcStatus))
	case details == "via_upstream":
		return wire.CauseBackendStatus, "the backend responded with " + statusText(x.status)
	case hasPrefix(details, "upstream_reset_before"):
		return resetCause(details + string(x.failure))
	case details == "fault_filter_abort" && x.status == http.StatusRequestEntityTooLarge: // the limit behind a login
		return localCause("request_payload_too_large")
	case hasPrefix(details, drained):
		return wire.CauseOther, "the proxy closed the connection, because its listener was changed or removed"
	case cutOff && hasPrefix(details, "upstream_reset"):
		return wire.CauseBackendReset, "the backend broke off its response"
	case cutOff:
		return wire.CauseTimeout, "a timeout cut off the response"
	case x.status == 0 && hasPrefix(details, "downstream_remote_disconnect", "http2.remote_reset", "http3.remote_reset"):
		if x.duration >= slowAfter {
			return wire.CauseClientLeft, "the client gave up after waiting more than a second for a response"
		}
		return wire.CauseClientLeft, "the client disconnected before the response"
	}
	return localCause(details)
}

// resetCause explains why the router got no response from a backend.
func resetCause(evidence string) (cause, reason string) {
	has := func(s string) bool { return strings.Contains(evidence, s) }
	switch {
	case has("CERTIFICATE_VERIFY_FAILED"):
		return wire.CauseBackendCertificate, certificateProblem(strings.ReplaceAll(evidence, "_", " "))
	case has("connection_timeout"):
		return wire.CauseConnectFailed, "connecting to the backend timed out"
	case has("TLS_error") && has("connection_failure"):
		return wire.CauseConnectFailed, "the TLS handshake with the backend failed"
	case has("Connection_refused"):
		return wire.CauseConnectFailed, "the backend refused the connection"
	case has("connection_failure"):
		return wire.CauseConnectFailed, "the proxy could not connect to the backend"
	case has("overflow"):
		return wire.CauseBackendReset, "a circuit breaker rejected the request, because too many are waiting for the backend"
	case has("protocol_error"): // Envoy does not say what was wrong
		return wire.CauseBackendReset, "the backend's response was invalid; it may repeat Content-Length, have a malformed header, or not be HTTP"
	}
	return wire.CauseBackendReset, "the backend closed the connection without a response"
}

func certificateProblem(evidence string) string {
	has := func(s string) bool { return strings.Contains(evidence, s) }
	switch {
	case has("has expired"):
		return "the backend's certificate has expired"
	case has("not yet valid"):
		return "the backend's certificate is not valid yet"
	case has("self signed") || has("self-signed") || has("local issuer"):
		return "the backend's certificate is self-signed or from an untrusted CA"
	case has(" SAN"):
		return "the backend's certificate is for another name"
	}
	return "the backend's certificate has expired, is from an untrusted CA, or is for another name" // Envoy 1.36 does not say
}

// localCause explains the responses of Envoy itself.
func localCause(details string) (cause, reason string) {
	is := func(prefixes ...string) bool { return hasPrefix(details, prefixes...) }
	switch {
	case is("no_healthy_upstream"):
		return wire.CauseNoHealthyBackend, "the route has no healthy backend"
	case is("response_timeout", "upstream_response_timeout", "upstream_per_try", "upstream_max_stream_duration"):
		return wire.CauseTimeout, "the backend did not respond within the route's timeout"
	case is("stream_idle_timeout", "max_duration_timeout", "request_overall_timeout", "request_header_timeout"):
		return wire.CauseTimeout, "the request timed out in the proxy"
	case is("upstream_reset"):
		return wire.CauseBackendReset, "the backend broke off its response"
	case is("jwt_authn_access_denied{Jwt_is_missing"):
		return wire.CauseJWT, "the request has no JWT"
	case is("jwt_authn_access_denied{Jwt_is_expired"):
		return wire.CauseJWT, "the request's JWT has expired"
	case is("jwt_authn_access_denied{Jwks_remote"):
		return wire.CauseJWT, ReasonNoKeys
	case is("jwt_authn_access_denied"):
		return wire.CauseJWT, reasonInvalidJWT
	case is("no_credential_for_basic_auth"):
		return wire.CauseBasicAuth, "the request has no user name and password"
	case strings.HasSuffix(details, "_for_basic_auth"):
		return wire.CauseBasicAuth, "the user name or password is wrong"
	case is("rbac_access_denied"):
		return wire.CauseDenied, "an access rule, such as an allow list, denied the request"
	case is("missing_api_key"):
		return wire.CauseAPIKey, "the request has no API key"
	case strings.HasSuffix(details, "_api_key"):
		return wire.CauseAPIKey, "the request's API key is not valid"
	case is(tokenFailure):
		return wire.CauseOIDC, "the provider's token endpoint is unreachable, or refused the client secret or the code"
	case is("Unauthorized, and redirecting", "Failed to refresh the access token, and redirecting"):
		return wire.CauseOIDC, "a page's background request has no session; reloading the page starts a sign-in"
	case is("OAuth token exceeds"):
		return wire.CauseOIDC, "the account's tokens are too large for cookies; have the provider send fewer claims"
	case is("oauth."):
		return wire.CauseOIDC, reasonOIDC
	case is("request_payload_too_large"):
		return wire.CauseBodyLimit, "the request's body exceeds the limit"
	case is("ext_authz_denied"):
		return wire.CauseExtAuth, "the external authorization service denied the request"
	case is("ext_authz_error"):
		return wire.CauseExtAuth, "the external authorization service failed or is unreachable"
	case is("local_rate_limited", "request_rate_limited"):
		return wire.CauseRateLimited, "the request exceeded a rate limit"
	case is("route_not_found"):
		return wire.CauseNoRoute, "no route matches the host and path"
	case is("upgrade_failed"):
		return wire.CauseBadRequest, "the route does not allow the requested protocol upgrade"
	case strings.HasSuffix(details, ".unexpected_underscore"):
		return wire.CauseBadRequest, "a header name has an underscore, which the listener does not allow"
	case is("http1.headers_too_large", "http1.too_many_headers", "http2.too_many_headers"):
		return wire.CauseBadRequest, "the request has too many headers, or they are too large"
	case is("http1.", "http2.", "http3.", "missing_host_header", "missing_path_rejected", "path_normalization_failed"):
		return wire.CauseBadRequest, "the request is not valid HTTP"
	case is("cluster_not_found"):
		return wire.CauseOther, "the route's backend does not exist"
	case is("overload"):
		return wire.CauseOther, "the proxy is overloaded, and its overload manager refused the request"
	case is("direct_response"):
		return wire.CauseOther, "the route has a fixed response, for example because its backend is not valid"
	}
	return wire.CauseOther, "the proxy ended the request itself"
}

func hasPrefix(s string, prefixes ...string) bool {
	for _, prefix := range prefixes {
		if strings.HasPrefix(s, prefix) {
			return true
		}
	}
	return false
}

func statusText(status uint64) string {
	return strings.TrimSpace(strconv.FormatUint(status, 10) + " " + http.StatusText(int(status)))
}

// isGRPCServerError reports whether live traffic counts a gRPC status as an error.
func isGRPCServerError(status uint64) bool {
	switch code.Code(status) {
	case code.Code_UNKNOWN, code.Code_DEADLINE_EXCEEDED, code.Code_UNIMPLEMENTED, code.Code_INTERNAL,
		code.Code_UNAVAILABLE, code.Code_DATA_LOSS:
		return true
	default:
		return false
	}
}

// grpcStatusName returns "" for OK.
func grpcStatusName(status uint32) string {
	if status == 0 {
		return ""
	}
	if name, ok := code.Code_name[int32(status)]; ok {
		return name
	}
	return strconv.Itoa(int(status))
}
