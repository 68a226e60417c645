package certificates

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// gateTest is a cluster with a manual clock, in which every fleet has the same proxies.
type gateTest struct {
	Cluster

	t       *testing.T
	state   *fsm.State
	now     time.Time
	proxies []*fsmpb.ProxySync
}

func newGateTest(t *testing.T) *gateTest {
	g := &gateTest{t: t, state: fsm.New(), now: time.Unix(1e9, 0), proxies: []*fsmpb.ProxySync{{State: fsmpb.ProxySync_SYNCED}}}
	g.do(&fsmpb.Command{Op: &fsmpb.Command_RaiseLevel{RaiseLevel: &fsmpb.RaiseLevel{Level: fsm.SupportedLevel}}})
	g.do(&fsmpb.Command{Op: &fsmpb.Command_PutIssuer{PutIssuer: &fsmpb.PutIssuer{Tenant: "default", Name: "ca"}}})
	for _, name := range []string{"edge", "other"} {
		g.do(&fsmpb.Command{Op: &fsmpb.Command_PutFleet{PutFleet: &fsmpb.PutFleet{Tenant: "default", Name: name}}})
	}
	g.rotate("", "first-key")
	return g
}

func (g *gateTest) State() *fsm.State { return g.state }

func (g *gateTest) Gather(context.Context, *fsmpb.Query) ([]*fsmpb.Answer, map[string]error) {
	return []*fsmpb.Answer{{Answer: &fsmpb.Answer_Fleet{Fleet: &fsmpb.FleetAnswer{Proxies: g.proxies}}}}, nil
}

func (g *gateTest) Propose(_ context.Context, c *fsmpb.Command) (*fsmpb.Result, error) {
	next, results, _ := g.state.Apply(g.state.Index()+1, &fsmpb.Entry{Stamp: g.now.UnixNano(), Commands: []*fsmpb.Command{c}})
	g.state = next
	return results[0], nil
}

func (g *gateTest) do(c *fsmpb.Command) {
	g.t.Helper()
	if r, _ := g.Propose(g.t.Context(), c); r.GetCode() != "" {
		g.t.Fatal(r)
	}
}

func (g *gateTest) rotate(old, thumbprint string) {
	g.t.Helper()
	g.do(&fsmpb.Command{Op: &fsmpb.Command_PutAccount{PutAccount: &fsmpb.PutAccount{
		Tenant: "default", Thumbprint: thumbprint, Replaces: old, Sealed: []byte("x"), KeyId: "k",
	}}})
}

// put puts a certificate with its placeholder.
func (g *gateTest) put(name string, names ...string) {
	g.t.Helper()
	g.do(&fsmpb.Command{Op: &fsmpb.Command_PutSecret{PutSecret: &fsmpb.PutSecret{
		Tenant: "default", Name: name, Sealed: []byte("x"), KeyId: "k", Hash: []byte("0123456789abcdef"),
		Info: &fsmpb.SecretInfo{Kind: "tls_certificate"},
	}}})
	g.do(&fsmpb.Command{Op: &fsmpb.Command_PutCertificate{PutCertificate: &fsmpb.PutCertificate{
		Tenant: "default", Name: name, Spec: &fsmpb.CertificateSpec{Names: names, Issuer: "ca"},
	}}})
}

func testResource(typeURL, name, body string, secrets ...string) *fsmpb.Resource {
	body += strings.Join(secrets, ",")
	res := &fsmpb.Resource{TypeUrl: typeURL, Name: name, Body: []byte(body), Hash: fsm.ResourceHash([]byte(body), nil, 0)}
	for _, secret := range secrets {
		res.References = append(res.References, &fsmpb.Reference{Kind: fsmpb.Reference_SECRET, Name: secret})
	}
	return res
}

func (g *gateTest) change(fleet string, resources ...*fsmpb.Resource) {
	g.t.Helper()
	g.do(&fsmpb.Command{Op: &fsmpb.Command_ChangeFleet{ChangeFleet: &fsmpb.ChangeFleet{
		Tenant: "default", Fleet: fleet, Upsert: resources, Translated: true,
	}}})
}

// expose gives the fleet edge generated challenge routes for certificates named after their hosts.
func (g *gateTest) expose(thumbprint string, hosts ...string) {
	g.t.Helper()
	inputs := &fsmpb.TranslationInputs{Thumbprint: thumbprint}
	for _, host := range hosts {
		inputs.Challenges = append(inputs.Challenges, &fsmpb.TranslationInputs_Challenge{Secret: host, Names: []string{host}})
	}
	body, err := proto.Marshal(inputs)
	if err != nil {
		g.t.Fatal(err)
	}
	g.change("edge", testResource(fsm.TypeDocument, "Gateway/default/expose", "{}"),
		testResource(fsm.TypeTranslationInputs, "inputs", string(body)),
		testResource(fsm.TypeRoute, "gateway/tcp-80", string(body)),
		testResource(fsm.TypeListener, "gateway/tcp-443", "", hosts...))
}

// spread completes the rollout of a fleet's newest revision.
func (g *gateTest) spread(fleet string) {
	g.t.Helper()
	for range 10 {
		r, _ := g.state.Rollout("default", fleet, 0)
		if r.GetSpreadAt() > 0 {
			return
		}
		g.do(&fsmpb.Command{Op: &fsmpb.Command_StepRollouts{StepRollouts: &fsmpb.StepRollouts{Verdicts: []*fsmpb.RolloutVerdict{{
			Tenant: "default", Fleet: fleet, To: r.GetTo(), Step: r.GetStep(), Action: fsmpb.RolloutVerdict_ADVANCE,
		}}}}})
	}
	g.t.Fatal("the rollout does not complete")
}

// pass returns whether a certificate would be ordered, its status, and the time until the next pass.
func (g *gateTest) pass(name string) (ordered bool, detail string, pause time.Duration) {
	r := New(Options{Cluster: g, Now: func() time.Time { return g.now }, Log: slog.New(slog.DiscardHandler)})
	due, pause := r.due(g.t.Context(), g.state)
	for _, in := range due {
		ordered = ordered || in.of.GetName() == name
	}
	c, _ := g.state.Certificate("default", name)
	if p := c.GetProgress(); p.GetDetail() != "" && p.GetReason() != fsmpb.CertificateProgress_NO_CHALLENGE_ROUTE {
		g.t.Errorf("the reason for %q is %v", p.GetDetail(), p.GetReason())
	}
	return ordered, c.GetProgress().GetDetail(), pause
}

func (g *gateTest) orders(name string) {
	g.t.Helper()
	if ordered, detail, _ := g.pass(name); !ordered {
		g.t.Errorf("%s is not ordered: %s", name, detail)
	}
}

// waits checks that a certificate is not ordered, and that its status contains a text or is empty.
func (g *gateTest) waits(name, want string) {
	g.t.Helper()
	if ordered, detail, _ := g.pass(name); ordered || !strings.Contains(detail, want) || want == "" && detail != "" {
		g.t.Errorf("%s: ordered is %v with the status %q, want it to wait with %q", name, ordered, detail, want)
	}
}

func TestRejectedSecretHoldsBackNoOrder(t *testing.T) {
	g := newGateTest(t)
	g.put("a.test", "a.test")
	g.expose("first-key", "a.test")
	g.spread("edge")
	g.proxies = []*fsmpb.ProxySync{{State: fsmpb.ProxySync_REJECTED, RejectedType: fsm.TypeSecret}}
	if ordered, _, _ := g.pass("a.test"); ordered {
		t.Error("the certificate is ordered before the proxy has the route")
	}
	g.proxies[0].Revision = 1
	g.orders("a.test")
}

func TestEachOrderWaitsForItsOwnRoute(t *testing.T) {
	g := newGateTest(t)
	g.put("a.test", "a.test")
	g.waits("a.test", "")
	g.expose("first-key", "a.test")
	g.waits("a.test", "")
	g.spread("edge")
	g.orders("a.test")

	g.put("b.test", "b.test")
	g.waits("b.test", "")
	g.expose("first-key", "a.test", "b.test")
	if ordered, _, pause := g.pass("b.test"); ordered || pause != minRoutePoll {
		t.Errorf("during the rollout, ordered is %v and the next pass is in %v", ordered, pause)
	}
	g.orders("a.test")
	g.now = g.now.Add(settle)
	g.waits("b.test", "to reach the proxies")
	g.spread("edge")
	g.orders("b.test")

	synced := g.proxies
	g.proxies = nil
	g.waits("b.test", "a proxy of fleet edge to connect")
	g.proxies = synced

	g.put("b.test", "b.test", "www.b.test")
	g.waits("b.test", "for www.b.test; run: ecpctl certificates route --fleet edge --apply")

	g.rotate("first-key", "second-key")
	g.waits("a.test", "ecpctl certificates route --fleet edge --apply")
	g.expose("second-key", "a.test", "b.test")
	g.waits("a.test", "to reach the proxies")
	g.spread("edge")
	g.orders("a.test")

	g.put("unused", "c.test")
	g.now = g.now.Add(settle)
	g.waits("unused", "use the certificate in a Gateway")
}

// TestManyObstaclesDelayNoOrder: recording an obstacle is a write, and orders start only after a pass.
func TestManyObstaclesDelayNoOrder(t *testing.T) {
	const unused = 100
	g := newGateTest(t)
	for i := range unused {
		g.put(fmt.Sprint("unused-", i), "unused.test")
	}
	g.put("z.test", "z.test")
	g.expose("first-key", "z.test")
	g.spread("edge")
	g.now = g.now.Add(time.Hour)
	before := g.state.Index()
	ordered, _, pause := g.pass("z.test")
	if writes := g.state.Index() - before; !ordered || writes > unused/2 || pause != minRoutePoll {
		t.Errorf("ordered is %v after %d writes, and the next pass is in %v", ordered, writes, pause)
	}
	for range unused / 10 {
		g.pass("z.test")
	}
	if writes := g.state.Index() - before; writes != unused {
		t.Errorf("%d of %d obstacles are recorded", writes, unused)
	}
}

// TestBulkCreationIsNoFailure: "ecpctl sites apply" puts up to 1,000 certificates before their documents.
func TestBulkCreationIsNoFailure(t *testing.T) {
	g := newGateTest(t)
	for _, host := range []string{"a.test", "b.test", "c.test"} {
		g.now = g.now.Add(settle - time.Second)
		g.put(host, host)
		g.waits("a.test", "")
	}
	g.now = g.now.Add(settle)
	g.waits("a.test", "ecpctl certificates route")
}

func TestRawRouteAdmitsOnlyOrdersWithoutDocuments(t *testing.T) {
	g := newGateTest(t)
	g.put("raw", "raw.test")
	g.waits("raw", "ecpctl certificates route --fleet FLEET --apply")
	g.change("other", testResource(fsm.TypeRoute, "gateway/raw", "first-key")) // the prefix is not reserved here
	g.spread("other")
	g.orders("raw")

	g.put("a.test", "a.test")
	g.waits("a.test", "")
	g.expose("first-key", "a.test")
	g.now = g.now.Add(settle)
	g.waits("a.test", "to reach the proxies")

	g.put("unused", "c.test")
	g.waits("unused", "")
	g.now = g.now.Add(settle)
	g.orders("unused")

	g.change("other", testResource(fsm.TypeListener, "https", "", "a.test"))
	g.orders("a.test")
}

func TestGatewayWithoutHTTPReliesOnRawRoute(t *testing.T) {
	g := newGateTest(t)
	g.put("shop", "a.test")
	g.change("edge", testResource(fsm.TypeDocument, "Gateway/default/tls", "{}"),
		testResource(fsm.TypeRoute, "gateway/tcp-443/a.test", ""), testResource(fsm.TypeListener, "gateway/tcp-443", "", "shop"))
	g.spread("edge")
	g.waits("shop", "a Gateway that has an HTTP listener")
	g.change("edge", testResource(fsm.TypeRoute, "plain", "first-key"))
	g.spread("edge")
	g.orders("shop")
}
