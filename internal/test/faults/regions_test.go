//go:build full

package faults

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/internal/test/history"
	"github.com/org/envoy-control-plane/internal/test/load"
	"github.com/org/envoy-control-plane/internal/test/short"
)

// outage is a way to lose a region.
type outage struct {
	name string
	// cut reports whether the packets from host a to host b are lost.
	cut func(region, a, b int) bool
	// kills means that the region's node is killed, and starts again afterwards.
	kills bool
	// strands means that the region's proxies reach no node with a quorum.
	strands bool
	// hold prolongs the outage.
	hold time.Duration
}

// outages returns those of the current tier. The soak's last long enough for the cluster to give up
// on the lost node and its proxies.
func outages() []outage {
	powerLoss := outage{
		name: "the node loses power", kills: true,
		cut: func(region, a, b int) bool { return a == region || b == region },
	}
	if !short.Soaking() {
		return []outage{powerLoss}
	}
	powerLoss.hold = time.Minute
	return []outage{powerLoss, {
		name: "the node reaches no other node", hold: time.Minute,
		cut: func(region, a, b int) bool { return max(a, b) < size && (a == region || b == region) },
	}, {
		name: "the whole region is cut off", strands: true, hold: time.Minute,
		cut: func(region, a, b int) bool { return (regionOfHost(a) == region) != (regionOfHost(b) == region) },
	}}
}

// Each region is lost in turn, while clients write and read on all nodes. Writes resume, the proxies
// get a change from the other regions, and they return afterwards. At the end, every acknowledged
// write is on all nodes and in Postgres. The test logs the times, but does not judge them.
func TestRegionsAreLostInTurn(t *testing.T) {
	r := startRegions(t)
	r.awaitProxiesInTheirRegions(0)
	h := history.New()
	users := make([]*load.Client, size)
	for i := range users {
		users[i] = load.New(load.Options{
			ID: i, Seed: r.seed, URLs: r.urls, History: h, AttemptTime: attemptTime, Broken: t.Errorf,
		})
	}
	for round, o := range outages() {
		run(r.cluster, users, round, func() {
			for remaining := []int{0, 1, 2}; len(remaining) > 0; {
				leader, err := r.leader()
				r.must(err)
				next := max(0, slices.Index(remaining, leader)) // the leader's region is the hardest loss
				r.lose(remaining[next], o, remaining[next] == leader)
				remaining = slices.Delete(remaining, next, next+1)
			}
		})
	}
}

// lose takes a region away and brings it back.
func (r *regions) lose(region int, o outage, leads bool) {
	others := []int{(region + 1) % size, (region + 2) % size}
	since := time.Now()
	note := func(event string) {
		text := fmt.Sprintf("%s (leader: %t), %s: %s after %.1f s",
			regionName(region), leads, o.name, event, time.Since(since).Seconds())
		r.t.Log(text)
		r.trace.Note("%s", text)
	}
	r.must(r.net.cut(func(a, b int) bool { return o.cut(region, a, b) }))
	if o.kills {
		r.nodes[region].Kill()
	}
	r.awaitWrites(others)
	note("writes resume")
	if !o.strands {
		r.awaitPlacement(others[0], "the proxies leave the lost node", func(_ *regionalProxy, nodes []string) bool {
			return slices.ContainsFunc(nodes, func(node string) bool { return node != nodeID(region) })
		})
		note("the proxies use other regions")
	}
	r.change(others[0])
	r.awaitChangeIn(others...)
	if !o.strands {
		r.awaitChangeIn(region)
	}
	note("the proxies have a new change")
	time.Sleep(o.hold)

	since = time.Now()
	r.must(errors.Join(r.net.heal(), r.startAll()))
	r.awaitProxiesInTheirRegions(others[0])
	note("the proxies are back")
	r.awaitChangeIn(region)
	r.must(r.steady())
}

// awaitWrites waits until each of these nodes has acknowledged a write. The attempts overlap,
// because one that was forwarded to a lost leader may hang after the next leader was elected.
func (r *regions) awaitWrites(nodes []int) {
	var acknowledged [size]atomic.Bool
	var running sync.WaitGroup
	r.t.Cleanup(running.Wait)
	r.must(within(patience, "writes resume", func() (err error) {
		for _, i := range nodes {
			if acknowledged[i].Load() {
				continue
			}
			err = fmt.Errorf("%s has acknowledged none", nodeID(i))
			running.Go(func() {
				if r.write(i) == nil {
					acknowledged[i].Store(true)
				}
			})
		}
		return err
	}))
}
