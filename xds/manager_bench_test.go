package xds

import (
	"fmt"
	"slices"
	"testing"
	"time"

	discoveryv3 "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/xds/content"
)

func managerNames(sites, digest int) (names []string) {
	for site := range sites {
		names = append(names, fmt.Sprintf("gateway/default/sites/site-%04d/manager@%016d", site, digest))
	}
	return names
}

// BenchmarkManagerSubscriptions measures the requests of one Envoy for its managers: at its start, when
// its sites double, and after a change to the Gateway, which replaces all managers. It includes the
// client's work. In the state-of-the-world protocol, the size of the requests alone is quadratic.
func BenchmarkManagerSubscriptions(b *testing.B) {
	for _, protocol := range []struct{ name, method string }{{"delta", adsDelta}, {"sotw", adsState}} {
		for _, sites := range []int{500, 5000} {
			for _, before := range []struct {
				name     string
				managers []string
			}{{"start", nil}, {"double", managerNames(sites/2, 2)}, {"change", managerNames(sites, 1)}} {
				b.Run(fmt.Sprintf("%s/%s/%d", protocol.name, before.name, sites), func(b *testing.B) {
					for range b.N {
						changeManagers(b, protocol.method, before.managers, managerNames(sites, 2))
					}
				})
			}
		}
	}
}

// changeManagers times a proxy's way from one sorted list of managers to another.
func changeManagers(b *testing.B, method string, before, after []string) {
	b.StopTimer()
	f := newFollowingFixture(b, func(c *Config) { c.GateTimeout, c.WarmingGrace = time.Hour, time.Nanosecond })
	f.replace(withManagers(b, 80, before...)...)
	c := f.connect(method)
	defer c.close()
	c.subscribe(fsm.TypeCluster)
	c.accept("cluster")
	c.subscribe(fsm.TypeListener)
	c.accept("listener l")
	if before != nil {
		c.subscribe(fsm.TypeExtension, before...)
		c.ack(c.next(), before...)
	}
	f.replace(withManagers(b, 81, after...)...)
	listeners := c.want("listener l")
	added, removed := content.Without(after, before), content.Without(before, after)
	all := slices.Concat(before, added)

	b.StartTimer()
	for i, name := range added {
		if c.delta {
			c.subscribe(fsm.TypeExtension, name)
		} else {
			c.subscribe(fsm.TypeExtension, all[:len(before)+i+1]...)
		}
	}
	c.ack(listeners)
	c.ack(c.next(), all...)
	for i, name := range removed { // the old filter chains have drained
		if c.delta {
			c.send(&discoveryv3.DeltaDiscoveryRequest{TypeUrl: fsm.TypeExtension, ResourceNamesUnsubscribe: []string{name}})
		} else {
			c.subscribe(fsm.TypeExtension, all[i+1:]...)
		}
	}
	c.subscribe(fsm.TypeScopedRoute) // its response shows that the node has handled all requests
	c.want("scoped_route")
	b.StopTimer()
}
