//go:build full

package gateway

import "testing"

// The documents that replace Ingresses must admit the same clients, with the policies of the HTTPS listener.
func TestConversionKeepsListenerPolicies(t *testing.T) {
	proxy := startEdgeProxy(t, "ingress-conversion", "")
	const inside = "127.0.0.9"
	const allowList = "authorization: {defaultAction: Deny, rules: [{action: Allow, principal: {clientCIDRs: [" + inside + "/32]}}]}"
	for name, c := range map[string]struct {
		documents string
		calls     []call
	}{
		"allow list": {"--- SecurityPolicy office\ntarget: Gateway/edge#https\n" + allowList, []call{
			{url: "https://x.test/", from: inside, want: "a", serverCert: "second"},
			{url: "https://x.test/", want: "403"},
			{url: "https://y.test/", host: "x.test", want: "403"},
			{url: "https://through.test/", from: inside, want: "tls-a"},
			{url: "https://through.test/", want: "refused"},
			{url: "http://y.test/", want: "a"},
		}},
		"client certificates": {caBundles + `--- ClientTrafficPolicy partners
target: Gateway/edge#https
tls: {clientValidation: {caCertificateRefs: [{kind: ConfigMap, name: ca}]}}`, []call{
			{
				url: "https://x.test/", cert: "client", want: "a", header: headers{"X-Real-IP: 192.0.2.1", "Ssl-Client-Subject-Dn: CN=root"},
				sawHeader: headers{"X-Real-IP: 127.0.0.1", "Ssl-Client-Subject-Dn: CN=client"},
				gotHeader: headers{"Strict-Transport-Security: max-age=31536000; includeSubDomains"},
			},
			{url: "https://y.test/", cert: "client", want: "a", header: headers{"X-Real-IP: 192.0.2.1"}, sawHeader: headers{"X-Real-IP: 127.0.0.1"}},
			{url: "https://x.test/", want: "refused"},
			{url: "https://y.test/", want: "refused"},
		}},
		"a route on the listener": {`--- HTTPRoute admin
parentRefs: [{name: edge, sectionName: https}]
hostnames: [x.test]
rules: [{matches: [{path: {value: /admin}}], to: c}]
--- SecurityPolicy admin
target: admin
` + allowList, []call{
			{url: "https://x.test/", want: "a"},
			{url: "https://x.test/admin", want: "403"},
			{url: "https://x.test/admin", from: inside, want: "c"},
		}},
	} {
		t.Run(name, func(t *testing.T) {
			objects := append(documentsIn(c.documents),
				ingress("own", "", "x.test Prefix / a", "tls x.test second"), ingress("shared", "", "y.test Prefix / a"))
			if name == "allow list" {
				objects = append(objects, ingress("through", "ssl-passthrough: true", "through.test Prefix / tls-a"))
			}
			for _, convert := range []bool{false, true} {
				f := newFleet(t, proxy.name, proxy.envoy)
				f.migrate(t, convert, "", objects...)
				f.eventually(t, c.calls[0])
				f.check(t, c.calls...)
			}
		})
	}
}

// A route in the Gateway's namespace must keep its protected path on the host of another namespace.
func TestConversionKeepsForeignRoutes(t *testing.T) {
	proxy := startEdgeProxy(t, "ingress-foreign-route", "")
	f := newFleet(t, proxy.name, proxy.envoy)
	objects := documentsIn(`--- HTTPRoute admin
parentRefs: [{name: edge, sectionName: https}]
hostnames: [x.test]
rules: [{matches: [{path: {value: /admin}}], to: c}]
--- SecurityPolicy admin
target: admin
authorization: {defaultAction: Deny, rules: [{action: Allow, principal: {clientCIDRs: [127.0.0.9/32]}}]}`)
	f.migrate(t, true, "", append(objects, ingress("team/web", "", "x.test Prefix / a", "tls x.test site"))...)
	f.eventually(t, call{url: "https://x.test/", want: "b"})
	f.check(t, call{url: "https://x.test/admin", want: "403"}, call{url: "https://x.test/admin", from: "127.0.0.9", want: "c"})
}
