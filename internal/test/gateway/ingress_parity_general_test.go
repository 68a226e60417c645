//go:build full

package gateway

// generalDifferences may occur in any scenario.
func generalDifferences() []difference {
	const errorPage = "response body: (nginx's page)"
	return []difference{{
		nginx:   []string{errorPage},
		envoy:   []string{"response body*", "response Content-Length*", "response Content-Type*"},
		general: "Error responses have Envoy's bodies",
	}, {
		envoy:   []string{"backend X-Original-Forwarded-For"},
		general: "do not get X-Original-Forwarded-For",
	}, {
		envoy:  []string{"response X-Request-Id: *"},
		manual: "operate/failed-requests.md: Every response has its request ID",
	}, {
		envoy: []string{
			"response X-Envoy-Upstream-Service-Time: *", "backend X-Envoy-External-Address: *",
			"backend X-Envoy-Original-Path: *", "backend X-Envoy-Original-Host: *",
		},
		general: "Requests gain X-Envoy-* headers",
	}, {
		nginx:   []string{errorPage, "response Strict-Transport-Security"},
		envoy:   []string{"response Strict-Transport-Security: max-age=31536000; includeSubDomains"},
		general: "all responses over HTTPS have the HSTS header",
	}, {
		on:    "/healthz",
		nginx: []string{"response status: 200", "backend name"},
		envoy: []string{
			"response Content-Type", "response Content-Length", "response Strict-Transport-Security: *",
		},
		manual: "reference/ingress.md: The response has no `Content-Type`",
	}, {
		nginx:   []string{"backend Content-Length"},
		envoy:   []string{"backend Content-Length: 0"},
		general: "Content-Length: 0",
	}, {
		nginx:  []string{"backend Connection: upgrade", "backend Upgrade: *"},
		envoy:  []string{"backend Connection: Upgrade", "backend Connection: keep-alive, Upgrade"},
		manual: "reference/ingress.md: An upgrade keeps the client's value",
	}, {
		envoy: []string{
			"auth X-Forwarded-Method: *", "auth X-Forwarded-Proto: *", "auth X-Forwarded-Host: HOST", "auth X-Forwarded-Uri: *",
		},
		manual: "reference/security-policy.md: sets `X-Forwarded-Method`",
	}, {
		envoy:  []string{"auth Host: 127.0.0.1:(port)", "auth X-Scheme: *", "auth X-Sent-From"},
		manual: "reference/ingress.md: and `X-Sent-From`",
	}, {
		on: "GET ",
		envoy: []string{
			"response Access-Control-Allow-Headers", "response Access-Control-Allow-Methods",
			"response Access-Control-Max-Age", "response Vary: Origin",
		},
		manual: "reference/ingress.md: Responses have `Vary: Origin`",
	}}
}
