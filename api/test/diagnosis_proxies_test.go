package api_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// population connects and disconnects the proxies of the fleet edge.
type population struct {
	*rig

	batch   uint64
	streams map[string]uint64
}

func newPopulation(t *testing.T) *population {
	r := newRig(t, withoutNetwork, new(diagnosed).install).withFleet()
	return &population{rig: r, streams: map[string]uint64{}}
}

func (p *population) report(r *fsmpb.ProxyReport) {
	p.batch++
	r.Tenant = "default"
	r.Stream = p.streams[r.Id]
	report(p.t, p.ledger, p.batch, r)
}

// arrive connects proxies, and returns their IDs.
func (p *population) arrive(prefix string, count int, zone, build string) (ids []string) {
	for i := range count {
		id := fmt.Sprintf("%s-%02d", prefix, i)
		ids = append(ids, id)
		p.streams[id] = p.batch + 1
		about := &fsmpb.ProxyReport_Connected{Fleet: "edge", Build: build, Locality: &fsmpb.Locality{Zone: zone}}
		p.report(&fsmpb.ProxyReport{Id: id, Report: &fsmpb.ProxyReport_Connected_{Connected: about}})
	}
	return ids
}

func (p *population) depart(ids ...string) {
	for _, id := range ids {
		p.report(&fsmpb.ProxyReport{Id: id, Report: &fsmpb.ProxyReport_Disconnected_{Disconnected: &fsmpb.ProxyReport_Disconnected{}}})
	}
}

func TestProblemsOfLostZone(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const lost = "warning ProxiesLost edge"
		p := newPopulation(t)
		p.arrive("a", 3, "a", "")
		large := p.arrive("b", 10, "zone b", "")
		small := p.arrive("c", 9, "c", "")
		time.Sleep(time.Hour)
		p.depart(large...)
		p.get(problemsPath).lists() // they may be restarting
		p.depart(small...)
		time.Sleep(time.Minute)
		p.get(problemsPath).lists(lost, lost)

		time.Sleep(24 * time.Hour)
		contains(t, p.get(problemsPath).lists(lost), "10 proxies", "ecpctl proxies delete --fleet edge --zone 'zone b'")
		p.arrive("moved", 9+4, "a", "")
		time.Sleep(10 * time.Minute)
		contains(t, p.get(problemsPath).lists(lost), "6 proxies")

		for _, id := range large {
			p.delete("/api/v1/tenants/default/proxies/" + id).is(200)
		}
		p.get(problemsPath).lists()
	})
}
