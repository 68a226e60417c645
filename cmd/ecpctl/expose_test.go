package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
)

// exposeTest runs commands against the real API.
type exposeTest struct {
	t      *testing.T
	server string
	node   *singleNode
	client *client.Client
}

func newExposeTest(t *testing.T) *exposeTest {
	t.Helper()
	x := &exposeTest{t: t}
	x.server, x.node = startAPI(t, "")
	var err error
	if x.client, err = client.New(client.Options{Servers: []string{x.server}}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(x.client.Close)
	return x
}

func (x *exposeTest) run(line string) *result {
	x.t.Helper()
	return ecpctl(x.t, x.server, "", strings.Fields(line)...)
}

// converges runs a command twice, and checks that the second run writes nothing.
func (x *exposeTest) converges(line string) *result {
	x.t.Helper()
	first := x.run(line).exits(cli.ExitDone)
	again := x.run(line).exits(cli.ExitDone).out
	unchanged := strings.Contains(again, "no difference") || strings.Contains(again, "is not exposed")
	if !unchanged || strings.Contains(again, "certificate "+strings.Fields(line)[1]) {
		x.t.Errorf("repeating %q prints:\n%s", line, again)
	}
	return first
}

// leavesAlone runs a command and checks that it proposes nothing.
func (x *exposeTest) leavesAlone(line string) *result {
	x.t.Helper()
	index := x.node.State().Index()
	r := x.run(line)
	if x.node.State().Index() != index {
		x.t.Errorf("%q has written something:\n%s%s", line, r.out, r.stderr)
	}
	return r
}

// deletesNothing runs the deletion of a missing site, and checks that it stores only its idempotency key.
func (x *exposeTest) deletesNothing(line string) *result {
	x.t.Helper()
	before := x.node.State()
	r := x.run(line)
	if after := x.node.State(); after.Index() != before.Index()+1 || after.Seq() != before.Seq() {
		x.t.Errorf("%q has not written exactly its key:\n%s%s", line, r.out, r.stderr)
	}
	return r
}

func (x *exposeTest) apply(text string) {
	x.t.Helper()
	var set wire.ChangeSet
	for line := range strings.Lines(strings.TrimSpace(text)) {
		set.Documents = append(set.Documents, json.RawMessage(`{"apiVersion": "gateway.networking.k8s.io/v1", `+line+`}`))
	}
	if _, err := x.client.Apply(x.t.Context(), "edge", wire.Bundle{ChangeSet: set}, client.ChangeOptions{Create: true}); err != nil {
		x.t.Fatal(err)
	}
}

// hasDocuments checks the IDs of the documents in the fleet edge. Their namespace is omitted.
func (x *exposeTest) hasDocuments(want string) {
	x.t.Helper()
	var ids []string
	for raw, err := range x.client.Documents(x.t.Context(), "edge", 0) {
		if client.CodeOf(err) == wire.CodeFleetNotFound {
			break
		}
		var d struct {
			Kind     string
			Metadata struct{ Namespace, Name string }
		}
		if err = cmp.Or(err, json.Unmarshal(raw, &d)); err != nil {
			x.t.Fatal(err)
		}
		ids = append(ids, strings.Replace(wire.DocumentID(d.Kind, d.Metadata.Namespace, d.Metadata.Name), "/default/", "/", 1))
	}
	if got := strings.Join(ids, " "); got != want {
		x.t.Errorf("the documents are %q, want %q", got, want)
	}
}

// hasCertificates checks the managed certificates after the leader's pass, written as NAME@FLEET,FLEET.
func (x *exposeTest) hasCertificates(want string) {
	x.t.Helper()
	x.node.reconcileRenewals(x.t)
	var got []string
	for _, c := range decode[wire.List[wire.ManagedCertificate]](x.run("certificates list -o json")).Items {
		got = append(got, c.Name+"@"+strings.Join(c.Fleets, ","))
	}
	if strings.Join(got, " ") != want {
		x.t.Errorf("the certificates are %q, want %q", got, want)
	}
}

func (x *exposeTest) resources() *result {
	x.t.Helper()
	return x.run("get resources --fleet edge -o yaml").exits(cli.ExitDone)
}

func TestExposeConverges(t *testing.T) {
	t.Parallel()
	x := newExposeTest(t)
	const all = "Gateway/expose HTTPRoute/a.test HTTPRoute/a.test-redirect ListenerSet/a.test Service/a.test"
	x.leavesAlone("expose a.test 10.0.0.5:80").exits(cli.ExitUsage).complains("--accept-terms")
	x.leavesAlone("expose *.a.test 10.0.0.5:80 --accept-terms").exits(cli.ExitFailed).complains("DNS-01")
	x.leavesAlone("expose a.test app.test --no-tls").exits(cli.ExitUsage).complains("app.test:8080")
	x.leavesAlone("expose a.test web --secret none").exits(cli.ExitFailed).complains("ecpctl secrets put none")
	x.leavesAlone("expose a.test 10.0.0.5:80 --accept-terms --dry-run").exits(cli.ExitDone).
		prints("issuer default would be created", "certificate a.test would be ordered", "fleet edge would be created")

	x.converges("expose A.test. 10.0.0.5:80 --accept-terms --email ops@a.test").prints(
		"issuer default created", "certificate a.test ordered", "fleet edge created", "https://a.test/ -> 10.0.0.5:80",
		"none connected", "DNS record for a.test", "ports 80 and 443", "ecpctl explain https://a.test/ --fleet edge")
	x.hasDocuments(all)
	x.hasCertificates("a.test@edge")
	x.resources().prints("acme-challenge", "PERMANENT_REDIRECT")

	x.converges("expose a.test [2001:db8::5]:80 app.test:80 --https-port 8443")
	x.resources().prints("2001:db8::5", "app.test", "port_redirect: 8443")
	x.converges("expose a.test team/web").prints("https://a.test:8443/ -> service team/web")
	x.resources().prints("service_name: team/web")
	x.converges("expose a.test web")
	x.hasDocuments(strings.TrimSuffix(all, " Service/a.test"))

	x.run("expose a.test web --secret a.test").exits(cli.ExitDone).complains("ecpctl certificates delete a.test",
		`warning: HTTPRoute/default/a.test: spec.rules[0].backendRefs[0]: service "web"`)
	x.converges("expose a.test web --no-tls").prints("no longer renewed")
	x.hasDocuments("Gateway/expose HTTPRoute/a.test ListenerSet/a.test")
	x.hasCertificates("")

	x.run("certificates put infra/all --names a.test").exits(cli.ExitDone)
	x.converges("expose a.test 10.0.0.5:80 --secret infra/all")
	x.converges("expose a.test 10.0.0.5:80 --issuer default")
	x.hasDocuments(all)
	x.leavesAlone("expose a.test --delete --dry-run").exits(cli.ExitDone).prints("would no longer be renewed")
	if done := decode[map[string]any](x.run("expose a.test --delete -o json").exits(cli.ExitDone)); done["certificate_deleted"] != "a.test" {
		t.Errorf("the result is %+v", done)
	}
	x.hasDocuments("")
	x.hasCertificates("infra/all@")
	x.deletesNothing("expose a.test --delete").exits(cli.ExitDone).prints("is not exposed")
}

func TestExposeUnusualHosts(t *testing.T) {
	t.Parallel()
	x := newExposeTest(t)
	long := strings.Repeat("abcdefgh.", 27) + "example.io"
	x.converges("expose " + long + " 10.0.0.5:80 --accept-terms")
	x.converges("expose *.a.test 10.0.0.5:80 --secret " + long).complains("not valid for *.a.test")
	x.leavesAlone("expose wildcard.a.test web --no-tls").exits(cli.ExitFailed).complains("belongs to another site")
	x.converges("expose wildcard.a.test --delete")
	x.run("expose " + long + " --delete").exits(cli.ExitDone).prints("still renewed, because fleet edge uses it")
	x.hasDocuments("Gateway/expose HTTPRoute/wildcard.a.test HTTPRoute/wildcard.a.test-redirect " +
		"ListenerSet/wildcard.a.test Service/wildcard.a.test")
}

func TestExposeInSeveralFleets(t *testing.T) {
	t.Parallel()
	x := newExposeTest(t)
	x.run("issuers put ca --accept-terms").exits(cli.ExitDone)
	x.run("certificates put a.test --names www.a.test --fleets other").exits(cli.ExitDone)
	x.leavesAlone("expose a.test web").exits(cli.ExitFailed).complains("--names www.a.test,a.test")
	x.run("certificates put a.test --names www.a.test,a.test").exits(cli.ExitDone)
	x.converges("expose a.test web --fleet other")
	x.converges("expose a.test web --fleet edge").prints("extended to fleet edge")
	x.hasCertificates("a.test@edge,other")
	x.resources().prints("www.a.test")
	x.leavesAlone("expose b.test web").exits(cli.ExitUsage).complains("edge, other")
	x.run("expose a.test --delete --fleet edge").exits(cli.ExitDone).prints("fleet other uses it")
	x.run("expose a.test --delete --fleet other").exits(cli.ExitDone).prints("ordered by hand", "ecpctl certificates delete a.test")
	x.hasCertificates("a.test@edge,other")
}

func TestExposeSharesGateways(t *testing.T) {
	t.Parallel()
	x := newExposeTest(t)
	x.converges("expose a.test web --no-tls")
	x.converges("expose a.test web --no-tls --bind 127.0.0.1 --http-port 10090").prints("curl --resolve a.test:10090:127.0.0.1")
	if out := x.resources().prints("127.0.0.1", "gateway/tcp-10090").out; strings.Contains(out, "gateway/tcp-80") {
		t.Errorf("the Gateway has kept its port:\n%s", out)
	}
	x.converges("expose b.test web --no-tls").prints("http://b.test:10090/")
	x.leavesAlone("expose b.test web --no-tls --bind ::").exits(cli.ExitFailed).complains("all of its sites")

	const gateway = `"kind": "Gateway", "metadata": {"namespace": "infra", "name": "public"}, "spec": {%s` +
		`"gatewayClassName": "x", "listeners": [{"name": "http", "protocol": "HTTP", "port": 80}]}`
	x.apply(fmt.Sprintf(gateway, ""))
	x.leavesAlone("expose b.test web --no-tls --http-port 80").exits(cli.ExitFailed).complains("Gateway/infra/public", "allowedListeners")
	x.apply(fmt.Sprintf(gateway, `"allowedListeners": {"namespaces": {"from": "All"}}, `))
	x.leavesAlone("expose b.test web --accept-terms --http-port 80 --gateway new").exits(cli.ExitFailed).complains("address_conflict", "--gateway")
	x.converges("expose b.test web --no-tls --http-port 80")
	x.converges("expose a.test web --no-tls --gateway infra/public --http-port 80")
	x.hasDocuments("Gateway/infra/public HTTPRoute/a.test HTTPRoute/b.test ListenerSet/a.test ListenerSet/b.test")

	x.apply(`"kind": "HTTPRoute", "metadata": {"name": "c.test"}, "spec": {"parentRefs": [{"kind": "ListenerSet", "name": "a.test"}], ` +
		`"rules": [{"matches": [{"path": {"value": "/api"}}], "backendRefs": [{"name": "api", "port": 8080}]}]}`)
	x.converges("expose b.test api --no-tls")
	x.leavesAlone("expose c.test web --no-tls").exits(cli.ExitFailed).complains("HTTPRoute/default/c.test already exists")
	x.leavesAlone("expose a.test --delete").exits(cli.ExitFailed).complains("HTTPRoute/default/c.test references it")
	x.converges("expose b.test --delete")
	x.hasDocuments("Gateway/infra/public HTTPRoute/a.test HTTPRoute/c.test ListenerSet/a.test")
}

func TestExposeConcurrently(t *testing.T) {
	t.Parallel()
	x := newExposeTest(t)
	together := func(format string) {
		t.Helper()
		results := make([]*result, 4)
		var group sync.WaitGroup
		for i := range results {
			group.Go(func() { results[i] = x.run(fmt.Sprintf(format, i)) })
		}
		group.Wait()
		for _, r := range results {
			r.exits(cli.ExitDone)
		}
	}
	together("expose %d.test web --accept-terms")
	x.hasCertificates("0.test@edge 1.test@edge 2.test@edge 3.test@edge")
	x.resources().prints("0.test", "1.test", "2.test", "3.test")
	together("expose %d.test --delete")
	x.hasDocuments("")
	x.hasCertificates("")
}

func TestExposeRemovesForgedHeaders(t *testing.T) {
	t.Parallel()
	x := newExposeTest(t)
	x.apply(`"kind": "Gateway", "metadata": {"name": "balanced", "annotations": {"ecp.internal/trusted-hops": "1"}}, "spec": ` +
		`{"gatewayClassName": "any", "allowedListeners": {"namespaces": {"from": "All"}}, ` +
		`"listeners": [{"name": "http", "protocol": "HTTP", "port": 81}]}`)
	x.converges("expose a.test web --no-tls --http-port 81")
	x.run("get documents --fleet edge -o yaml").omits("X-Forwarded-Host")
	x.converges("expose b.test web --no-tls")
	x.run("get documents --fleet edge -o yaml").prints("X-Forwarded-Host")
}

func TestExposeNotices(t *testing.T) {
	t.Parallel()
	x := newExposeTest(t)
	x.run("expose app.localhost 10.0.0.5:80 --accept-terms --dry-run").exits(cli.ExitDone).complains("not a public name")
	x.run("expose shop.example.com web --print").exits(cli.ExitDone).complains("already has Gateway/default/expose")
	if r := x.run("expose shop.example.com 10.0.0.5:80 --accept-terms --dry-run").exits(cli.ExitDone); r.stderr != "" {
		t.Error(r.stderr)
	}
}

func TestExposePrint(t *testing.T) {
	t.Parallel()
	const line = "expose a.test 10.0.0.5:80 --no-tls --bind 127.0.0.1"
	printed := ecpctl(t, deadServer(t), "", strings.Fields(line+" --print")...).exits(cli.ExitDone).out
	x := newExposeTest(t)
	ecpctl(t, x.server, printed, "apply", "-f", "-", "--fleet", "edge").exits(cli.ExitDone)
	x.run(line).exits(cli.ExitDone).prints("no difference")

	type object struct{ Kind string }
	list := decode[struct{ Items []object }](x.leavesAlone("expose a.test web --gateway infra/public --print -o json").exits(cli.ExitDone))
	if len(list.Items) != 3 || slices.ContainsFunc(list.Items, func(d object) bool { return d.Kind == "Gateway" }) {
		t.Errorf("printed %+v", list.Items)
	}
	x.leavesAlone("expose a.test web --gateway infra/public --trusted-proxies 10.0.0.0/24 --print").exits(cli.ExitDone).prints("10.0.0.0/24")
}

// TestGeneratedChallengeRouteFollowsChanges covers "certificates route" and "issuers rotate".
func TestGeneratedChallengeRouteFollowsChanges(t *testing.T) {
	t.Parallel()
	x := newExposeTest(t)
	thumbprint := func() string {
		return decode[wire.List[wire.Issuer]](x.run("issuers list -o json")).Items[0].Thumbprint
	}
	x.converges("expose a.test 10.0.0.5:80 --accept-terms")
	x.run("certificates put a.test --names a.test,www.a.test").exits(cli.ExitDone)
	if r := x.run("certificates route --fleet edge --apply").exits(cli.ExitDone).prints("revision 2"); r.stderr != "" {
		t.Error(r.stderr)
	}
	x.resources().prints("www.a.test")

	old := thumbprint()
	x.apply(`"kind": "HTTPRoute", "metadata": {"name": "echo"}, "spec": {"parentRefs": [{"name": "expose"}], "rules": [{"filters": [` +
		`{"type": "ResponseHeaderModifier", "responseHeaderModifier": {"set": [{"name": "x-key", "value": "token.` + old + `"}]}}], ` +
		`"backendRefs": [{"name": "a.test", "port": 80}]}]}`)
	x.run("issuers rotate").exits(cli.ExitDone).prints("fleet edge: revision 4")
	if out := x.resources().prints(thumbprint(), "token."+old).out; strings.Count(out, old) != strings.Count(out, "token."+old) {
		t.Errorf("the old thumbprint must remain in the header only:\n%s", out)
	}
	x.run("retranslate --fleet edge").exits(cli.ExitDone).prints("no difference")
	x.run("certificates route --fleet edge --apply").exits(cli.ExitDone).prints("no difference")
}

func TestExposeUsageErrors(t *testing.T) {
	t.Parallel()
	server := deadServer(t)
	for args, cause := range map[string]string{
		"":                                 "specify a hostname",
		"a.test":                           "specify the targets",
		"a.test web --delete":              "takes no targets",
		"10.0.0.1 web":                     "is an IP address",
		"10.0.0.1:80 a.test":               "is an IP address",
		"[::1] web":                        "is an IP address",
		"::1 web":                          "is an IP address",
		"10.0.0.256 web":                   "neither a hostname nor",
		"a.test:8443 web":                  "--https-port 8443",
		"http://a.test web":                "add --no-tls",
		"https://a.test web --no-tls":      "contradicts --no-tls",
		"tcp://a.test web":                 "only HTTP and HTTPS",
		"a.test/api web":                   "has a path",
		"a.*.test web":                     "whole first label",
		"a..test web":                      "not a valid hostname",
		"a_b.test web":                     "not a valid hostname",
		strings.Repeat("a", 64) + " web":   "1 to 63",
		strings.Repeat("a.", 130) + "a db": "at most 253",
		"a.test 10.0.0.5":                  "has no port",
		"a.test web db":                    "has no port",
		"a.test 8080":                      "127.0.0.1:8080",
		"a.test :8080":                     "127.0.0.1:8080",
		"a.test 0.0.0.0:80":                "cannot connect",
		"a.test 2001:db8::5:80":            "write IPv6 addresses as",
		"a.test app:65536":                 "between 1 and 65535",
		"a.test h2c://app:80":              "kubernetes.io/h2c",
		"a.test ws://app:80":               "includes WebSocket",
		"a.test /run/a.sock":               "Unix socket",
		"a.test unix//run/a.sock":          "Unix socket",
		"a.test,b.test web":                "once for each",
		":8080 web --secret s":             "has no hostname",
		"a.test https://app app:80":        "both https:// and plain",
		"a.test http://app/api":            "has a path",
		"a.test web --wait 30s":            "--wait=30s",
		"a.test web --no-tls --secret s":   "either --no-tls or --secret",
		"a.test web --bind localhost":      "must be an IP address",
		"a.test web --gateway a/b/c":       "NAMESPACE/NAME",
		"a.test web --http-port 0":         "between 1 and 65535",
		"a.test w --print --http-port 443": "cannot both use port 443",
	} {
		ecpctl(t, server, "", append([]string{"expose"}, strings.Fields(args)...)...).exits(cli.ExitUsage).complains(cause)
	}
}

func TestExposeReadsAnnotationsAsTheNodesDo(t *testing.T) {
	t.Parallel()
	x := newExposeTest(t)
	x.apply(`"kind": "Gateway", "metadata": {"name": "public", "annotations": ` +
		`{"ecp.internal/bind": "127.0.0.1\n", "ecp.internal/port-offset": "8000\n"}}, "spec": {"gatewayClassName": "x", ` +
		`"allowedListeners": {"namespaces": {"from": "All"}}, "listeners": [{"name": "http", "protocol": "HTTP", "port": 80}]}`)
	x.converges("expose a.test web --no-tls --bind 127.0.0.1").prints("http://a.test:8080/")
}
