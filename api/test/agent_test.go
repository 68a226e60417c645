package api_test

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/agent/agentapi"
)

const (
	joinTokenPath = fleetPath + "/join-tokens/"
	agentsPath    = "/api/v1/tenants/default/agents"
)

func withEnrolment(_ *rig, _ *api.Config, d *api.Deps) {
	d.Enrolment = func() (api.Enrolment, error) {
		return api.Enrolment{Addresses: []string{"cp:18000"}, TrustDomain: "ecp", Pin: make([]byte, sha256.Size)}, nil
	}
}

// join redeems a token for a machine whose key and enrolment ID are derived from its proxy ID.
func (r *rig) join(token, id string) *fsmpb.Result {
	r.t.Helper()
	parsed, err := agentapi.ParseJoinToken(token)
	if err != nil {
		r.t.Fatal(err)
	}
	secret, key := sha256.Sum256(parsed.Secret), sha256.Sum256([]byte(id))
	return r.node.ledger.apply(&fsmpb.Command{Op: &fsmpb.Command_JoinAgent{JoinAgent: &fsmpb.JoinAgent{
		TokenHash: secret[:], Id: id, KeyHash: key[:], Enrolment: "of " + id,
	}}})
}

func TestJoinTokens(t *testing.T) {
	t.Parallel()
	r := newRig(t, withEnrolment)
	r.put(joinTokenPath+"k", "").refused(wire.CodeFleetNotFound)
	first := decoded[wire.JoinTokenCreated](r.put(joinTokenPath+"k?create=true", "", "Idempotency-Key", "same"), 201)
	if !first.FleetCreated || first.Uses != 1 || first.Expires.UnixNano() != r.node.State().Stamp()+int64(time.Hour) {
		t.Errorf("the defaults are %+v", first)
	}
	second := decoded[wire.JoinTokenCreated](r.put(joinTokenPath+"k", `{"xds":["lb:443","[::1]:18000"]}`, "Idempotency-Key", "same"), 200)
	token, err := agentapi.ParseJoinToken(second.Token)
	if err != nil || !second.Replaced || !slices.Equal(token.Addresses, []string{"lb:443", "[::1]:18000"}) {
		t.Fatalf("%+v, %v", second, err)
	}
	if old, current := r.join(first.Token, "a"), r.join(second.Token, "a"); old.Code != string(fsm.CodeTokenNotFound) || current.Code != "" {
		t.Errorf("the replaced token gives %v, the new one %v", old, current)
	}
	var state bytes.Buffer
	if err := r.node.State().WriteSnapshot(&state); err != nil {
		t.Fatal(err)
	}
	if bytes.Contains(state.Bytes(), token.Secret) || bytes.Contains(state.Bytes(), []byte(second.Token)) {
		t.Error("the state contains the secret")
	}
	if l := decoded[wire.List[wire.JoinToken]](r.get(fleetPath+"/join-tokens"), 200).Items; len(l) != 1 || l[0].State != wire.JoinTokenUsed {
		t.Errorf("the tokens are %+v", l)
	}
	for body, path := range map[string]string{
		`{"ttl":"0s"}`: "ttl", `{"ttl":"1d"}`: "ttl", `{"ttl":"100000h"}`: "ttl", `{"uses":0}`: "uses", `{"uses":-1}`: "uses",
		`{"proxy":"a b"}`: "proxy", `{"xds":["cp"]}`: "xds[0]", `{"xds":["a:1","b,c:1"]}`: "xds[1]", `{"xds":["0.0.0.0:1"]}`: "xds[0]",
	} {
		r.put(joinTokenPath+"k", body).refused(wire.CodeInvalid, path)
	}
	r.delete(joinTokenPath + "k").is(200)
	r.delete(joinTokenPath + "k").refused(wire.CodeTokenNotFound)

	if p := newRig(t).withFleet().put(joinTokenPath+"k", "").refused(wire.CodeEnrolmentDisabled); !strings.Contains(p.Detail, "--pki-dir") {
		t.Errorf("no remedy: %s", p.Detail)
	}
}

func TestAgentsOfOtherFleets(t *testing.T) {
	t.Parallel()
	// At later levels, a proxy with the ID of another fleet's agent gets no record at all.
	r := newRigOn(t, newNode(newLedgerAt(fsm.LevelAccess-1)), withSecret, withEnrolment)
	root := mint(t, "root", "", "admin")
	for _, fleet := range []string{"edge", "mesh"} {
		path := "/api/v1/tenants/default/fleets/" + fleet + "/join-tokens/k?create=true"
		r.join(decoded[wire.JoinTokenCreated](r.put(path, "", "Authorization", root), 201).Token, fleet+"-1")
	}
	ann := mint(t, "ann", "default", "admin", func(c *api.Claims) { c.Fleet = "edge" })
	tokens := decoded[wire.List[wire.JoinToken]](r.get("/api/v1/tenants/default/join-tokens", "Authorization", ann), 200).Items
	agents := decoded[wire.List[wire.Agent]](r.get(agentsPath, "Authorization", ann), 200).Items
	if len(tokens) != 1 || tokens[0].Fleet != "edge" || len(agents) != 1 || agents[0].State != wire.AgentOffline {
		t.Errorf("tokens %+v, agents %+v", tokens, agents)
	}
	r.put("/api/v1/tenants/default/fleets/mesh/join-tokens/k", "", "Authorization", ann).refused(wire.CodeFleetNotFound)
	r.get(agentsPath+"/mesh-1", "Authorization", ann).refused(wire.CodeAgentNotFound)
	r.delete(agentsPath+"/mesh-1", "Authorization", ann).refused(wire.CodeAgentNotFound)
	connect(t, r.node.ledger, "default", "edge", "mesh-1", "10.0.0.1:1", 1)
	if p := decoded[wire.Proxy](r.get("/api/v1/tenants/default/proxies/mesh-1", "Authorization", ann), 200); p.Agent != nil {
		t.Errorf("a proxy with the same ID reveals %+v", p.Agent)
	}
	r.put(bindingPath+"x", `{"subject":"ann","role":"operator","tenant":"default","fleet":"mesh"}`, "Authorization", root).is(201)
	r.delete(agentsPath+"/mesh-1", "Authorization", ann).refused(wire.CodeForbidden)
	r.delete(agentsPath+"/edge-1?message=stolen", "Authorization", ann).is(200)
	history := r.get("/api/v1/tenants/default/history?kind=agent_removed", "Authorization", root).is(200)
	if !strings.Contains(string(history.raw), `"message":"stolen"`) {
		t.Errorf("the history is %s", history.raw)
	}
}

func TestOnlySilentAgentsHaveDeparted(t *testing.T) {
	t.Parallel()
	r := newRig(t, withEnrolment)
	token := decoded[wire.JoinTokenCreated](r.put(joinTokenPath+"k?create=true", `{"ephemeral":true}`), 201).Token
	r.join(token, "a")
	if a := decoded[wire.Agent](r.get(agentsPath+"/a"), 200); a.State != wire.AgentOffline {
		t.Errorf("an agent that joined at %s is %s", a.JoinedAt, a.State)
	}
}

func TestAgentFacts(t *testing.T) {
	t.Parallel()
	r := newRig(t, withSecret, withEnrolment)
	root, viewer := mint(t, "root", "", "admin"), mint(t, "ann", "*", "viewer")
	r.join(decoded[wire.JoinTokenCreated](r.put(joinTokenPath+"k?create=true", "", "Authorization", root), 201).Token, "a")
	const proxyPath, day = "/api/v1/tenants/default/proxies/a", 24 * time.Hour
	if p := r.get(proxyPath, "Authorization", viewer).refused(wire.CodeProxyNotFound); !strings.Contains(p.Detail, "ecpctl agents get a") {
		t.Errorf("no hint: %s", p.Detail)
	}
	now := time.Now().Truncate(time.Second)
	report(t, r.node.ledger, 1, &fsmpb.ProxyReport{Tenant: "default", Id: "a", Report: &fsmpb.ProxyReport_Connected_{
		Connected: &fsmpb.ProxyReport_Connected{Fleet: "edge", Protocol: "delta", Enrolment: "of a", Credential: &fsmpb.Certificate{
			NotBefore: now.Add(-29 * day).UnixNano(), NotAfter: now.Add(day).UnixNano(),
		}},
	}})
	proxy := func(token string) wire.Proxy {
		return decoded[wire.Proxy](r.get(proxyPath, "Authorization", token), 200)
	}
	if p := proxy(viewer); p.Problem == nil || !strings.Contains(p.Problem.Next, "ecp-agent status") {
		t.Errorf("without a renewal, the problem is %+v", p.Problem)
	}

	facts, err := json.Marshal(agentapi.Facts{
		AgentUptimeSeconds: math.MinInt64, Cache: &agentapi.Cache{Revision: 3, AgeSeconds: math.MaxInt64},
		Envoy:    &agentapi.Envoy{Clusters: []agentapi.ClusterHealth{{Name: "web", Healthy: 1, Total: 2}}},
		LastExit: &agentapi.Exit{AgeSeconds: 60, Signal: "SIGSEGV", Log: []string{"backtrace"}},
	})
	if err != nil {
		t.Fatal(err)
	}
	renewed := now.Add(25 * day)
	answer := func(node, enrolment string, at time.Time, facts []byte) *fsmpb.Answer {
		return &fsmpb.Answer{Node: node, Answer: &fsmpb.Answer_Agents{Agents: &fsmpb.AgentsAnswer{Agents: []*fsmpb.AgentReport{{
			Tenant: "default", Proxy: "a", Enrolment: enrolment, At: at.UnixNano(), Instance: "1",
			CertificateNotAfter: renewed.UnixNano(), Facts: facts,
		}}}}}
	}
	r.node.set(func(n *node) {
		n.gather = func(*fsmpb.Query) ([]*fsmpb.Answer, map[string]error) {
			return []*fsmpb.Answer{
				answer("n1", "of a", now.Add(-time.Hour), nil), answer("n2", "of a", now, facts), answer("n3", "former", now.Add(time.Second), nil),
			}, nil
		}
	})
	p := proxy(viewer)
	if a := p.Agent; a.Node != "n2" || a.State != wire.AgentOnline || a.Facts.Envoy.Clusters[0].Total != 2 ||
		!a.LastCrash.At.Equal(now.Add(-time.Minute)) || a.LastCrash.Log != nil {
		t.Errorf("a viewer sees %+v with the crash %+v", a, a.LastCrash)
	}
	if crash := proxy(mint(t, "bob", "*", "operator")).Agent.LastCrash; len(crash.Log) != 1 {
		t.Errorf("an operator sees %+v", crash)
	}
	expiries := decoded[wire.List[wire.Expiry]](r.get("/api/v1/tenants/default/expiries", "Authorization", viewer), 200).Items
	if p.Problem != nil || !p.CertificateExpiry.Equal(renewed) || expiries[0].Soon {
		t.Errorf("after the renewal: problem %+v, expiry %s, list %+v", p.Problem, p.CertificateExpiry, expiries)
	}

	r.delete(agentsPath+"/a", "Authorization", root).is(200)
	report(t, r.node.ledger, 2, &fsmpb.ProxyReport{Tenant: "default", Id: "a", Report: &fsmpb.ProxyReport_Disconnected_{
		Disconnected: &fsmpb.ProxyReport_Disconnected{},
	}})
	if p := proxy(viewer); p.Agent != nil || !strings.Contains(p.Problem.Detail, "no longer enrolled") {
		t.Errorf("after the removal: agent %+v, problem %+v", p.Agent, p.Problem)
	}
}
