//go:build full

package gateway

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// admitsOnly returns the calls that show that a URL has the policy allowOnly(address).
func admitsOnly(url, address string) []call {
	return []call{{url: url, from: address, want: "a"}, {url: url, want: "403"}}
}

func (policies) Attachment() []scenario {
	var precedence []call
	for url, n := range map[string]int{
		"http://x.test/": 11, "http://listener.test/": 12, "http://set.test/": 13, "http://entry.test/": 14,
		"http://entry.test/route": 15, "http://x.test/route": 15, "http://x.test/route/rule": 16, "http://x.test/route/rule;x": 16,
	} {
		precedence = append(precedence, admitsOnly(url, fmt.Sprint("127.0.0.", n))...)
	}
	policy := func(name, target string, n int) string {
		return fmt.Sprintf("\n--- SecurityPolicy %s\ntarget: %s\n%s", name, target, allowOnly(fmt.Sprint("127.0.0.", n)))
	}
	const parents = "parentRefs: [{name: edge}, {kind: ListenerSet, name: team}]"
	return []scenario{{
		name: "the most specific policy wins",
		documents: `
--- Gateway edge
allowedListeners: {namespaces: {from: Same}}
listeners: [{name: any, port: 80, protocol: HTTP}, {name: own, port: 80, protocol: HTTP, hostname: listener.test}]
--- ListenerSet team
parentRef: {name: edge}
listeners: [{name: any, port: 80, protocol: HTTP, hostname: set.test}, {name: own, port: 80, protocol: HTTP, hostname: entry.test}]
--- HTTPRoute all
` + parents + `
rules: [{to: a}, {name: open, matches: [{path: {value: /open}}], to: b}]
--- HTTPRoute own
` + parents + `
rules: [{matches: [{path: {value: /route}}], to: a}, {name: rule, matches: [{path: {value: /route/rule}}], to: a}]
--- SecurityPolicy open
target: all#open` + policy("gateway", "Gateway/edge", 11) + policy("listener", "Gateway/edge#own", 12) + policy("set", "ListenerSet/team", 13) +
			policy("entry", "ListenerSet/team#own", 14) + policy("route", "own absent", 15) + policy("rule", "own#rule", 16),
		warnings: []string{"HTTPRoute/default/absent is not in the fleet"},
		status: `
			SecurityPolicy/gateway#0 Accepted=True Overridden=True
			SecurityPolicy/route#0 Accepted=True Overridden=True
			SecurityPolicy/rule#0 Accepted=True !Overridden=True
			SecurityPolicy/set parents=1`,
		calls: slices.Concat(precedence, gets("x.test", "b", "/open", "/open/;x/route"), gets("x.test", "400", "/;x/route")),
		refused: []refusal{
			{policy("a-second", "own", 1), "Conflicted: SecurityPolicy/default/route also targets"},
			{policy("x", "own#absent", 1), "TargetNotFound"},
			{"--- SecurityPolicy x\nmetadata: {annotations: {ecp.internal/invalid: held}}\ntarget: all", "held"},
			{"--- SecurityPolicy x\ntarget: all\ncors: {}", "would_open"},
		},
		then: func(t *testing.T, f *fleet) {
			if warnings := f.forcedWarnings(t, "--- SecurityPolicy x\ntarget: all\ncors: {}"); !strings.Contains(warnings, "lose its authorization") {
				t.Errorf("warnings: %s", warnings)
			}
		},
	}, {
		name: "selectors and merging",
		documents: httpGateway + `
--- HTTPRoute one
metadata: {labels: {tier: internal, team: a}}
hostnames: [one.test]
rules: [{to: a}]
--- HTTPRoute two
metadata: {labels: {tier: internal, team: b}}
hostnames: [two.test]
rules: [{to: a}]
--- GRPCRoute three
hostnames: [three.test]
rules: [{to: a}]
--- SecurityPolicy selected
targetSelectors:
- group: gateway.networking.k8s.io
  kind: HTTPRoute
  matchLabels: {tier: internal}
  matchExpressions: [{key: team, operator: NotIn, values: [b]}, {key: public, operator: DoesNotExist}]
- {kind: HTTPRoute, matchLabels: {tier: none}}
mergeType: StrategicMerge
` + allowOnly("127.0.0.9") + `
--- SecurityPolicy grpc
targetRef: {group: gateway.networking.k8s.io, kind: GRPCRoute, name: three}
authorization: {}
--- SecurityPolicy gateway
targetRef: {group: gateway.networking.k8s.io, kind: Gateway, name: edge, sectionName: http}
cors: {allowOrigins: ["*"]}
--- BackendTrafficPolicy gateway
targetRef: {group: gateway.networking.k8s.io, kind: Gateway, name: edge, sectionName: http}
timeout: {http: {requestTimeout: 1s}}
--- BackendTrafficPolicy selected
targetSelectors:
- {group: gateway.networking.k8s.io, kind: HTTPRoute, matchLabels: {tier: internal}, matchExpressions: [{key: team, operator: In, values: [a]}]}
mergeType: JSONMerge
retry: {numRetries: 1, retryOn: {triggers: [5xx]}}`,
		warnings: []string{"the selector matches no HTTPRoute"},
		status:   "BackendTrafficPolicy/gateway#0 Accepted=True !Overridden=True",
		calls: []call{
			{url: "http://one.test/", header: headers{"Origin: https://o.test"}, want: "403", gotHeader: headers{"Access-Control-Allow-Origin: https://o.test"}},
			{url: "http://one.test/", header: headers{"Test-Hang: 9"}, from: "127.0.0.9", want: "504"},
			{url: "grpc://three.test/s/M", want: "PermissionDenied"},
		},
		await: []call{
			{url: "http://one.test/", header: headers{"Test-Fail: 500 1"}, from: "127.0.0.9", want: "a"},
			{url: "http://two.test/", header: headers{"Test-Fail: 500 1"}, want: "500"},
		},
		refused: []refusal{
			{"--- SecurityPolicy x\ntarget: two\nmergeType: JSONMerge\ncors: {}", "cannot be merged with the cors of SecurityPolicy/default/gateway"},
			{"--- BackendTrafficPolicy x\nmergeType: JSONMerge", "can target only routes"},
		},
	}, {
		name: "invalid policies", kubernetes: true,
		documents: httpGateway + services("a") + "--- HTTPRoute fallback\nrules: [{to: a}]" +
			routeWith("SecurityPolicy", "invalid", allowOnly("nobody")) +
			routeWith("SecurityPolicy", "stub", "metadata: {annotations: {ecp.internal/invalid: held}}") +
			routeWith("BackendTrafficPolicy", "traffic", "metadata: {annotations: {ecp.internal/invalid: held}}") +
			routeWith("SecurityPolicy", "old", "metadata: {creationTimestamp: '2024-01-01T00:00:00Z'}\n"+allowOnly("127.0.0.9")) +
			policy("new", "old", 10) + policy("lost", "absent", 10) + policy("broken", "broken", 1) + `
--- HTTPRoute broken
rules: [{matches: [{path: {value: /broken}}], to: a, filters: [{type: RequestHeaderModifier, requestHeaderModifier: {remove: [Host]}}]}]`,
		status: `
			SecurityPolicy/invalid#0 Accepted=False/Invalid
			SecurityPolicy/stub#0 Accepted=False/Invalid
			BackendTrafficPolicy/traffic#0 Accepted=False/Invalid
			HTTPRoute/broken#0 Accepted=False
			SecurityPolicy/old#0 Accepted=True
			SecurityPolicy/new#0 Accepted=False/Conflicted
			SecurityPolicy/lost#0 Accepted=False/TargetNotFound`,
		calls: append(admitsOnly("http://old.test/", "127.0.0.9"),
			call{url: "http://x.test/broken", want: "500"},
			call{url: "http://invalid.test/", want: "500"}, call{url: "http://stub.test/", want: "500"}, call{url: "http://traffic.test/", want: "a"}),
	}}
}

func TestPoliciesAreNotRemovedSilently(t *testing.T) {
	f := newFleet(t, "removed-policies", nil)
	const routes = httpGateway + "--- HTTPRoute app\nrules: [{to: a}]\n--- HTTPRoute site\nhostnames: [site.test]\nrules: [{to: a}]"
	before := f.change(t, f.replacement(scenario{documents: routes})).Revision
	f.change(t, f.update(`
--- SecurityPolicy app
target: app
authorization: {}
--- SecurityPolicy site
metadata: {labels: {ecp.internal/expose-policy: site.test}}
target: site
authorization: {}`))
	expect := func(what string, changed *wire.Changed, documents int, warning string) {
		t.Helper()
		if len(changed.Documents) != documents || !strings.Contains(fmt.Sprint(changed.Warnings), warning) {
			t.Errorf("%s: %+v", what, changed)
		}
	}
	dry := client.ChangeOptions{DryRun: true, Force: true}
	prune := f.replacement(scenario{documents: routes})
	expect("prune_policies", must(api.Change(t.Context(), f.name, prune, dry)), 1, "HTTPRoute/default/app: SecurityPolicy/default/app no longer protects")
	prune.PrunePolicies = false
	expect("an older client", must(api.Change(t.Context(), f.name, prune, dry)), 0, "[]")
	expect("a rollback", must(api.Rollback(t.Context(), f.name, wire.Rollback{To: before}, dry)), 2,
		"removes SecurityPolicy/default/app, SecurityPolicy/default/site")
}

func TestSiteExemptsOnlyRedirects(t *testing.T) {
	f := startEdgeProxy(t, "exempt-redirect", "")
	f.change(t, f.update(httpGateway+`
--- HTTPRoute site-redirect
rules:
- {filters: [{type: RequestRedirect, requestRedirect: {scheme: https}}]}
- {matches: [{path: {value: /added}}], to: a}
--- SecurityPolicy site-redirect
metadata: {labels: {ecp.internal/expose-policy: site}}
target: site-redirect
--- SecurityPolicy site
target: Gateway/edge
`+allowOnly("127.0.0.11")))
	f.eventually(t, call{url: "http://x.test/", want: "302"}, call{url: "http://x.test/added", from: "127.0.0.11", want: "a"})
	f.check(t, call{url: "http://x.test/added", want: "403"})
}

func TestApplyForOneGatewayProtectsStoredRoutes(t *testing.T) {
	f := newFleet(t, "one-gateway", nil)
	file := filepath.Join(t.TempDir(), "input.json")
	apply := func(documents string, flags ...string) (protected bool) {
		writeFile(t, file, encode([]object{{"apiVersion": "v1", "kind": "List", "items": f.update(documents).Documents}})[0])
		args := []string{"--server", cluster.URLs()[0], "apply", "-f", file, "--fleet", f.name, "--gateway", "edge"}
		output(t, filepath.Join(bin, "ecpctl"), append(args, flags...)...)
		_, err := api.GetDocument(t.Context(), f.name, "SecurityPolicy/default/app", 0)
		return err == nil
	}
	const policy = "--- SecurityPolicy app\ntarget: app\nauthorization: {}"
	if apply(httpGateway + policy) {
		t.Error("a policy without a target was stored")
	}
	apply("--- HTTPRoute app\nrules: [{to: a}]")
	if !apply(policy) {
		t.Error("the stored route did not get its policy")
	}
	if apply(httpGateway+policy, "--prune", "--force") {
		t.Error("the policy of a pruned route was kept")
	}
}

func TestRollbackNamesDeletedPasswords(t *testing.T) {
	f := newFleet(t, "deleted-passwords", nil)
	putKeyed(t, "old-users", ".htpasswd", htpasswdLine("ann", "one"))
	login := func(secret string) wire.ChangeSet {
		return f.update(httpGateway + routeWith("SecurityPolicy", "app", "basicAuth: {users: {name: "+secret+"}}"))
	}
	back := wire.Rollback{To: f.change(t, login("old-users")).Revision}
	putKeyed(t, "new-users", ".htpasswd", htpasswdLine("ann", "two"))
	f.change(t, login("new-users"))
	if warnings := must(api.Rollback(t.Context(), f.name, back, client.ChangeOptions{DryRun: true})).Warnings; len(warnings) > 0 {
		t.Errorf("while the secret exists, the warnings are %v", warnings)
	}
	must(api.DeleteSecret(t.Context(), "old-users", true))
	for _, dry := range []bool{true, false} {
		warnings := must(api.Rollback(t.Context(), f.name, back, client.ChangeOptions{DryRun: dry})).Warnings
		if len(warnings) != 1 || !strings.Contains(warnings[0].Detail, "ecpctl secrets put old-users --from-file") {
			t.Errorf("dry run %v: the warnings are %v", dry, warnings)
		}
	}
}

func TestAutomaticRollbackNamesRemovedPolicies(t *testing.T) {
	f := newFleet(t, "rolled-back", nil)
	f.envoy = must(startProxy(t.Context(), f.name, launch.EnvoyOptions{Dir: t.TempDir()}))
	t.Cleanup(f.envoy.Kill)
	f.change(t, f.update(httpGateway+"--- HTTPRoute app\nrules: [{to: a}]"))
	broken := strings.Replace(luaFilter("broken"), " end'", "'", 1)
	set := f.update(broken + `--- SecurityPolicy app
authorization: {}
--- HTTPRoute app
rules: [{to: a, filters: [{type: ExtensionRef, extensionRef: {group: ecp.internal, kind: Filter, name: broken}}]}]`)
	revision := must(api.Change(t.Context(), f.name, set, client.ChangeOptions{})).Revision
	testkit.Eventually(t, "the fleet is rolled back", func() error {
		back, err := api.GetRevision(t.Context(), f.name, revision+1)
		if err == nil && !strings.Contains(back.Message, "the rollback removes SecurityPolicy/default/app") {
			t.Fatalf("the message is %q", back.Message)
		}
		return err
	})
}
