package metrics

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/envoyproxy/go-control-plane/envoy/config/endpoint/v3"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"
	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/pki"
)

func TestFleetMetrics(t *testing.T) {
	c := &lone{state: fsm.New()}
	propose := func(cmd *fsmpb.Command) {
		t.Helper()
		if _, err := c.Propose(t.Context(), cmd); err != nil {
			t.Fatal(err)
		}
	}
	propose(&fsmpb.Command{Op: &fsmpb.Command_PutFleet{PutFleet: &fsmpb.PutFleet{Tenant: "default", Name: "edge"}}})
	connected := func(id, fleet string, stream uint64) *fsmpb.ProxyReport {
		return &fsmpb.ProxyReport{
			Tenant: "default", Id: id, Stream: stream,
			Report: &fsmpb.ProxyReport_Connected_{Connected: &fsmpb.ProxyReport_Connected{Fleet: fleet}},
		}
	}
	propose(&fsmpb.Command{Op: &fsmpb.Command_ReportProxies{ReportProxies: &fsmpb.ReportProxies{
		Node: "n", NodeStart: 1, Batch: 1, Reports: []*fsmpb.ProxyReport{
			connected("a", "edge", 1), connected("b", "edge", 2), connected("c", "edge", 3), connected("early", "none yet", 4),
			{Tenant: "default", Id: "b", Stream: 2, Report: &fsmpb.ProxyReport_Rejected_{
				Rejected: &fsmpb.ProxyReport_Rejected{TypeUrl: fsm.TypeListener, Detail: "bad"},
			}},
			{Tenant: "default", Id: "c", Stream: 3, Report: &fsmpb.ProxyReport_Disconnected_{Disconnected: &fsmpb.ProxyReport_Disconnected{}}},
		},
	}}})
	const want = `# HELP ecp_fleet_proxies Known proxies of a fleet, by status. The status rejected means that the proxy is connected and has sent a NACK that is still unresolved.
# TYPE ecp_fleet_proxies gauge
ecp_fleet_proxies{fleet="",status="connected",tenant=""} 1
ecp_fleet_proxies{fleet="",status="disconnected",tenant=""} 0
ecp_fleet_proxies{fleet="",status="rejected",tenant=""} 0
ecp_fleet_proxies{fleet="edge",status="connected",tenant="default"} 1
ecp_fleet_proxies{fleet="edge",status="disconnected",tenant="default"} 1
ecp_fleet_proxies{fleet="edge",status="rejected",tenant="default"} 1
# HELP ecp_fleet_revision Current revision of a fleet.
# TYPE ecp_fleet_revision gauge
ecp_fleet_revision{fleet="edge",tenant="default"} 0
# HELP ecp_fleets Number of fleets across all tenants.
# TYPE ecp_fleets gauge
ecp_fleets 1
`
	if err := testutil.CollectAndCompare(newFleetCollector(c.State), strings.NewReader(want), "ecp_fleets", "ecp_fleet_revision", "ecp_fleet_proxies"); err != nil {
		t.Error(err)
	}
	for i := range maxFleetSeries {
		propose(&fsmpb.Command{Op: &fsmpb.Command_PutFleet{PutFleet: &fsmpb.PutFleet{Tenant: "default", Name: fmt.Sprintf("f%d", i)}}})
	}
	if n := testutil.CollectAndCount(newFleetCollector(c.State), "ecp_fleet_revision"); n != maxFleetSeries {
		t.Errorf("%d fleets of %d have series", n, maxFleetSeries+1)
	}
}

func TestReplacedProxies(t *testing.T) {
	st := fsm.New()
	apply := func(at time.Duration, c *fsmpb.Command) {
		st, _, _ = st.Apply(st.Index()+1, &fsmpb.Entry{Stamp: int64(at), Commands: []*fsmpb.Command{c}})
	}
	report := func(at time.Duration, reports ...*fsmpb.ProxyReport) {
		apply(at, &fsmpb.Command{Op: &fsmpb.Command_ReportProxies{ReportProxies: &fsmpb.ReportProxies{
			Node: "n", NodeStart: 1, Batch: st.Index(), Reports: reports,
		}}})
	}
	connected := func(id string) *fsmpb.ProxyReport {
		about := &fsmpb.ProxyReport_Connected{Fleet: "edge"}
		return &fsmpb.ProxyReport{Tenant: "default", Id: id, Stream: 1, Report: &fsmpb.ProxyReport_Connected_{Connected: about}}
	}
	disconnected := func(id string) *fsmpb.ProxyReport {
		how := &fsmpb.ProxyReport_Disconnected{}
		return &fsmpb.ProxyReport{Tenant: "default", Id: id, Stream: 1, Report: &fsmpb.ProxyReport_Disconnected_{Disconnected: how}}
	}
	for _, name := range []string{"edge", "empty"} {
		apply(time.Second, &fsmpb.Command{Op: &fsmpb.Command_PutFleet{PutFleet: &fsmpb.PutFleet{Tenant: "default", Name: name}}})
	}
	report(time.Minute, connected("a"), connected("b"), connected("c"))
	report(time.Hour, connected("d"), connected("e"), disconnected("a"), disconnected("b"), disconnected("c"))
	const want = `# HELP ecp_fleet_replaced_proxies Disconnected proxies of a fleet that new proxies have replaced, as in a redeployment. They also count in ecp_fleet_proxies.
# TYPE ecp_fleet_replaced_proxies gauge
ecp_fleet_replaced_proxies{fleet="edge",tenant="default"} 2
ecp_fleet_replaced_proxies{fleet="empty",tenant="default"} 0
`
	collector := newFleetCollector(func() *fsm.State { return st })
	if err := testutil.CollectAndCompare(collector, strings.NewReader(want), "ecp_fleet_replaced_proxies"); err != nil {
		t.Error(err)
	}
}

// TestEmptiedClusters: a cluster counts as soon as its endpoints are gone, but not before it had any.
func TestEmptiedClusters(t *testing.T) {
	c := &lone{state: fsm.New()}
	propose := func(cmd *fsmpb.Command) {
		t.Helper()
		if _, err := c.Propose(t.Context(), cmd); err != nil {
			t.Fatal(err)
		}
	}
	want := func(edge, mesh int) {
		t.Helper()
		text := fmt.Sprintf(`# HELP ecp_fleet_emptied_clusters Upstream clusters that a fleet uses and that have lost all their endpoints.
# TYPE ecp_fleet_emptied_clusters gauge
ecp_fleet_emptied_clusters{fleet="",tenant=""} 0
ecp_fleet_emptied_clusters{fleet="edge",tenant="default"} %d
ecp_fleet_emptied_clusters{fleet="mesh",tenant="default"} %d
`, edge, mesh)
		if err := testutil.CollectAndCompare(newFleetCollector(c.State), strings.NewReader(text), "ecp_fleet_emptied_clusters"); err != nil {
			t.Error(err)
		}
	}
	put := func(service string, endpoints ...*endpointv3.LocalityLbEndpoints) {
		t.Helper()
		body, err := proto.Marshal(&endpointv3.ClusterLoadAssignment{ClusterName: service, Endpoints: endpoints})
		if err != nil {
			t.Fatal(err)
		}
		propose(&fsmpb.Command{Op: &fsmpb.Command_PutEndpoints{PutEndpoints: &fsmpb.PutEndpoints{
			Tenant: "default", Service: service, Body: body, Hash: fsm.ResourceHash(body, nil, 0),
		}}})
	}
	one := &endpointv3.LocalityLbEndpoints{LbEndpoints: []*endpointv3.LbEndpoint{{}}}
	propose(&fsmpb.Command{Op: &fsmpb.Command_RaiseLevel{RaiseLevel: &fsmpb.RaiseLevel{Level: fsm.SupportedLevel}}})
	for fleet, services := range map[string][]string{"edge": {"shop", "later"}, "mesh": {"shop", "api"}} {
		propose(&fsmpb.Command{Op: &fsmpb.Command_PutFleet{PutFleet: &fsmpb.PutFleet{Tenant: "default", Name: fleet}}})
		change := &fsmpb.ChangeFleet{Tenant: "default", Fleet: fleet}
		for _, service := range services {
			change.Upsert = append(change.Upsert, &fsmpb.Resource{
				TypeUrl: fsm.TypeCluster, Name: service, Hash: []byte(service),
				References: []*fsmpb.Reference{{Kind: fsmpb.Reference_ENDPOINTS, Name: service}},
			})
		}
		propose(&fsmpb.Command{Op: &fsmpb.Command_ChangeFleet{ChangeFleet: change}})
	}
	put("shop", one)
	put("api", one)
	put("later")
	want(0, 0)
	put("shop")
	want(1, 1)
	propose(&fsmpb.Command{Op: &fsmpb.Command_DeleteEndpoints{DeleteEndpoints: &fsmpb.DeleteEndpoints{Tenant: "default", Service: "api", Force: true}}})
	want(1, 2)
	put("shop", one)
	want(0, 1)
}

// TestExpiringCertificates: certificates count while there is still time to renew them.
func TestExpiringCertificates(t *testing.T) {
	c := &lone{state: fsm.New()}
	now := time.Now()
	certificate := func(left time.Duration) *fsmpb.Certificate {
		return &fsmpb.Certificate{NotBefore: now.Add(-1000 * time.Hour).UnixNano(), NotAfter: now.Add(left).UnixNano()}
	}
	commands := []*fsmpb.Command{{Op: &fsmpb.Command_RaiseLevel{RaiseLevel: &fsmpb.RaiseLevel{Level: fsm.SupportedLevel}}}}
	for n, left := range []time.Duration{time.Hour, 2 * time.Hour, 1000 * time.Hour} {
		commands = append(commands,
			&fsmpb.Command{Op: &fsmpb.Command_ReportProxies{ReportProxies: &fsmpb.ReportProxies{Node: "n", NodeStart: 1, Batch: uint64(n + 1), Reports: []*fsmpb.ProxyReport{
				{Tenant: "default", Id: fmt.Sprint(n), Stream: uint64(n), Report: &fsmpb.ProxyReport_Connected_{
					Connected: &fsmpb.ProxyReport_Connected{Fleet: "edge", Credential: certificate(left)},
				}},
			}}}},
			&fsmpb.Command{Op: &fsmpb.Command_PutSecret{PutSecret: &fsmpb.PutSecret{
				Tenant: "default", Name: fmt.Sprint(n), KeyId: "k", Sealed: []byte("x"), Hash: []byte{byte(n)},
				Info: &fsmpb.SecretInfo{Certificates: []*fsmpb.Certificate{certificate(left * 50)}},
			}}})
	}
	commands = append(commands, &fsmpb.Command{Op: &fsmpb.Command_PutSecret{PutSecret: &fsmpb.PutSecret{
		Tenant: "default", Name: "unused", KeyId: "k", Sealed: []byte("x"), Hash: []byte("x"),
		Info: &fsmpb.SecretInfo{Kind: "tls_certificate", Certificates: []*fsmpb.Certificate{certificate(time.Hour)}},
	}}})
	for name, daysLeft := range map[string]int{"old": 80, "new": 100} {
		ca, err := pki.NewLocalCA(name, []string{"lab"}, now.AddDate(-10, 0, daysLeft))
		if err != nil {
			t.Fatal(err)
		}
		put := &fsmpb.PutIssuer{Tenant: "default", Name: name, Spec: &fsmpb.IssuerSpec{Local: &fsmpb.LocalCA{Root: ca.Root}}}
		commands = append(commands, &fsmpb.Command{Op: &fsmpb.Command_PutIssuer{PutIssuer: put}})
	}
	for _, command := range commands {
		if _, err := c.Propose(t.Context(), command); err != nil {
			t.Fatal(err)
		}
	}
	const want = `# HELP ecp_expiring_certificates Proxy certificates and certificates stored in secrets (including service discovery credentials) that are overdue for renewal. A disconnected proxy's certificate counts only if it has expired and was already overdue when the proxy disconnected. Overdue means that at most a week is left, or a fifth of the lifetime if that is shorter. The kind issuer counts local CAs that have at most 90 days left. Unused site certificates do not count.
# TYPE ecp_expiring_certificates gauge
ecp_expiring_certificates{kind="issuer",tenant="default"} 1
ecp_expiring_certificates{kind="proxy",tenant=""} 0
ecp_expiring_certificates{kind="proxy",tenant="default"} 2
ecp_expiring_certificates{kind="secret",tenant=""} 0
ecp_expiring_certificates{kind="secret",tenant="default"} 2
`
	if err := testutil.CollectAndCompare(newFleetCollector(c.State), strings.NewReader(want), "ecp_expiring_certificates"); err != nil {
		t.Error(err)
	}
}

func TestExpiredProxyCertificatesStillCount(t *testing.T) {
	const day = 24 * time.Hour
	now := time.Now()
	for name, c := range map[string]struct {
		left, expires time.Duration // relative to now
		want          int
	}{
		"disconnected by the expiry":   {left: -time.Hour, expires: -time.Hour, want: 1},
		"restarted just before expiry": {left: -2 * time.Hour, expires: -time.Hour, want: 1},
		"retired before renewal":       {left: -20 * day, expires: -time.Hour},
		"not expired yet":              {left: -time.Hour, expires: time.Hour},
	} {
		credential := &fsmpb.Certificate{NotBefore: now.Add(-30 * day).UnixNano(), NotAfter: now.Add(c.expires).UnixNano()}
		reports := &fsmpb.ReportProxies{Node: "n", NodeStart: 1, Batch: 1, Reports: []*fsmpb.ProxyReport{
			{Tenant: "default", Id: "p", Stream: 1, Report: &fsmpb.ProxyReport_Connected_{
				Connected: &fsmpb.ProxyReport_Connected{Fleet: "edge", Credential: credential},
			}},
			{Tenant: "default", Id: "p", Stream: 1, Report: &fsmpb.ProxyReport_Disconnected_{Disconnected: &fsmpb.ProxyReport_Disconnected{}}},
		}}
		st, _, _ := fsm.New().Apply(1, &fsmpb.Entry{Stamp: now.Add(c.left).UnixNano(), Commands: []*fsmpb.Command{
			{Op: &fsmpb.Command_RaiseLevel{RaiseLevel: &fsmpb.RaiseLevel{Level: fsm.SupportedLevel}}},
			{Op: &fsmpb.Command_ReportProxies{ReportProxies: reports}},
		}})
		got := 0
		newFleetCollector(nil).countExpiring(st, func(_ *prometheus.Desc, v float64, _ ...string) { got += int(v) })
		if got != c.want {
			t.Errorf("%s: %d certificates count, want %d", name, got, c.want)
		}
	}
}

// lone is a cluster of one node that applies commands at once.
type lone struct {
	state *fsm.State
}

func (l *lone) State() *fsm.State { return l.state }

func (l *lone) Propose(_ context.Context, c *fsmpb.Command) (*fsmpb.Result, error) {
	next, results, _ := l.state.Apply(l.state.Index()+1, &fsmpb.Entry{Commands: []*fsmpb.Command{c}})
	l.state = next
	return results[0], nil
}
