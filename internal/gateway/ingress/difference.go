package ingress

import "strings"

// This file names the differences from ingress-nginx that lose no feature. TestIngressParity checks
// that each difference from the recording of ingress-nginx is named here, in a finding or in the manual.

// Differences returns the differences from ingress-nginx that apply to all Ingresses.
func Differences() []string {
	return []string{
		"Backends get the client's address in X-Real-IP and X-Forwarded-For, but do not get X-Original-Forwarded-For.",
		"Requests gain X-Envoy-* headers, and Content-Length: 0 if they lack a body that their method may have. They lose the " +
			"headers that Connection names, and those that a backend might trust, such as Ssl-Client-Verify. TRACE is forwarded.",
		"Responses gain X-Request-Id and X-Envoy-Upstream-Service-Time, and all responses over HTTPS have the HSTS header. " +
			"X-Accel-* headers have no effect and reach the client, so an application must send its files without X-Accel-Redirect.",
		"Request bodies have no limit unless proxy-body-size is set, and neither requests nor responses are buffered. " +
			"A chunked upload therefore reaches the backend without Content-Length, which some WSGI and PHP servers need.",
		"The redirects to HTTPS and from www keep a trailing slash. The former lacks the headers of snippets.",
		"Repeated slashes are not merged, and %2F is not a separator. On a host whose paths differ in access control or rate limits, " +
			"a spelling that a backend could read as a protected path, such as //admin or /admin;x, gets 400. " +
			"So does a path with the segment .. next to %2F or %5C, unless the host has only the path /. " +
			"A path also gets 400 if a rewrite could create such a segment.",
		"Envoy resolves backslashes and dot segments (recent versions also resolve the segment \"..;\"), and then matches and forwards the resolved path. " +
			"It also decodes escaped letters, digits and -._~, escapes a few other characters, and removes a dot at the end of the host. " +
			"Rewrites keep percent-encoding, and redirects keep the query.",
		"A host with client certificates or passthrough needs its own name in SNI. Other hosts are also served without SNI, " +
			"or with a name that has no certificate. A request gets 421 if its connection uses another host's certificate.",
		"Connections can be upgraded only to WebSocket, SPDY/3.1, tailscale-control-protocol, DERP and tcp. Other protocols get 403, " +
			"except that an offer of h2c is ignored. Envoy before 1.39.3 allows only WebSocket on a host whose paths differ in access " +
			"control, or that has no path /, and with auth-url or client certificates. Later versions hold back the body of a " +
			"request for an upgrade until the backend has responded, so one that needs its body, as with docker exec, times out.",
		"The headers of a request may have 60 KiB in total, even if nginx's buffers are smaller.",
		"A rate limit responds with 429 instead of 503, and adds X-RateLimit-* headers.",
		"A failed connection to a backend is retried twice, as is a GET or HEAD if the backend closes the connection. " +
			"A failed request gets 503 instead of 502. A request may be idle for 5 minutes instead of 1.",
		"Error responses have Envoy's bodies, and the command-line flags of ingress-nginx, such as --default-backend-service, are not read.",
	}
}

// remarkOnAnnotations names the differences of the annotations that are converted. Findings about
// defaults are reported once, with the settings.
func (s *source) remarkOnAnnotations() {
	remark := func(name, detail string) {
		if v := s.values[name]; v != nil && !v.inherited {
			s.remark(v.field, "%s", detail)
		}
	}
	if s.cors != nil {
		remark("enable-cors", "The proxy responds to every preflight request, with 200 instead of 204, and forwards other OPTIONS "+
			"requests. Only requests with an allowed Origin, in lower case, get CORS headers.")
	}
	if s.clientCertificates != nil {
		remark("auth-tls-secret", "A refused client gets a failed handshake instead of a 400 response. "+
			"Backends also get X-Forwarded-Client-Cert.")
	}
	if s.authURL != nil {
		remark("auth-url", "The server's cookies reach the client with error responses too. The check has the server's port in Host, "+
			"and precedes basic authentication.")
	}
	if s.denials != nil {
		remark(serverSnippet, "A location that only refuses requests precedes all paths, and most other locations. "+
			"It therefore also hides the longer paths and regular expressions that nginx would prefer.")
	}
	if len(s.response.Add) > 0 {
		remark("configuration-snippet", "The directive add_header applies to error responses too, as if it had the parameter always.")
	}
}

// remarkOnPaths names the paths of a host that ingress-nginx serves differently.
func (h *host) remarkOnPaths() {
	canaries := map[backendKey]*source{}
	for _, l := range h.paths {
		if l.canary != nil && l.backend != nil {
			canaries[l.backendKey()] = l.canary.source
		}
	}
	for _, l := range h.paths {
		s := l.source
		if l.backend != nil && l.canary == nil && canaries[l.backendKey()] != nil {
			s.remark(l.field, "The canary %s gets no requests for this path. ingress-nginx applies a canary to every path "+
				"with the same Service.", canaries[l.backendKey()].id())
		}
		hasSubpaths := l.pathType != exact && !strings.HasSuffix(l.declared, "/") && !s.useRegex
		if s.rewriteTarget == l.declared && hasSubpaths {
			s.remark(l.field, "The path equals rewrite-target, so nothing is rewritten. ingress-nginx replaces the paths below it "+
				"with the target.")
		}
	}
}

// backendKey identifies a backend among those of all namespaces.
type backendKey struct {
	namespace, name string
	port            int32
}

func (l *location) backendKey() backendKey {
	return backendKey{l.source.Ingress.Namespace, l.backend.name, l.backend.port}
}
