//go:build full

package cluster

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/internal/test/short"
)

// TestSimulationFinds breaks an assumption of the nodes, or a duty of the clients, in
// ways that only few schedules reveal, and expects the simulation to find it.
//
// Some mistakes show too rarely for the simulation, such as a vote that is stored in two writes, or a
// transfer that is stuck. They have tests of their own: TestCrashInAVoteGivesNoSecondVote,
// TestStuckTransferDoesNotStopWrites.
func TestSimulationFinds(t *testing.T) {
	short.Soak(t)
	for name, broken := range map[string]func(p *simPlan, seed uint64){
		"a disk that loses a synced vote": func(p *simPlan, seed uint64) {
			p.forgets = "vote"
			p.elections(seed)
		},
		"a disk that loses synced entries": func(p *simPlan, _ uint64) { p.forgets = "log" },
		"a retry under another key":        func(p *simPlan, _ uint64) { p.freshKeys = true },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			for seed := range uint64(2000) {
				plan := planOf(seed)
				broken(&plan, seed)
				if err := simulate(t, seed, plan, t.TempDir()); err != nil {
					t.Logf("schedule %d: %v", seed, err)
					return
				}
			}
			t.Error("not found")
		})
	}
}

// elections makes a schedule with many elections. Votes take long, and one node crashes again and again meanwhile.
func (p *simPlan) elections(seed uint64) {
	r := rand.New(rand.NewPCG(seed, 3))
	p.hosts, p.founders, p.steps = 3, 3, nil
	for i := range 3 {
		p.steps = append(p.steps, simStep{fault: faultNamed("slow network"), target: i, hold: 20 * time.Second})
	}
	for range 10 {
		p.steps = append(p.steps, simStep{fault: faultNamed("crash of all"), after: 700 * time.Millisecond, hold: 5 * time.Millisecond})
		for range 6 {
			pause := 100*time.Millisecond + time.Duration(r.Int64N(int64(200*time.Millisecond)))
			p.steps = append(p.steps, simStep{fault: faultNamed("crash"), target: 2, after: pause, hold: 5 * time.Millisecond})
		}
	}
}
