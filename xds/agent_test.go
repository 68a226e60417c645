package xds

import (
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"net/url"
	"testing"
	"time"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/structpb"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/agent/agentapi"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// machine is proxy p0 of fleet web, which has an agent and a stable first revision.
type machine struct {
	*fixture

	ca   *authority
	cert tls.Certificate
}

// newMachine also returns the machine's first Envoy, whose instance ID is "old".
func newMachine(t *testing.T) (*machine, *client) {
	t.Helper()
	m := &machine{ca: newAuthority(t)}
	m.fixture = newRollouts(t, m.ca.serve, func(c *Config) { c.ProxyGrace = time.Minute })
	m.replace(cluster(t, "a", 1), listener(t, "l", 80))
	m.endpoints("a", 80)
	m.cert = m.enrol("first")
	old := m.start("old")
	m.advance()
	return m, old
}

// enrol replaces the agent, and returns a certificate for its Envoy.
func (m *machine) enrol(enrolment string) tls.Certificate {
	hash := sha256.Sum256([]byte(enrolment))
	m.do(&fsmpb.Command{Op: &fsmpb.Command_PutJoinToken{PutJoinToken: &fsmpb.PutJoinToken{
		Tenant: "default", Fleet: "web", Name: "t", Hash: hash[:], TtlMs: 1000, Uses: 1, Proxy: "p0",
	}}})
	m.do(&fsmpb.Command{Op: &fsmpb.Command_JoinAgent{JoinAgent: &fsmpb.JoinAgent{
		TokenHash: hash[:], KeyHash: hash[:], Enrolment: enrolment,
	}}})
	return m.ca.sign(&x509.Certificate{
		Subject: agentapi.EnrolmentSubject(enrolment), ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
		URIs: []*url.URL{{Scheme: "spiffe", Host: "here", Path: "/" + fleetName + "/proxy/p0"}},
	}, time.Hour)
}

func instanceNode(instance string) *corev3.Node {
	n := node("p0", "web", "default")
	n.Metadata.Fields[agentapi.InstanceKey] = structpb.NewStringValue(instance)
	return n
}

// start connects a new Envoy, which accepts the stable revision.
func (m *machine) start(instance string) *client {
	m.t.Helper()
	c := m.connectOn(m.dialAs(m.cert), adsDelta, instanceNode(instance))
	c.subscribe(fsm.TypeCluster)
	c.accept("cluster a")
	c.subscribe(fsm.TypeEndpoints, "a")
	c.accept("endpoints a")
	c.subscribe(fsm.TypeListener)
	c.accept("listener l")
	time.Sleep(time.Second) // simulated
	return c
}

func (m *machine) standby(instances ...string) {
	m.t.Helper()
	_, err := m.server.Answer(m.t.Context(), &fsmpb.Query{Query: &fsmpb.Query_Standby{Standby: &fsmpb.StandbyQuery{
		Tenant: "default", Proxy: "p0", Instances: instances,
	}}})
	check(m.t, err)
	time.Sleep(time.Second) // simulated
}

func (m *machine) revision() uint64 {
	time.Sleep(time.Second) // simulated
	fleet, _ := m.current().Fleet("default", "web")
	return fleet.Revision
}

func TestRemovedAgentsLoseTheirStreams(t *testing.T) {
	simulated(t, func(t *testing.T) {
		m, envoy := newMachine(t)
		if got := m.proxy("p0").GetEnrolment(); got != "first" {
			t.Errorf("the proxy's enrolment is %q", got)
		}
		began := time.Now()
		m.do(&fsmpb.Command{Op: &fsmpb.Command_RemoveAgent{RemoveAgent: &fsmpb.RemoveAgent{Tenant: "default", Id: "p0"}}})
		wantCode(t, envoy.end(), codes.Unauthenticated, "was removed or replaced")
		if took := time.Since(began); took > time.Second {
			t.Errorf("it took %v", took)
		}
		// Joining again under the same ID does not revive the old certificate.
		old := m.cert
		m.cert = m.enrol("second")
		m.start("new")
		if err := m.open(m.dialAs(old), adsDelta, "p0", "web", ""); status.Code(err) != codes.Unauthenticated {
			t.Errorf("the old certificate gets %v", err)
		}
	})
}

func TestStandbyEnvoysDoNotCountInRollouts(t *testing.T) {
	simulated(t, func(t *testing.T) {
		m, old := newMachine(t)
		m.standby("new")
		candidate := m.start("new")
		if n := m.streamsOf("p0"); n != 1 {
			t.Errorf("the proxy has %d streams", n)
		}
		m.replace(cluster(t, "a", 1), listener(t, "l", 80), listener(t, "m", 81))
		candidate.nack(candidate.want("listener m"), "too new")
		old.accept("listener m")
		if a := m.count(time.Second); m.revision() != 2 || a.Synced != 1 || len(m.proxy("p0").Rejections) > 0 {
			t.Errorf("the candidate's NACK counts: %v", a)
		}

		// Nor does it count if the agent reports the failed candidate gone before its stream ends.
		m.standby()
		candidate.close()
		if m.revision() != 2 {
			t.Error("the failed candidate rolled the fleet back")
		}

		// The ACK of a draining Envoy does not vouch for a revision.
		m.standby("old")
		if a := m.count(time.Second); a.Proxies != 0 || m.streamsOf("p0") != 0 {
			t.Errorf("the draining Envoy counts: %v", a)
		}
		time.Sleep(standbyTTL)
		if a := m.count(time.Second); a.Synced != 1 || m.streamsOf("p0") != 1 {
			t.Errorf("the standby list did not expire: %v", a)
		}
	})
}

func TestDrainingEnvoyHidesNoCrash(t *testing.T) {
	simulated(t, func(t *testing.T) {
		m, _ := newMachine(t)
		m.standby("new")
		active := m.start("new")
		m.standby("old")
		m.replace(cluster(t, "a", 2), listener(t, "l", 80))
		for _, instance := range []string{"after-crash-1", "after-crash-2"} {
			active.want("cluster a")
			active.close()
			time.Sleep(time.Second) // simulated
			active = m.start(instance)
		}
		m.wantRestarts("p0", 2, 2)
	})
}

func TestPromotedEnvoyResolvesRejections(t *testing.T) {
	simulated(t, func(t *testing.T) {
		m, old := newMachine(t)
		m.endpoints("a", 81)
		old.nack(old.want("endpoints a"), "too old")
		m.standby("new")
		m.start("new")
		if p := m.proxy("p0"); len(p.Rejections) != 1 {
			t.Errorf("before the promotion: %v", p)
		}
		m.standby() // as if the candidate's node learned of the promotion first
		m.standby("old")
		if p := m.proxy("p0"); len(p.Streams) != 1 || len(p.Rejections) != 0 {
			t.Errorf("after the promotion: %v", p)
		}
	})
}

func TestStandbyTrafficIsNotCompared(t *testing.T) {
	simulated(t, func(t *testing.T) {
		m, _ := newMachine(t)
		m.standby("new")
		for instance, names := range map[string][]string{"old": {"a"}, "new": {"b", "c"}} {
			check(t, m.measure(m.dialAs(m.cert)).Send(gauges(instanceNode(instance), names...)))
		}
		testkit.Until(t, "both streams are open", func() bool { return m.meters.len() == 2 })
		time.Sleep(time.Second) // simulated
		m.server.traffic.mu.Lock()
		defer m.server.traffic.mu.Unlock()
		if n := m.server.traffic.fleets[fleetKey{"default", "web"}]["p0"].sum.GetNow().GetRequests(); n != 1 {
			t.Errorf("%v requests count", n)
		}
	})
}

func TestReplacingAHungEnvoyIsARestart(t *testing.T) {
	simulated(t, func(t *testing.T) {
		m, active := newMachine(t)
		m.replace(cluster(t, "a", 2), listener(t, "l", 80))
		for _, instances := range [][2]string{{"old", "second"}, {"second", "third"}} {
			active.want("cluster a")
			_, err := m.server.Answer(t.Context(), &fsmpb.Query{Query: &fsmpb.Query_Standby{Standby: &fsmpb.StandbyQuery{
				Tenant: "default", Proxy: "p0", Instances: instances[:1], Hung: instances[0],
			}}})
			check(t, err)
			hung := active
			active = m.start(instances[1])
			hung.close()
		}
		m.wantRestarts("p0", 2, 2)
	})
}
