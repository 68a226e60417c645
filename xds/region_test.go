package xds

import (
	"slices"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

func TestProxiesMoveToTheirRegion(t *testing.T) {
	simulated(t, func(t *testing.T) {
		w := newWorld(t, "eu", "eu", "us", "us", "ap", "ap")
		for _, region := range []string{"eu", "us", "ap"} {
			w.add(4, region, inTurn(0, 1, 2, 3, 4, 5))
		}
		w.wantHome(time.Minute)

		// Each failover gets quick tries, however many there were before.
		for range 2 * quickTries {
			w.nodes[4].SetDraining(true, time.Second)
			w.nodes[5].SetDraining(true, time.Second)
			time.Sleep(10 * time.Second)
			if n := w.movesIn(time.Minute); n != 0 || w.away() != 4 {
				t.Fatalf("%d moves while a region has no open node; the nodes have %v streams", n, w.streams())
			}
			w.nodes[5].SetDraining(false, 0)
			w.wantHome(30 * time.Second)
		}
	})
}

func TestProxiesBehindOneAddressMoveToTheirRegion(t *testing.T) {
	simulated(t, func(t *testing.T) {
		w := newWorld(t, "eu", "us", "ap")
		balancer := w.oneAddress()
		for _, region := range []string{"eu", "us", "ap"} {
			w.add(15, region, balancer)
		}
		// Each try succeeds with a probability of a third, so a few proxies need many tries.
		time.Sleep(time.Minute)
		if n := w.away(); n > len(w.proxies)/4 {
			t.Errorf("after a minute, %d of %d proxies are outside their region", n, len(w.proxies))
		}
		for began := time.Now(); w.away() > 0 && time.Since(began) < 24*time.Hour; {
			time.Sleep(time.Minute)
		}
		w.wantHome(0)
	})
}

func TestProxyThatCannotReachItsRegionIsMovedEverLess(t *testing.T) {
	simulated(t, func(t *testing.T) {
		w := newWorld(t, "eu", "us")
		w.add(1, "eu", inTurn(1))
		if n := w.movesIn(20 * time.Second); n != quickTries {
			t.Fatalf("%d quick tries, want %d", n, quickTries)
		}
		time.Sleep(40 * time.Second)
		for period := time.Minute; period <= 16*time.Minute; period *= 2 {
			if n := w.movesIn(period); n != 1 {
				t.Fatalf("%d tries in the second half of %s, want 1", n, 2*period)
			}
		}

		w.nodes[0].SetDraining(true, time.Second)
		time.Sleep(5 * time.Second)
		w.nodes[0].SetDraining(false, 0)
		if n := w.movesIn(15 * time.Second); n != quickTries {
			t.Fatalf("%d quick tries after the region's node reopened, want %d", n, quickTries)
		}
	})
}

// A proxy can lose its connection although its node stays open.
func TestProxyThatReachedItsRegionGetsQuickTriesAgain(t *testing.T) {
	simulated(t, func(t *testing.T) {
		w := newWorld(t, "eu", "us")
		w.add(1, "eu", inTurn(1, 1, 0))
		for range 2 * quickTries {
			w.wantHome(20 * time.Second)
			w.nodes[0].tracked()[0].end(errDraining())
		}
	})
}

func TestUnequalRegionsCauseNoMoves(t *testing.T) {
	simulated(t, func(t *testing.T) {
		w := newWorld(t, "eu", "us", "ap")
		w.add(50, "eu", inTurn(0, 1, 2))
		w.add(5, "us", inTurn(1, 2, 0))
		w.add(5, "ap", inTurn(2, 0, 1))
		if n := w.movesIn(2 * time.Minute); n != 0 {
			t.Errorf("%d moves; the nodes have %v streams", n, w.streams())
		}
	})
}

func TestNodesOfARegionShareItsProxies(t *testing.T) {
	simulated(t, func(t *testing.T) {
		w := newWorld(t, "eu", "us", "eu")
		w.add(50, "eu", inTurn(0, 1, 2))
		w.add(5, "us", inTurn(1, 2, 0))
		w.wantHome(time.Minute)
		if got := w.streams(); got[0] > 25+minMargin || got[0] < 25 {
			t.Errorf("the nodes have %v streams", got)
		}
	})
}

func TestProxiesWithoutAHomeAreBalancedAcrossRegions(t *testing.T) {
	t.Parallel()
	for name, region := range map[string]string{"no region": "", "a region without nodes": "sa"} {
		t.Run(name, func(t *testing.T) {
			simulated(t, func(t *testing.T) {
				w := newWorld(t, "eu", "us", "ap")
				w.nodes[1].SetDraining(true, time.Second)
				w.nodes[2].SetDraining(true, time.Second)
				w.add(90, region, inTurn(0, 1, 2))
				time.Sleep(10 * time.Second)
				w.nodes[1].SetDraining(false, 0)
				w.nodes[2].SetDraining(false, 0)
				time.Sleep(3 * time.Minute)
				if got := w.streams(); slices.Max(got) > 30+minMargin {
					t.Errorf("the nodes have %v streams", got)
				}
				if n := w.movesIn(2 * stickyFor); n != 0 {
					t.Errorf("%d more moves", n)
				}
			})
		})
	}
}

// The first region's nodes stay above the cluster's share, even after the proxies without a home have left.
func TestBalancingAcrossRegionsLeavesProxiesAtHome(t *testing.T) {
	simulated(t, func(t *testing.T) {
		w := newWorld(t, "eu", "us", "ap")
		w.add(45, "eu", inTurn(0, 1, 2))
		w.add(15, "", inTurn(0, 1, 2))
		w.add(10, "us", inTurn(0, 2, 1))
		time.Sleep(3 * time.Minute)
		if got := w.streams(); got[0] != 45 || w.away() != 15 {
			t.Errorf("%d proxies are away, and the nodes have %v streams", w.away(), got)
		}
		if n := w.movesIn(2 * stickyFor); n != 0 {
			t.Errorf("%d more moves", n)
		}
		w.lock.Lock()
		defer w.lock.Unlock()
		if slices.ContainsFunc(w.proxies[:45], func(p *roamer) bool { return p.moves > 0 }) {
			t.Error("a proxy was moved out of its region")
		}
	})
}

// Moves within a region, to a region and across regions all end, also after a region's outage.
func TestAllKindsOfMovesComeToRest(t *testing.T) {
	simulated(t, func(t *testing.T) {
		w := newWorld(t, "eu", "eu", "us", "ap")
		w.add(40, "eu", inTurn(0, 1, 2, 3))
		w.add(30, "us", inTurn(0, 1, 2, 3))
		w.add(30, "", inTurn(0, 1, 2, 3))
		for _, isDown := range []bool{false, true, false} {
			w.nodes[2].SetDraining(isDown, time.Second)
			time.Sleep(stickyFor + 3*time.Minute)
			if n := w.movesIn(stickyFor + time.Minute); n != 0 || !isDown && w.away() != 30 {
				t.Fatalf("%d more moves, %d proxies are away, and the nodes have %v streams", n, w.away(), w.streams())
			}
		}
	})
}

func TestRegionTakesTwiceTheFairShare(t *testing.T) {
	simulated(t, func(t *testing.T) {
		w := newWorld(t, "eu", "us", "ap", "sa")
		w.add(20, "eu", inTurn(1, 0))
		w.add(20, "eu", inTurn(2, 0))
		w.add(20, "eu", inTurn(3, 0))
		// Three nodes each move one proxy a second.
		time.Sleep(time.Minute)
		const limit, unseen = 2 * 60 / 4, 3 * int(gossipDelay/balanceEvery)
		if got := w.streams(); got[0] < limit-unseen || got[0] > limit+unseen {
			t.Errorf("the nodes have %v streams, want about %d on the first", got, limit)
		}
		if n := w.movesIn(time.Minute); n != 0 {
			t.Errorf("%d moves towards a full node", n)
		}
	})
}

func TestMovesToARegionKeepTheRateOfBalancing(t *testing.T) {
	simulated(t, func(t *testing.T) {
		w := newWorld(t, "eu", "us")
		w.add(30, "eu", inTurn(1, 0))
		for range 60 {
			if n := w.movesIn(balanceEvery); n > 1 {
				t.Fatalf("%d moves in one interval", n)
			}
		}
		w.wantHome(0)
	})
}

func TestProxiesThatStayWhereTheyAre(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name    string
		balance bool
		nodes   []string
		proxy   string
	}{
		{"balancing is off", false, []string{"us", "eu"}, "eu"},
		{"the proxy has no region", true, []string{"us", "eu", ""}, ""},
		{"its region has no node", true, []string{"us", "ap"}, "eu"},
		{"no node has a region", true, []string{"", ""}, "eu"},
		{"its node may be in its region", true, []string{"", "eu"}, "eu"},
	} {
		t.Run(c.name, func(t *testing.T) {
			simulated(t, func(t *testing.T) {
				w := newWorldWith(t, Config{Balance: c.balance}, c.nodes...)
				w.add(3, c.proxy, inTurn(0, 1))
				if n := w.movesIn(time.Minute); n != 0 || w.streams()[0] != 3 {
					t.Errorf("%d moves; the nodes have %v streams", n, w.streams())
				}
			})
		})
	}
}

func TestMoveToARegionWaitsForARolloutStep(t *testing.T) {
	simulated(t, func(t *testing.T) {
		w := newWorld(t, "eu", "us")
		w.add(3, "eu", inTurn(1, 0))
		time.Sleep(time.Second)
		w.advance()
		w.replace(cluster(t, "a", 2))
		if n := w.movesIn(time.Minute); n != 0 {
			t.Fatalf("%d moves during a step", n)
		}
		w.verdict(fsmpb.RolloutVerdict_PAUSE)
		w.wantHome(10 * time.Second)
	})
}

// Without a quorum, a node cannot learn the result of a try.
func TestProxyIsMovedOnceWithoutAQuorum(t *testing.T) {
	simulated(t, func(t *testing.T) {
		w := newWorld(t, "eu", "us")
		w.add(1, "eu", inTurn(1))
		time.Sleep(time.Second)
		w.mu.Lock()
		w.down = true
		w.mu.Unlock()
		if n := w.movesIn(2 * time.Minute); n != 1 {
			t.Errorf("%d moves, want 1", n)
		}
	})
}

// A cluster in one region balances exactly like one without regions, and so does a node without a
// region.
func TestBalancingInOneRegionIsUnchanged(t *testing.T) {
	t.Parallel()
	for _, streams := range [][]int{{3000, 0, 0}, {40, 0, 0}, {1101, 1000, 899}, {0, 3000, 0}} {
		want := streamsToMove(loadsOf(streams), "a")
		for _, regions := range [][]string{{"eu", "eu", "eu"}, {"", "eu", "us"}} {
			loads := loadsOf(streams)
			for i := range loads {
				loads[i].Region = regions[i]
			}
			if got := streamsToMove(loads, "a"); got != want {
				t.Errorf("%v in %q: %d streams move, want %d", streams, regions, got, want)
			}
		}
	}
}
