//go:build full

package gateway

import (
	"net/http"
	"slices"
	"strings"
	"testing"
)

// forging returns a request with some headers that must not reach the backend a, and with unrelated
// ones that must.
func forging(url string, names ...string) call {
	unrelated := headers{"App.Version: 1", "Remote.User.Agent: 1", "X.Forwardedness: 1", "X-Auth.Token: 1"}
	c := call{url: url, header: slices.Clone(unrelated), want: "a", sawHeader: slices.Concat(unrelated, names)}
	for _, name := range names {
		c.header = append(c.header, name+": forged")
	}
	return c
}

func (policies) ForgedHeaders() []scenario {
	const passThrough = "\nmetadata: {labels: {ecp.internal/pass-through: \"true\"}}\n"
	long := strings.Repeat("Long-", 40) + "Name"
	forwarded := []string{"X.Forwarded.For", "X-Forwarded.Host", "X-Forwarded-Client.Cert", "X.Envoy-Internal", "X-Real.IP", "X.Real-IP"}
	identities := []string{"Remote.User", "Remote_User", "X.Auth_Request-Email", strings.Replace(long, "-", ".", 1), "X-Dotted", "Subject"}
	for _, separator := range "!#$%&'*+^`|~" {
		identities = append(identities, "Remote"+string(separator)+"User")
	}
	certified := forging("https://x.test/", forwarded...)
	certified.cert = "client"
	return []scenario{{
		name: "logins",
		documents: httpGateway + passThrough + `
--- HTTPRoute app
rules: [{to: a}, {name: open, matches: [{path: {value: /open}}], to: a}]
--- SecurityPolicy login
extAuth:
  http:
    path: /check
    backendRefs: [{name: b, port: 80}]
    headersToBackend: [Remote-User, X-Auth-Request-Email, X.Dotted, Subject, ` + long + `]
--- SecurityPolicy open
` + skipLogin + "target: app#open",
		await: []call{forging("http://x.test/", identities...)},
		calls: []call{forging("http://x.test/open", identities...), forging("http://x.test/open", forwarded...)},
	}, {
		name:      "address rules, and a login that sets no headers",
		documents: httpGateway + "--- HTTPRoute all\nrules: [{to: a}]" + addressRuleHosts(),
		await:     []call{forging("http://allow.test/", forwarded...)},
		calls: []call{
			forging("http://login.test/", forwarded...), forging("http://limit.test/", forwarded...),
			{url: "http://open.test/", header: headers{"X.Real.IP: kept"}, want: "a", sawHeader: headers{"X.Real.IP: kept"}},
		},
	}, {
		name: "the headers of ingress-nginx",
		documents: httpGateway + `
--- HTTPRoute app
rules: [{to: a}]
--- ClientTrafficPolicy nginx
metadata: {annotations: {ecp.internal/settings: '{"nginxHeaders": true}'}}
headers: {withUnderscoresAction: Allow}`,
		calls: []call{
			forging("http://x.test/", forwarded...),
			forging("http://x.test/", "Ssl.Client.Verify", "Ssl_Client_Verify", "Ssl-Client-Subject.Dn", "X.Scheme", "X-Sent.From",
				"X.Original-Forwarded-For", "X-Original-Forwarded_For", "X-Auth-Request.Redirect"),
			{url: "http://x.test/", header: headers{"X-Forwarded-Host: kept"}, want: "a", sawHeader: headers{"X-Forwarded-Host: kept"}},
		},
	}, {
		name: "client certificates",
		documents: caBundles + `
--- Gateway edge
tls: {frontend: {default: {validation: {caCertificateRefs: [{group: "", kind: ConfigMap, name: ca}]}}}}
listeners: [{name: https, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: site}]}}]
--- HTTPRoute app
rules: [{to: a}]`,
		await: []call{certified},
	}, {
		name:  "the check of an authentication URL",
		setup: func(t *testing.T, f *fleet) { f.serve(t, "checker", http.HandlerFunc(urlAuthorizer)) },
		documents: httpGateway + routeWith("SecurityPolicy", "app", `
metadata: {annotations: {ecp.internal/settings: '{"extAuth": {"url": "http://checker/"}}'}}
extAuth: {http: {backendRefs: [{`+toBackend+`ecp.internal/settings}, {name: checker, port: 80}]}}`),
		await: []call{{
			url: "http://app.test/", header: headers{"X.Original.Url: forged", "X.Forwarded.Uri: forged", "App.Version: 1"},
			want: "401", gotHeader: headers{"Saw-X.Original.Url", "Saw-X.Forwarded.Uri", "Saw-App.Version: 1"},
		}},
	}}
}
