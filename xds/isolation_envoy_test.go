//go:build full

package xds

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	endpointv3 "github.com/envoyproxy/go-control-plane/envoy/config/endpoint/v3"
	tlsv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/transport_sockets/tls/v3"
	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/test/neighbours"
	"github.com/org/envoy-control-plane/internal/test/short"
	"github.com/org/envoy-control-plane/internal/test/testkit"
	"github.com/org/envoy-control-plane/xds/content"
)

// neighbourhood is a fleet of independent sites.
type neighbourhood struct {
	*fixture

	sites []*neighbours.Site
	// stored has the bodies of the endpoints and secrets, by type and name.
	stored map[string]string
}

func newNeighbourhood(t *testing.T) *neighbourhood {
	f := newSocketFixture(t)
	f.begin("e")
	return &neighbourhood{fixture: f, sites: neighbours.New(t), stored: map[string]string{}}
}

// apply stores the sites, and returns the revision.
func (n *neighbourhood) apply() uint64 {
	var resources []*fsmpb.Resource
	for _, site := range n.sites {
		for _, url := range neighbours.Types {
			res := site.Resource(url)
			switch {
			case !content.KindOf(url).Live:
				resources = append(resources, res)
			case n.stored[url+site.Name] == string(res.Body):
			case url == fsm.TypeSecret:
				secret := &tlsv3.Secret{}
				check(n.t, proto.Unmarshal(res.Body, secret))
				n.putSecret("k1", secret)
			default:
				endpoints := &endpointv3.ClusterLoadAssignment{}
				check(n.t, proto.Unmarshal(res.Body, endpoints))
				n.putEndpoints("default", site.Name, endpoints)
			}
			n.stored[url+site.Name] = string(res.Body)
		}
	}
	return n.replace(resources...)
}

// spread passes all steps of a rollout.
func (n *neighbourhood) spread(revision uint64) {
	n.t.Helper()
	testkit.Until(n.t, "the reports are stored", n.server.reporter.idle)
	for range 10 {
		if fleet, _ := n.current().Fleet("default", "web"); fleet.Proof.Spread == revision {
			return
		}
		n.advance()
	}
	rollout, _ := n.current().Rollout("default", "web", revision)
	n.t.Fatalf("the rollout does not complete: %v", rollout)
}

// deliver applies the sites, and expects the change to succeed.
func (n *neighbourhood) deliver() uint64 {
	n.t.Helper()
	revision := n.apply()
	n.wantVerdict(revision, fsmpb.ProxySync_SYNCED)
	neighbours.WantServed(n.sites)
	n.spread(revision)
	return revision
}

// wantFailure waits until the state has failed a rollout, or the leader would.
func (n *neighbourhood) wantFailure(revision uint64) {
	n.t.Helper()
	testkit.Until(n.t, "the rollout fails", func() bool {
		rollout, _ := n.current().Rollout("default", "web", revision)
		return rollout.State == fsmpb.Rollout_DEGRADED || n.settled(revision).State == fsmpb.ProxySync_REJECTED
	})
	testkit.Until(n.t, "the reports are stored", n.server.reporter.idle)
}

// wantBlamed waits until the stream and the state both name a site's rejected resource.
func (n *neighbourhood) wantBlamed(site *neighbours.Site) {
	n.t.Helper()
	testkit.Eventually(n.t, "the rejection of "+site.Name, func() error {
		got, stored := n.settled(0), n.proxy("p1").GetRejections()
		isNamed := got.RejectedType == site.Broken && strings.Contains(got.RejectedDetail, site.Name)
		if !isNamed || len(stored) != 1 || !slices.Contains(stored[0].Resources, site.Name) {
			return fmt.Errorf("got %v, and %v in the state", got, stored)
		}
		return nil
	})
}

// The agent's package ads has the cold starts from its cache.
func TestStandingRejection(t *testing.T) {
	for i, url := range neighbours.Types {
		for _, p := range []content.Protocol{content.StateOfTheWorld, content.Delta} {
			if short.Soaking() || i%2 == int(p) {
				t.Run(fsm.ShortType(url)+"/"+p.String(), func(t *testing.T) { testStandingRejection(t, url, p) })
			}
		}
	}
}

func testStandingRejection(t *testing.T, url string, p content.Protocol) {
	n := newNeighbourhood(t)
	broken, other := n.sites[4], n.sites[7]
	broken.Broken = url
	n.spread(n.apply())

	t.Log("a first start")
	envoy := startEnvoy(t, p, n.address)
	neighbours.WantServed(n.sites)
	n.wantBlamed(broken)

	t.Log("a restart")
	check(t, envoy.Stop(t.Context()))
	startEnvoy(t, p, n.address)
	neighbours.WantServed(n.sites)
	n.wantBlamed(broken)

	t.Log("an unrelated change and a removal")
	removed := n.sites[0]
	n.sites = n.sites[1:]
	other.Version++
	revision := n.deliver()
	testkit.Until(t, "the removed site is closed", func() bool { return removed.Get() != nil })
	n.wantBlamed(broken)

	t.Log("a renewal, and a new stream")
	other.Renew()
	n.deliver()
	n.reconnect()
	n.wantVerdict(revision, fsmpb.ProxySync_SYNCED)
	n.wantBlamed(broken)

	t.Log("a new site, and the removal of another")
	n.sites[0] = removed
	n.deliver()
	n.wantBlamed(broken)

	t.Log("a bad change")
	other.Version++
	if url == fsm.TypeSecret {
		n.apply() // a secret that is older than the revision would be a standing rejection
	}
	other.Broken = url
	n.wantFailure(n.apply())
	other.Broken = ""
	other.Version++
	n.deliver()
	n.wantBlamed(broken)

	t.Log("a change of the broken site")
	broken.Version++
	n.wantFailure(n.apply())
	n.wantBlamed(broken)

	t.Log("the repair or deletion")
	broken.Broken = ""
	broken.Version++
	if p == content.Delta {
		n.sites = slices.DeleteFunc(n.sites, func(s *neighbours.Site) bool { return s == broken })
	}
	n.deliver()
	testkit.Until(t, "the recovery", func() bool {
		return n.settled(0).State == fsmpb.ProxySync_SYNCED && len(n.proxy("p1").GetRejections()) == 0
	})
}

func TestPortsSwappedWhileOffline(t *testing.T) {
	bothEnvoys(t, func(t *testing.T, p content.Protocol) {
		n := newNeighbourhood(t)
		n.sites = n.sites[:3]
		d := startDetour(t, n.address)
		startEnvoy(t, p, d.address)
		n.deliver()
		d.redirect("")
		testkit.Until(t, "it is offline", func() bool { return n.server.Streams() == 0 })
		n.sites[0].Port, n.sites[1].Port = n.sites[1].Port, n.sites[0].Port
		revision := n.apply()
		n.spread(revision)
		d.redirect(n.address)
		n.wantVerdict(revision, fsmpb.ProxySync_SYNCED)
		neighbours.WantServed(n.sites)
	})
}
