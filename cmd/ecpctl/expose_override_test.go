package main

import (
	"fmt"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
)

func (x *exposeTest) applyStrictly(format string, args ...any) *result {
	return ecpctl(x.t, x.server, fmt.Sprintf(format, args...), "apply", "-f", "-", "--fleet", "edge", "--strict")
}

func TestPoliciesDoNotOverrideOptionsSilently(t *testing.T) {
	t.Parallel()
	const (
		policy   = "apiVersion: gateway.envoyproxy.io/v1alpha1\nkind: %s\nmetadata: {name: mine}\nspec: {%s}"
		route    = "targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: a.test}]"
		cors     = "targetSelectors: [{kind: HTTPRoute}], cors: {allowOrigins: ['https://b.test']}"
		upgrades = route + ", httpUpgrade: [{type: spdy/3.1}]"
		merge    = ", mergeType: StrategicMerge"
	)
	x := newExposeTest(t)
	apply := func(kind, spec string) {
		t.Helper()
		ecpctl(t, x.server, fmt.Sprintf(policy, kind, spec), "apply", "-f", "-", "--fleet", "edge").exits(cli.ExitDone)
	}
	shows := func(want string) {
		t.Helper()
		s := decode[wire.Sites](x.run("sites a.test -o json")).Items[0]
		if got := fmt.Sprintf("%v %v %s %s", s.Protection, s.Spec.BasicAuthUser, s.Spec.RateLimit, s.Spec.MaxBody); strings.TrimSpace(got) != want {
			t.Errorf("the site has %s, want %s", got, want)
		}
	}
	x.converges("expose a.test 10.0.0.5:80 --accept-terms --rate-limit 5/s --max-body 1MB")
	apply("SecurityPolicy", cors)
	x.leavesAlone("expose a.test --basic-auth-user ann").exits(cli.ExitFailed).omits("password").complains("mergeType")
	apply("SecurityPolicy", cors+merge)
	x.converges("expose a.test --basic-auth-user ann").prints("password for ann")
	x.applyStrictly(policy, "BackendTrafficPolicy", upgrades+merge).exits(cli.ExitDone)
	shows("[basic_auth rate_limit] [ann] 5/s 1MB")

	x.applyStrictly(policy, "BackendTrafficPolicy", upgrades).exits(cli.ExitFailed).complains("rateLimit", "bodyLimit")
	apply("BackendTrafficPolicy", upgrades)
	shows("[basic_auth] [ann]")
	x.writesNothing(fmt.Sprintf(policy, "SecurityPolicy", cors), "apply --fleet edge").exits(cli.ExitFailed).
		complains("would_open", "mergeType", "--force")
	apply("SecurityPolicy", route)
	shows("[] []")
}

func TestRoutesAddedToASite(t *testing.T) {
	t.Parallel()
	const route = `apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: api}
spec:
  parentRefs: [{kind: ListenerSet, name: a.test%s}]
  rules: [{matches: [{path: {value: /api}}], backendRefs: [{name: a.test, port: 80}], filters: [%s]}]`
	x := newExposeTest(t)
	x.run("expose a.test/api 10.0.0.5:80").exits(cli.ExitUsage).complains("--path PREFIX=TARGET")
	x.converges("expose a.test 10.0.0.5:80 --no-tls")
	_, filter, _ := strings.Cut(x.applyStrictly(route, "", "").exits(cli.ExitDone).complains("X-Real-IP").stderr, "add the filter ")
	filter, _, _ = strings.Cut(filter, "\n")
	x.run("expose a.test 10.0.0.5:80 --accept-terms").exits(cli.ExitDone).complains("served over plain HTTP")
	x.applyStrictly(route, "", filter).exits(cli.ExitFailed).complains("served over plain HTTP", "sectionName: https")
	for _, section := range []string{"https", "http"} {
		if r := x.applyStrictly(route, ", sectionName: "+section, filter).exits(cli.ExitDone); strings.Contains(r.stderr, "forge") {
			t.Errorf("with the advised filter: %s", r.stderr)
		}
	}
}
