package cluster

import (
	"fmt"
	"slices"
	"time"

	"github.com/org/envoy-control-plane/cluster/clusterpb"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// warnSkew is the difference between clocks from which the cluster's status has a warning. The alert
// ClockSkew has the same threshold.
const warnSkew = 5 * time.Second

// skew returns this node's clock minus the median clock of the other nodes. Of two middle clocks, the
// later one counts.
func (k *timekeeper) skew() time.Duration {
	var skews []time.Duration
	for _, clock := range k.readings.recent(k.n.deps.now()) {
		skews = append(skews, -clock.offset)
	}
	if len(skews) == 0 {
		return 0
	}
	slices.Sort(skews)
	return skews[(len(skews)-1)/2]
}

// timeAhead returns how far the log time is ahead of this node's clock if the node leads, and otherwise 0.
func (k *timekeeper) timeAhead() time.Duration {
	if !k.n.IsLeader() {
		return 0
	}
	return max(0, time.Unix(0, k.n.State().Stamp()).Sub(k.n.deps.now()))
}

// warnings reports a log time that is ahead by too little to stop writes. Rollouts still wait for it.
func (k *timekeeper) warnings() []string {
	ahead := k.timeAhead()
	if ahead <= warnSkew || ahead > k.n.cfg.MaxSkew {
		return nil
	}
	return []string{fmt.Sprintf("its clock is %s the timestamp of the last change, which delays rollouts: "+
		"if that clock is wrong, correct it; otherwise wait, or %s", aheadOrBehind(-ahead), k.rewindAdvice())}
}

// reportClocks marks the nodes whose clocks differ from the others. A node is unhealthy if the
// difference would keep it from leading. infos are the responses to the probe that the report is
// based on.
func (k *timekeeper) reportClocks(nodes []*fsmpb.NodeReport, infos map[string]*clusterpb.NodeInfo) {
	now := k.n.deps.now()
	silent := func(c serverClock) bool { return infos[c.serverID] == nil }
	clocks := slices.DeleteFunc(k.decidingClocks(now), silent)
	if len(clocks) == 0 {
		return
	}
	for _, clock := range slices.DeleteFunc(k.clocks(now), silent) {
		i := slices.IndexFunc(nodes, func(r *fsmpb.NodeReport) bool { return r.Id == nodeOf(clock.serverID) })
		if i < 0 {
			continue
		}
		node := nodes[i]
		if reason := clockDifference(clock, clocks, k.n.cfg.MaxSkew); reason != "" && node.Healthy {
			node.Healthy = false
			node.Reason = reason
		} else if warning := clockDifference(clock, clocks, warnSkew); warning != "" {
			node.Warnings = append(slices.Clone(node.Warnings), warning)
		}
	}
}

// clockDifference describes how a clock differs from the best supported ones, or returns "" if it is
// within tolerance of them.
func clockDifference(clock serverClock, clocks []serverClock, tolerance time.Duration) string {
	const remedy = `for example with "chronyc makestep"`
	best, disputed := bestSupported(clocks, tolerance)
	if !disputed {
		if clock.agrees(best[0], tolerance) {
			return ""
		}
		return fmt.Sprintf("its clock is %s the other nodes' clocks: correct it, %s", aheadOrBehind(clock.offset-best[0].offset), remedy)
	}
	for _, other := range best {
		if !clock.agrees(other, tolerance) {
			return fmt.Sprintf("its clock is %s the clock of %s, and no majority of clocks shows which is wrong: correct the wrong one, %s",
				aheadOrBehind(clock.offset-other.offset), nodeOf(other.serverID), remedy)
		}
	}
	return ""
}
