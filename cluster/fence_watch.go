package cluster

import (
	"context"
	"fmt"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/cluster/clusterpb"
	"github.com/org/envoy-control-plane/cluster/transport"
)

const (
	// recoveryCheckEvery is the usual pause between two rounds of watchRecoveries. Other nodes can
	// shorten it to minRecoveryCheckPause.
	recoveryCheckEvery    = time.Second
	minRecoveryCheckPause = 50 * time.Millisecond
	// tellFormerMembersFor is how long a recovered node dials its former members. Their addresses are
	// reassigned eventually, and a node that returns later still asks the members that it knows.
	tellFormerMembersFor = 30 * 24 * time.Hour
)

var errFenced = fmt.Errorf("%w: the node is fenced, so it gives up its Raft connections and its leadership", errRestart)

// recoveryWatcher is the state of watchRecoveries.
type recoveryWatcher struct {
	n  *Node
	rt *runtime
	// fenced is the result of the last round.
	fenced bool
	// saved is the content of recordsFile; nil if unknown.
	saved *clusterpb.RecoveryRecords
	// loggedAt is when the log last had the fence.
	loggedAt time.Time
}

// watchRecoveries exchanges notices of recoveries with the nodes on both sides of them, and maintains
// the fence. In a cluster that has a quorum and was never recovered, it sends nothing after the start.
func (n *Node) watchRecoveries(ctx context.Context) error {
	w := &recoveryWatcher{n: n, rt: n.rt.Load(), fenced: n.fenced()}
	if w.rt == nil {
		return nil // the node has stopped already
	}
	w.saved, _ = readRecoveryRecords(n.cfg.DataDir) // after an error, the file is written again
	if w.fenced && !n.ready.Load() {
		// The API still serves reads, so that an operator can sign in and save this node's state.
		if err := n.machine.applyFromDisk(w.rt.stores); err != nil {
			n.log.Error("cannot read the last committed state from disk", "error", err)
		}
	}
	for askMembers := true; ; {
		w.round(ctx, askMembers)
		if !pause(ctx, minRecoveryCheckPause) {
			return nil
		}
		select {
		case <-ctx.Done():
			return nil
		case <-n.fence.wake:
			askMembers = true
		case <-time.After(recoveryCheckEvery):
			// Without a quorum, the reason may be that other members are fenced.
			askMembers = len(n.fence.missedIDs()) > 0 || n.currentQuorumSpan() == nil
		}
	}
}

// round probes other nodes and acts on their responses.
func (w *recoveryWatcher) round(ctx context.Context, askMembers bool) {
	n := w.n
	servers := w.rt.servers()
	if len(servers) == 0 {
		// A node without data has nothing to fence, and chooses its cluster in bootstrapper.join.
		n.fence.forgetMissed()
		n.fence.decide(evidence{})
		return
	}
	// The node's shared connections will not do: it regularly closes those to non-members.
	peers := newPeers(w.rt.peers.dialer, n.addressesOf, n.deps.env.rpc)
	defer peers.close()
	asked := time.Now()
	infos := w.probe(ctx, peers, w.addresses(servers, askMembers))
	if ctx.Err() != nil {
		return
	}
	e := w.gather(infos, asked)
	w.reportFormerMembers(infos)
	if !askMembers && len(n.fence.missedIDs()) > 0 {
		return // the verdict needs the evidence of the other members, which the next round gathers
	}
	for _, recovery := range n.fence.decide(e) {
		n.log.Warn("ignoring a recovery as a trial: this cluster kept its quorum meanwhile, or an operator said so",
			"recovery", recovery)
	}
	w.save()
	w.enforce()
}

// addresses returns the hosts and Raft ports to probe.
func (w *recoveryWatcher) addresses(servers []raft.Server, askMembers bool) []string {
	n := w.n
	id := n.ident.get()
	var members []string
	for _, s := range servers {
		if string(s.ID) != n.ident.ServerID() {
			_, address := transport.SplitAddress(s.Address)
			members = append(members, address)
		}
	}
	var addresses []string
	if askMembers {
		addresses = slices.Clone(members)
	}
	for _, p := range n.performedRecoveries() {
		if age, _ := n.ageOf(p); age > tellFormerMembersFor {
			continue
		}
		for _, address := range p.FormerAddresses {
			if !slices.Contains(members, address) {
				addresses = append(addresses, address)
			}
		}
	}
	// Gossip finds nodes at other addresses, but it carries only a node's last recovery.
	for _, m := range w.rt.gossip.Members() {
		if m.Meta.ClusterId != id.ClusterId || slices.Contains(n.fence.ignoredIDs(), m.Meta.Recovery) {
			continue
		}
		if askMembers || !n.sharesHistory(m.Meta) {
			addresses = append(addresses, m.RaftAddress())
		}
	}
	slices.Sort(addresses)
	return slices.DeleteFunc(slices.Compact(addresses), func(address string) bool { return address == n.cfg.address() })
}

// probe sends this node's notices to the addresses. It returns the responses from nodes with this
// node's cluster id.
func (w *recoveryWatcher) probe(ctx context.Context, p *peers, addresses []string) []*clusterpb.NodeInfo {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	request := &clusterpb.ProbeRequest{RecoveryNotices: w.n.recoveryNotices()}
	responses := make([]*clusterpb.NodeInfo, len(addresses))
	var wg sync.WaitGroup
	for i, address := range addresses {
		wg.Go(func() {
			if client, err := p.clientOf("@" + address); err == nil {
				responses[i], _ = client.Probe(ctx, request) // lost nodes are expected to be silent
			}
		})
	}
	wg.Wait()
	return slices.DeleteFunc(responses, func(info *clusterpb.NodeInfo) bool {
		return info == nil || info.ClusterId != w.n.ident.ClusterID()
	})
}

// gather passes the recoveries in the responses to the fence, and returns the evidence about them.
func (w *recoveryWatcher) gather(infos []*clusterpb.NodeInfo, asked time.Time) evidence {
	n := w.n
	own := n.ident.get().Recoveries
	e := evidence{responding: []string{n.ident.ServerID()}}
	for _, info := range infos {
		n.fence.hear(info.RecoveryNotices, asked)
		switch {
		case slices.Equal(info.Recoveries, own):
			e.responding = append(e.responding, info.ServerId)
			e.ignored = append(e.ignored, info.IgnoredRecoveries...)
			n.quorum.merge(info.QuorumSpan, asked)
		case supersedes(info.Recoveries, own):
			// A node has no notice if it joined after the recovery, or runs an earlier release.
			n.fence.hear([]*clusterpb.RecoveryNotice{{
				Id: info.Recoveries[len(own)], ClusterId: info.ClusterId, Earlier: own,
				ServerId: info.ServerId, Address: info.Address,
			}}, asked)
		}
	}
	e.ignored = slices.DeleteFunc(e.ignored, func(recovery string) bool { return !recoveryIDs.MatchString(recovery) })
	for _, recovery := range n.fence.missedIDs() {
		if _, err := os.Stat(ignoreFile(n.cfg.DataDir, recovery)); err == nil {
			e.ignored = append(e.ignored, recovery)
		}
	}
	n.checkQuorum()
	e.now = time.Now()
	e.span = n.quorum.get(e.now)
	return e
}

// save updates recordsFile. After an error, such as a full disk, the next round tries again.
func (w *recoveryWatcher) save() {
	dir := w.n.cfg.DataDir
	records := w.n.fence.records()
	if proto.Equal(records, w.saved) {
		return
	}
	if err := writeRecoveryRecords(dir, records); err != nil {
		w.n.log.Error("cannot store the verdict on a recovery, so a restart would forget it", "error", err)
		return
	}
	w.saved = records
	for _, recovery := range records.Ignored {
		_ = os.Remove(ignoreFile(dir, recovery)) // it exists only where an operator has decided
	}
}

// enforce logs the state of the fence, and takes a newly fenced node out of Raft.
func (w *recoveryWatcher) enforce() {
	n := w.n
	was := w.fenced
	w.fenced = n.fenced()
	if was && !w.fenced {
		n.log.Info("this node is no longer fenced")
	}
	if !w.fenced {
		return
	}
	if !was || time.Since(w.loggedAt) > time.Minute {
		n.log.Error("this node is fenced", "reason", n.fencedReason())
		w.loggedAt = time.Now()
	}
	if !was && n.failed.Load() == nil { // a node with a failed disk has left Raft already
		n.fail(errFenced)
	}
}

// reportFormerMembers updates the warnings about nodes that run with data from before a recovery.
func (w *recoveryWatcher) reportFormerMembers(infos []*clusterpb.NodeInfo) {
	own := w.n.ident.get().Recoveries
	var warnings []string
	for _, info := range infos {
		if info.Configured && supersedes(own, info.Recoveries) {
			warnings = append(warnings, formerMemberWarning(info, own[len(info.Recoveries)]))
		}
	}
	slices.Sort(warnings)
	warnings = slices.Compact(warnings) // a node may have several addresses
	before := w.n.formerMemberWarnings()
	w.n.fence.formerMembers.Store(&warnings)
	for _, warning := range warnings {
		if !slices.Contains(before, warning) {
			w.n.log.Warn("a former member is running with data from before the recovery", "reason", warning)
		}
	}
}

func formerMemberWarning(info *clusterpb.NodeInfo, recovery string) string {
	who := fmt.Sprintf("former member %s at %s", nodeOf(info.ServerId), info.Address)
	switch {
	case info.Fenced:
		return fmt.Sprintf("%s is fenced: %s", who, info.Reason)
	case slices.Contains(info.IgnoredRecoveries, recovery):
		return fmt.Sprintf("%s treats recovery %s as a trial, and accepts writes and proxies. If it was a trial, stop "+
			"the recovered cluster when you are done. Otherwise, stop all former members, move their data "+
			"directories aside and start them again", who, recovery)
	}
	return fmt.Sprintf("%s has data from before recovery %s, and may accept writes and proxies. Unless the recovery "+
		"was a trial, back up and stop that node, move its data directory aside and start it again", who, recovery)
}

// formerMemberWarnings returns the warnings of reportFormerMembers. The caller must not modify them.
func (n *Node) formerMemberWarnings() []string {
	if warnings := n.fence.formerMembers.Load(); warnings != nil {
		return *warnings
	}
	return nil
}

// recoveryNotices describes the recoveries that were performed on this node's data, and those that
// fence it.
func (n *Node) recoveryNotices() []*clusterpb.RecoveryNotice {
	notices := n.fence.fenceNotices()
	for _, p := range n.performedRecoveries() {
		notice := proto.CloneOf(p.Notice)
		notice.ServerId = n.ident.ServerID()
		notice.Address = n.cfg.address()
		if age, known := n.ageOf(p); known {
			notice.Age = new(int64(age))
		}
		notices = append(notices, notice)
	}
	return notices
}

// performedRecoveries leaves out the recoveries that were interrupted before they took effect.
func (n *Node) performedRecoveries() (performed []*clusterpb.RecoveryRecords_Performed) {
	for _, p := range n.fence.performed {
		if slices.Contains(n.ident.get().Recoveries, p.GetNotice().GetId()) {
			performed = append(performed, p)
		}
	}
	return performed
}

// ageOf returns the time since a recovery by this machine's clock. An age that is too low could make a
// real recovery pass for a trial, so it is unknown if the clock was set back to before the recovery,
// and it never grows more slowly than the monotonic clock.
func (n *Node) ageOf(p *clusterpb.RecoveryRecords_Performed) (age time.Duration, known bool) {
	at := time.Unix(0, p.At)
	atStart := n.fence.startClock.Sub(at)
	return max(atStart+time.Since(n.start), n.deps.now().Sub(at)), atStart >= 0
}
