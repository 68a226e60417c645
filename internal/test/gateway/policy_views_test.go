//go:build full

package gateway

import (
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// withExplain also checks that explain can follow each plain request that reached a backend.
func withExplain(scenarios []scenario) []scenario {
	for i, s := range scenarios {
		scenarios[i].then = func(t *testing.T, f *fleet) {
			for _, c := range slices.Concat(s.await, s.calls) {
				if !strings.HasPrefix(c.url, "http") || len(c.want) != 1 || c.host != "" {
					continue
				}
				x := f.explain(t, c)
				mayHaveFilters := x.VirtualHost == "" || strings.Contains(s.documents, "--- raw")
				if x.Outcome != wire.ExplainForward || x.Filters != nil && !mayHaveFilters {
					t.Errorf("%s %v: explain says %s: %s, with the filters %v", c.url, c.header, x.Outcome, x.Detail, x.Filters)
				}
			}
			if s.then != nil {
				s.then(t, f)
			}
		}
	}
	return scenarios
}

func (f *fleet) explain(t *testing.T, c call) *wire.Explanation {
	t.Helper()
	u, port := must(url.Parse(c.url)), 80
	if u.Port() != "" {
		port = must(strconv.Atoi(u.Port()))
	} else if c.secure() {
		port = 443
	}
	u.Host = fmt.Sprint(u.Hostname(), ":", port+f.offset)
	request := wire.ExplainRequest{URL: u.String(), Method: c.method, Headers: map[string]string{}}
	for _, line := range c.header {
		name, value, _ := strings.Cut(line, ": ")
		request.Headers[name] = value
	}
	x, err := api.Explain(t.Context(), f.name, request)
	if err != nil {
		t.Fatal(err)
	}
	return x
}

// Views checks what explain, the route map, the list of sites and the request log say about policies.
func (policies) Views() []scenario {
	const security, traffic = "SecurityPolicy", "BackendTrafficPolicy"
	sites := []struct {
		kind, name, spec, protection, cause string
		call                                call
	}{
		{security, "v-password", "basicAuth: {users: {name: views}}", "basic_auth", wire.CauseBasicAuth, call{want: "401"}},
		{
			security, "v-key", "apiKeyAuth: {credentialRefs: [{name: view-keys}], extractFrom: [{headers: [key]}]}",
			"api_key", wire.CauseAPIKey,
			call{header: headers{"Key: wrong"}, want: "401"},
		},
		{
			security, "v-token", "jwt: {providers: [{name: p, remoteJWKS: {uri: 'https://keys.test/', backendRefs: [{name: a, port: 80}]}}]}",
			"jwt", wire.CauseJWT,
			call{want: "401"},
		},
		{
			security, "v-url", `metadata: {annotations: {ecp.internal/settings: '{"extAuth": {"url": "http://refuser/"}}'}}
extAuth: {http: {backendRefs: [{` + toBackend + `ecp.internal/settings}, {name: refuser, port: 80}]}}`,
			"ext_auth", wire.CauseExtAuth,
			call{want: "404"},
		},
		{security, "v-server", "extAuth: {http: {backendRefs: [{name: refuser, port: 80}], path: /a}}", "ext_auth", wire.CauseExtAuth, call{want: "404"}},
		{
			security, "v-address", "authorization: {rules: [{action: Allow, principal: {clientCIDRs: [192.0.2.0/24]}}]}",
			"allow_list", wire.CauseDenied,
			call{want: "403"},
		},
		{
			traffic, "v-rate", "rateLimit: {type: Local, local: {rules: [{limit: {requests: 1, unit: Hour}}]}}",
			"rate_limit", wire.CauseRateLimited,
			call{want: "429"},
		},
		{traffic, "v-body", "requestBuffer: {limit: 1Ki}", "", wire.CauseBodyLimit, call{method: "POST", body: 2000, want: "413"}},
	}
	s := scenario{name: "refusals", documents: httpGateway, warnings: []string{"requestBuffer"}, setup: func(t *testing.T, f *fleet) {
		f.serve(t, "refuser", http.NotFoundHandler())
		putKeyed(t, "views", ".htpasswd", htpasswdLine("ann", "password"))
		putKeyed(t, "view-keys", "client", "right")
	}}
	for _, site := range sites {
		site.call.url = "http://" + site.name + ".test/"
		s.documents, s.await = s.documents+routeWith(site.kind, site.name, site.spec), append(s.await, site.call)
	}
	s.then = func(t *testing.T, f *fleet) {
		for i, site := range sites {
			host, want := site.name+".test", []string{site.kind + "/default/" + site.name}
			x := f.explain(t, s.await[i])
			if x.Outcome != wire.ExplainForward || !slices.Equal(x.Policies, want) || len(x.PolicyFeatures) != 1 ||
				x.PolicyFeatures[0].Summary == "" || x.Filters != nil {
				t.Errorf("explain %s: %+v", host, x)
			}
			listed := must(api.Sites(t.Context(), client.SitesQuery{Fleet: f.name, Host: host})).Items[0]
			if strings.Join(listed.Protection, " ") != site.protection || !slices.Equal(listed.Policies, want) || len(listed.Rules) != 1 {
				t.Errorf("sites %s: %+v", host, listed)
			}
			if listed.PartialProtection != nil {
				t.Errorf("the only rule of %s lacks %v", host, listed.PartialProtection)
			}
			routes := must(api.RouteMap(t.Context(), f.name, client.RouteMapQuery{Search: host})).Listeners[0].Hosts[0].Routes
			if site.cause == wire.CauseExtAuth {
				routes = routes[len(routes)-1:] // the others refuse ambiguous paths
			}
			if len(routes) != 1 || !slices.Equal(routes[0].Policies, want) || routes[0].Conditions != nil {
				t.Errorf("the map of %s: %+v", host, routes)
			}
			f.logged(t, host, site.cause, want[0])
		}
		must(api.DeleteSecret(t.Context(), "views", true))
		listed := must(api.Sites(t.Context(), client.SitesQuery{Fleet: f.name, Host: "v-password.test"})).Items[0].Traffic
		x := f.explain(t, s.await[0])
		if listed.Health != wire.TrafficFailing || !strings.Contains(listed.Reason, "no secret views") ||
			!strings.Contains(fmt.Sprint(x.Warnings), "no secret views") {
			t.Errorf("without the secret, sites says %+v, and explain %v", listed, x.Warnings)
		}
	}
	return []scenario{s, {
		name: "invalid policy", kubernetes: true,
		documents: httpGateway + routeWith(security, "v-invalid", "basicAuth: {users: {name: absent}}"),
		await:     []call{{url: "http://v-invalid.test/", want: "500"}},
		then: func(t *testing.T, f *fleet) {
			if x := f.explain(t, call{url: "http://v-invalid.test/"}); x.Status != 500 || !strings.Contains(x.Detail, "absent") {
				t.Errorf("explain: %+v", x)
			}
			f.logged(t, "v-invalid.test", wire.CausePolicyUnavailable, "SecurityPolicy/default/v-invalid")
		},
	}}
}

// logged waits for an entry of the request log.
func (f *fleet) logged(t *testing.T, host, cause, policy string) {
	t.Helper()
	testkit.Eventually(t, "the refusal is logged", func() error {
		entries := must(api.RequestLog(t.Context(), f.name, client.RequestLogOptions{Host: host})).Items
		if !slices.ContainsFunc(entries, func(r wire.LoggedRequest) bool { return r.Cause == cause && r.Policy == policy }) {
			return fmt.Errorf("want %s by %s, got %+v", cause, policy, entries)
		}
		return nil
	})
}
