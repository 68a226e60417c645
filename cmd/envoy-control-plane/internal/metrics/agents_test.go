package metrics

import (
	"context"
	"crypto/sha256"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

func TestAgentMetrics(t *testing.T) {
	const day = 24 * time.Hour
	now := time.Now()
	commands := []*fsmpb.Command{{Op: &fsmpb.Command_RaiseLevel{RaiseLevel: &fsmpb.RaiseLevel{Level: fsm.SupportedLevel}}}}
	proxies := &fsmpb.ReportProxies{Node: "n"}
	var reports []*fsmpb.AgentReport
	for id, c := range map[string]struct {
		ephemeral, connected bool
		instance             string
		silent, expires      time.Duration
		unresponsive         bool
		hungAt               int64
	}{
		"renewed":             {connected: true, instance: "1", expires: 25 * day},
		"not-renewed":         {connected: true, instance: "1", expires: day},
		"hung":                {instance: "1", unresponsive: true, hungAt: now.Add(-time.Hour).UnixNano()},
		"replaced":            {instance: "2", hungAt: now.Add(-time.Minute).UnixNano()},
		"crashing":            {},
		"dead":                {silent: time.Hour},
		"scaled-down":         {silent: time.Hour, ephemeral: true},
		"only-agent-is-ended": {silent: time.Hour, ephemeral: true, connected: true, expires: 25 * day},
	} {
		hash := sha256.Sum256([]byte(id))
		commands = append(commands,
			&fsmpb.Command{Op: &fsmpb.Command_PutJoinToken{PutJoinToken: &fsmpb.PutJoinToken{
				Tenant: "default", Fleet: "edge", Name: id, Hash: hash[:], TtlMs: 1, Uses: 1, Ephemeral: c.ephemeral, CreateFleet: true,
			}}},
			&fsmpb.Command{Op: &fsmpb.Command_JoinAgent{JoinAgent: &fsmpb.JoinAgent{TokenHash: hash[:], Id: id, KeyHash: hash[:], Enrolment: id}}})
		reports = append(reports, &fsmpb.AgentReport{
			Tenant: "default", Proxy: id, Enrolment: id, At: now.Add(-c.silent).UnixNano(), Instance: c.instance,
			CertificateNotAfter: now.Add(c.expires).UnixNano(), Unresponsive: c.unresponsive, HungAt: c.hungAt,
		})
		if c.connected {
			proxies.Reports = append(proxies.Reports, &fsmpb.ProxyReport{Tenant: "default", Id: id, Report: &fsmpb.ProxyReport_Connected_{
				Connected: &fsmpb.ProxyReport_Connected{Fleet: "edge", Enrolment: id, Credential: &fsmpb.Certificate{
					NotBefore: now.Add(-29 * day).UnixNano(), NotAfter: now.Add(day).UnixNano(),
				}},
			}})
		}
	}
	commands = append(commands, &fsmpb.Command{Op: &fsmpb.Command_DrainAgent{
		DrainAgent: &fsmpb.DrainAgent{Tenant: "default", Id: "dead", Enrolment: "dead", Force: true},
	}})
	st, _, _ := fsm.New().Apply(1, &fsmpb.Entry{
		Stamp:    now.Add(-time.Hour).UnixNano(),
		Commands: append(commands, &fsmpb.Command{Op: &fsmpb.Command_ReportProxies{ReportProxies: proxies}}),
	})
	state := func() *fsm.State { return st }
	agents := newAgentCollector(state, func(context.Context, *fsmpb.Query) ([]*fsmpb.Answer, map[string]error) {
		return []*fsmpb.Answer{{Answer: &fsmpb.Answer_Agents{Agents: &fsmpb.AgentsAnswer{Agents: reports}}}}, nil
	})
	fleets := newFleetCollector(state)
	fleets.agents = agents.reports
	registry := prometheus.NewPedanticRegistry()
	registry.MustRegister(agents, fleets)
	families, err := registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	got := map[string]float64{}
	for _, family := range families {
		if family.GetName() == "ecp_agent_drained_seconds" {
			got["hours drained"] = float64(int(family.GetMetric()[0].GetGauge().GetValue()) / 3600)
		}
		if name := family.GetName(); strings.HasPrefix(name, "ecp_agents") || name == "ecp_expiring_certificates" {
			for _, m := range family.GetMetric() {
				got[m.GetLabel()[0].GetValue()] += m.GetGauge().GetValue()
			}
		}
	}
	want := map[string]float64{
		"online": 3, "envoy_down": 1, "envoy_unresponsive": 1, "offline": 2, "departed": 1, "edge": 1, "": 0, "proxy": 1, "secret": 0,
		"hours drained": 1,
	}
	if !maps.Equal(got, want) {
		t.Errorf("agents by state, hangs by fleet and overdue certificates by kind are %v, want %v", got, want)
	}
}
