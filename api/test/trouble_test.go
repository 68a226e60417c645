package api_test

import (
	"strings"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// TestProxyProblem: one answer says what is wrong with a proxy, and what to do next.
func TestProxyProblem(t *testing.T) {
	t.Parallel()
	certified := func(until time.Duration) func(*fsmpb.ProxyReport_Connected) {
		return func(c *fsmpb.ProxyReport_Connected) {
			c.Credential = &fsmpb.Certificate{NotAfter: time.Now().Add(until).UnixNano()}
		}
	}
	left := func(reason string, dismissed bool) *fsmpb.ProxyReport {
		return &fsmpb.ProxyReport{Tenant: "default", Id: "p", Stream: 1, Report: &fsmpb.ProxyReport_Disconnected_{
			Disconnected: &fsmpb.ProxyReport_Disconnected{Reason: reason, Dismissed: dismissed},
		}}
	}
	refused := func(kind, reason string, after time.Duration) *fsmpb.Answer {
		at := time.Now().Add(after).UnixNano()
		return &fsmpb.Answer{Node: "cp-2", Answer: &fsmpb.Answer_Streams{Streams: &fsmpb.StreamsAnswer{
			Refusals: []*fsmpb.ProxyRefusal{{Proxy: "p", Kind: kind, Reason: reason, Since: at, At: at}},
		}}}
	}
	rejects := stream("p", "10.0.0.1:1", 1, 0, &fsmpb.TypeReport{
		TypeUrl: fsm.TypeListener, RejectedVersion: "8-cd", RejectedDetail: "no such filter", RejectedAt: 3,
	})
	lacks := stream("p", "10.0.0.1:1", 1, 0)
	lacks.WaitingFor = "secret: tls, which does not exist"
	for name, c := range map[string]struct {
		fleet   string
		about   func(*fsmpb.ProxyReport_Connected)
		left    *fsmpb.ProxyReport
		answers []*fsmpb.Answer
		detail  string // empty: there is no problem
		next    string
	}{
		"none":             {answers: []*fsmpb.Answer{streams(stream("p", "10.0.0.1:1", 1, 1))}},
		"refused":          {left: left("connection lost", false), answers: []*fsmpb.Answer{refused("expired", "its certificate expired", time.Hour)}, detail: "by node cp-2: its certificate expired", next: "ecpctl bootstrap p --fleet edge "},
		"refused long ago": {left: left("connection lost", false), answers: []*fsmpb.Answer{refused("expired", "its certificate expired", -time.Hour)}, detail: "connection lost", next: "whether Envoy runs"},
		"expired":          {about: certified(-time.Minute), left: left("connection lost", false), detail: "its certificate expired at", next: "ecpctl bootstrap p"},
		"expires":          {about: certified(time.Hour), answers: []*fsmpb.Answer{streams(stream("p", "10.0.0.1:1", 1, 1))}, detail: "a certificate that expires at", next: "ecpctl bootstrap p"},
		"its node is gone": {left: left("node lost", true), detail: "node lost", next: "all nodes"},
		"no fleet":         {fleet: "egde", answers: []*fsmpb.Answer{streams(stream("p", "10.0.0.1:1", 1, 0))}, detail: `fleet "egde" does not exist. Did you mean "edge"?`, next: "ecpctl create fleet egde"},
		"rejects":          {answers: []*fsmpb.Answer{streams(rejects)}, detail: "it rejects listener: no such filter", next: "ecpctl proxies retry p"},
		"lacks":            {answers: []*fsmpb.Answer{streams(lacks)}, detail: "it waits for secret: tls, which does not exist", next: "create the missing resource"},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t).withFleet()
			r.change(cluster("web", ""))
			fleet := c.fleet
			if fleet == "" {
				fleet = "edge"
			}
			about := &fsmpb.ProxyReport_Connected{Fleet: fleet, Peer: "10.0.0.1:1", Protocol: "delta"}
			if c.about != nil {
				c.about(about)
			}
			reports := []*fsmpb.ProxyReport{{Tenant: "default", Id: "p", Stream: 1, Report: &fsmpb.ProxyReport_Connected_{Connected: about}}}
			if c.left != nil {
				reports = append(reports, c.left)
			}
			r.ledger.apply(&fsmpb.Command{Op: &fsmpb.Command_ReportProxies{ReportProxies: &fsmpb.ReportProxies{Node: "n1", NodeStart: 1, Batch: 1, Reports: reports}}})
			r.node.answers(c.answers...)
			got := decoded[wire.Proxy](r.get(proxiesPath+"/p"), 200)
			switch p := got.Problem; {
			case c.detail == "" && p != nil:
				t.Errorf("%+v", p)
			case c.detail != "" && (p == nil || !strings.Contains(p.Detail, c.detail) || !strings.Contains(p.Next, c.next)):
				t.Errorf("%+v", p)
			}
		})
	}
}
