package cluster

import (
	"net"
	"strconv"
	"strings"
	"testing"
	"time"
)

func plannedTrial(t *testing.T, s *site, token string, voters ...string) *Recovery {
	t.Helper()
	all, err := ParseVoters(voters)
	must(t, err)
	r, err := PlanTrialRecovery(s.cfg.DataDir, all, token)
	must(t, err)
	return r
}

// After its restart, the original has no evidence of a quorum during the recovery.
func TestTrialNeverFencesTheOriginal(t *testing.T) {
	simulated(t, func(t *testing.T) {
		sites, copied := clusterWithCopy(t, 1)
		recoverAlone(t, copied) // --trial was forgotten at first
		time.Sleep(time.Second)
		must(t, plannedTrial(t, copied, "", voter(copied)).Do(logger(t, "copy")))
		time.Sleep(time.Second)
		recoverAlone(t, copied) // a later epoch of the trial
		killAll(sites)
		time.Sleep(time.Minute)
		upAll(sites)
		copied.up()
		stayHealthy(t, sites)
		awaitReady(t, copied)
		if !hasTenant(copied.node, "before") || !belongsToTrial(copied.node.info()) {
			t.Errorf("the copy: %v", copied.node.info())
		}
	})
}

func TestTrialRecruitsOnlyItsOwnNodes(t *testing.T) {
	simulated(t, func(t *testing.T) {
		sites, copied := clusterWithCopy(t, 3)
		original := sites[0].node.ident.ClusterID()
		r := plannedTrial(t, copied, "", voter(copied))
		must(t, r.Do(logger(t, "copy")))
		killAll(sites)
		empty := sites[2]
		empty.wipe()
		joining(empty)
		empty.up()
		copied.up()
		time.Sleep(15 * time.Second)
		upAll(sites[:2])
		time.Sleep(successionAfter)
		awaitReady(t, sites...)
		if got := empty.node.ident.ClusterID(); got != original {
			t.Fatalf("a node of cluster %s has joined %s", original, got)
		}
		if reason := empty.node.duplicateReason("n1"); reason != "" {
			t.Error(reason)
		}

		added := newSites(t, 1, func(_ int, c *Config, _ *Deps) {
			c.NodeID = "n9"
			c.Join = []string{net.JoinHostPort(copied.cfg.Advertise, strconv.Itoa(copied.cfg.GossipPort))}
			c.BootstrapExpect = 0
		})[0]
		added.up()
		awaitReady(t, added)
		if got := added.node.ident.ClusterID(); got != r.ID {
			t.Errorf("a node of trial %s has joined %s", r.ID, got)
		}
	})
}

func TestInterruptedTrialWithSeveralVoters(t *testing.T) {
	simulated(t, func(t *testing.T) {
		d := newDisaster(t, 3, 2)
		one, two := d.survivors[0], d.survivors[1]
		both := []string{voter(one), voter(two)}
		r := plannedTrial(t, one, "", both...)
		if _, err := planned(two, r.Token, both...); err == nil || !strings.Contains(err.Error(), "--trial") {
			t.Errorf("the second voter without --trial: %v", err)
		}
		interrupt(t, r, "decided")
		interrupt(t, plannedTrial(t, two, r.Token, both...), "placed")
		if again := recoverSite(t, two, "", both...); !again.Trial {
			t.Error("the interrupted recovery is no longer a trial")
		}
		upAll(d.survivors)
		awaitReady(t, d.survivors...)
		for _, s := range d.survivors {
			if id := s.node.State().Identity(); !id.Trial || id.ClusterId != r.ID || id.Epoch != r.ID {
				t.Errorf("identity %v", id)
			}
		}

		plain, err := planned(d.lost[0], "", voter(d.lost[0]))
		must(t, err)
		interrupt(t, plain, "decided")
		if _, err := PlanTrialRecovery(plain.Dir, nil, ""); err == nil || !strings.Contains(err.Error(), "not a trial") {
			t.Errorf("--trial after an interrupted recovery: %v", err)
		}
	})
}
