package cluster

import (
	"context"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/cluster/clusterpb"
	"github.com/org/envoy-control-plane/fsm"
)

// fence keeps the nodes that were down during a Recovery from forming a second cluster when they
// return. A fenced node takes no part in Raft, is not ready, and refuses writes, also after a restart.
// An operator then either replaces its data or declares the recovery a trial, see IgnoreRecovery.
//
// A trial recovery on a copy must not stop a healthy cluster, so a node ignores a recovery during
// which its cluster had a quorum; see missedRecovery.judge. It stores that verdict, and the other
// nodes of its cluster adopt it. Without such evidence the node is fenced, because an outage that one
// command ends is better than proxies that silently return to an old configuration.
//
// Node.watchRecoveries gathers the evidence, and is the only caller of fence.decide.
type fence struct {
	ident *identity
	// performed are the recoveries that were performed on this data directory.
	performed []*clusterpb.RecoveryRecords_Performed
	// startClock is the wall clock at Node.start.
	startClock time.Time
	// wake asks watchRecoveries to probe the other nodes; capacity 1.
	wake chan struct{}
	// formerMembers has a warning for each node that runs with data from before a recovery.
	formerMembers atomic.Pointer[[]string]

	mu sync.Mutex
	// missed are the recoveries without this node that are not known to be trials.
	missed []*missedRecovery
	// ignored are the ids of the trials.
	ignored []string
	// checked is set once the node has asked the other members since its start. Until then it
	// serves nothing, because they might tell it of a recovery.
	checked bool
	// changed is closed and replaced when the results of open or fencedBy change.
	changed chan struct{}
}

// missedRecovery is a recovery of this node's cluster without its data.
type missedRecovery struct {
	// notice has no age. It is replaced, never modified.
	notice *clusterpb.RecoveryNotice
	// at is the time of the recovery on this process's monotonic clock; zero if unknown.
	at time.Time
	// heard is when this process first heard of the recovery.
	heard time.Time
	// servers are the known nodes of the recovered cluster.
	servers []string
	fences  bool
}

func newFence(ident *identity, now time.Time) (*fence, error) {
	records, err := readRecoveryRecords(ident.dir)
	if err != nil {
		return nil, err
	}
	f := &fence{
		ident: ident, performed: records.Performed, ignored: records.Ignored, startClock: now.Round(0),
		wake: make(chan struct{}, 1), changed: make(chan struct{}),
	}
	f.hear(records.Fences, time.Now())
	for _, m := range f.missed {
		m.fences = true
	}
	return f, nil
}

// recoveryIDs matches the id of a recovery. Ids from other nodes appear in file names and commands.
var recoveryIDs = regexp.MustCompile(`^[0-9a-f]{16}$`)

// concerns reports whether a recovery has split off from the history of a node's data.
func concerns(notice *clusterpb.RecoveryNotice, id *clusterpb.Identity) bool {
	sameHistory := notice.ClusterId == id.ClusterId && slices.Equal(notice.Earlier, id.Recoveries)
	wellFormed := recoveryIDs.MatchString(notice.Id) && len(notice.ServerId)+len(notice.Address) <= maxHostBytes
	return sameHistory && wellFormed
}

// hear takes note of recoveries. The notices were made at the given time or later.
func (f *fence) hear(notices []*clusterpb.RecoveryNotice, made time.Time) {
	id := f.ident.get()
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, notice := range notices {
		if !concerns(notice, id) || slices.Contains(f.ignored, notice.Id) {
			continue
		}
		m := f.find(notice.Id)
		if m == nil {
			if len(f.missed) == maxRecords {
				continue
			}
			m = &missedRecovery{heard: made}
			f.missed = append(f.missed, m)
			f.askSoon()
		}
		m.add(notice, made)
	}
}

// find returns a missed recovery, or nil; f.mu is held.
func (f *fence) find(recovery string) *missedRecovery {
	for _, m := range f.missed {
		if m.notice.Id == recovery {
			return m
		}
	}
	return nil
}

// add merges a notice with the earlier ones.
func (m *missedRecovery) add(notice *clusterpb.RecoveryNotice, made time.Time) {
	if m.notice == nil || m.notice.LastTerm == 0 && notice.LastTerm != 0 {
		m.notice = proto.CloneOf(notice)
		m.notice.Age = nil
	}
	if !slices.Contains(m.servers, notice.ServerId) {
		m.servers = latestRecords(append(m.servers, notice.ServerId))
	}
	if notice.Age == nil {
		return
	}
	// Of several estimates, the earliest is the least likely to pass for a trial.
	at := made.Add(-time.Duration(notice.GetAge()))
	if m.at.IsZero() || at.Before(m.at) {
		m.at = at
	}
}

// suspect reacts to the handshake of a node that has gone through a recovery without this one.
func (f *fence) suspect(recovery string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.find(recovery) == nil && !slices.Contains(f.ignored, recovery) {
		f.askSoon()
	}
}

// askSoon makes watchRecoveries probe the other nodes. It does not block.
func (f *fence) askSoon() {
	select {
	case f.wake <- struct{}{}:
	default:
	}
}

// evidence is what a node knows about its own cluster when it judges a recovery.
type evidence struct {
	now time.Time
	// span is nil if the cluster has no quorum.
	span *clusterpb.QuorumSpan
	// responding are the servers of the cluster that have just responded, including this one.
	responding []string
	// ignored are the recoveries that other nodes or an operator have declared trials.
	ignored []string
}

// verdict is the result of missedRecovery.judge.
type verdict int

const (
	verdictPending verdict = iota // the cluster is electing a leader, and may have lost its quorum
	verdictTrial
	verdictFence
)

// judge decides whether the cluster had a quorum during the recovery. It compares only terms and
// durations, never the wall clocks of two machines.
func (m *missedRecovery) judge(e evidence) verdict {
	// Earlier releases report neither the term nor the age of a recovery. For those, it has to be
	// enough that the recovered server is a copy, because this cluster has the original.
	undated := m.notice.LastTerm == 0
	hasOriginal := func(servers []string) bool {
		return undated && slices.ContainsFunc(m.servers, func(id string) bool { return slices.Contains(servers, id) })
	}
	if hasOriginal(e.responding) {
		return verdictTrial
	}
	if e.span == nil {
		return verdictFence
	}
	// If the recovered data was written during the span, the recovery took place during it too.
	writtenInSpan := m.notice.LastTerm >= e.span.FirstTerm
	recoveredInSpan := !m.at.IsZero() && e.now.Sub(m.at) < time.Duration(e.span.Age)
	switch {
	case !writtenInSpan && !recoveredInSpan && !hasOriginal(e.span.Servers):
		return verdictFence
	case time.Duration(e.span.Unconfirmed) > e.now.Sub(m.heard):
		return verdictPending
	}
	return verdictTrial
}

// decide judges all missed recoveries, and returns the ids of the new trials.
func (f *fence) decide(e evidence) (trials []string) {
	id := f.ident.get()
	f.mu.Lock()
	defer f.mu.Unlock()
	wasChecked := f.checked
	wasFencedBy := f.fencedByLocked()
	for _, recovery := range e.ignored {
		if !slices.Contains(f.ignored, recovery) && !slices.Contains(trials, recovery) {
			trials = append(trials, recovery)
		}
	}
	var missed []*missedRecovery
	pending := false
	for _, m := range f.missed {
		if !concerns(m.notice, id) || slices.Contains(trials, m.notice.Id) {
			continue
		}
		switch m.judge(e) {
		case verdictTrial:
			trials = append(trials, m.notice.Id)
			continue
		case verdictFence:
			m.fences = true
		case verdictPending:
			pending = true
		}
		missed = append(missed, m)
	}
	f.missed = missed
	f.ignored = latestRecords(slices.Concat(f.ignored, trials))
	f.checked = f.checked || !pending
	if f.checked != wasChecked || f.fencedByLocked() != wasFencedBy {
		close(f.changed)
		f.changed = make(chan struct{})
	}
	return trials
}

// forgetMissed discards what the node has heard about recoveries.
func (f *fence) forgetMissed() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.missed = nil
}

// records returns the content for recordsFile.
func (f *fence) records() *clusterpb.RecoveryRecords {
	f.mu.Lock()
	defer f.mu.Unlock()
	records := &clusterpb.RecoveryRecords{Performed: f.performed, Ignored: f.ignored}
	for _, m := range f.missed {
		if m.fences {
			records.Fences = append(records.Fences, m.notice)
		}
	}
	return records
}

// fenceNotices describes the recoveries that fence the node, for the other nodes of its cluster.
func (f *fence) fenceNotices() (notices []*clusterpb.RecoveryNotice) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, m := range f.missed {
		if !m.fences {
			continue
		}
		notice := proto.CloneOf(m.notice)
		if !m.at.IsZero() {
			notice.Age = new(int64(time.Since(m.at)))
		}
		notices = append(notices, notice)
	}
	return notices
}

// missedIDs returns the ids of the recoveries that fence the node or await a verdict.
func (f *fence) missedIDs() (ids []string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, m := range f.missed {
		ids = append(ids, m.notice.Id)
	}
	return ids
}

// ignoredIDs returns the ids of the trials. The caller must not modify them.
func (f *fence) ignoredIDs() []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.ignored
}

// fencedBy returns the first recovery that fences the node, or nil.
func (f *fence) fencedBy() *clusterpb.RecoveryNotice {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.fencedByLocked()
}

func (f *fence) fencedByLocked() *clusterpb.RecoveryNotice {
	for _, m := range f.missed {
		if m.fences {
			return m.notice
		}
	}
	return nil
}

// open reports whether the node may serve.
func (f *fence) open() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.checked && f.fencedByLocked() == nil
}

// changes returns a channel that is closed at the next change. Call it before reading the state.
func (f *fence) changes() <-chan struct{} {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.changed
}

// whenOpen delays a part of the node until the node may serve. Such a part is stopped by the
// restart of Raft that follows the fencing.
func (f *fence) whenOpen(part func(context.Context) error) func(context.Context) error {
	return func(ctx context.Context) error {
		for {
			changed := f.changes()
			if f.open() {
				return part(ctx)
			}
			select {
			case <-ctx.Done():
				return nil
			case <-changed:
			}
		}
	}
}

// refusal returns the error for a write, or nil if the node may accept it.
func (f *fence) refusal() error {
	if f.open() {
		return nil
	}
	by := f.fencedBy()
	if by == nil {
		return errNotLeader // the caller retries, as during an election
	}
	return fencedError(by)
}

// fencedError leaves out paths and addresses, because every client may see it.
func fencedError(by *clusterpb.RecoveryNotice) error {
	return fsm.Refusal(fsm.CodeUnavailable, "this node is fenced because the cluster was recovered (%s) without it, "+
		"either after a disaster or as a trial on a copy; nothing was written: run \"ecpctl backup FILE\" against "+
		"this node, and then \"ecpctl cluster\" to see the options", by.Id)
}

// Fenced reports whether the node must refuse proxies because the cluster was recovered without it.
// The channel is closed when that may have changed.
func (n *Node) Fenced() (fenced bool, changed <-chan struct{}) {
	changed = n.fence.changes()
	return n.fenced(), changed
}

func (n *Node) fenced() bool { return n.fence.fencedBy() != nil }

// fencedReason explains the fence and names the command for each decision; "" if there is none.
func (n *Node) fencedReason() string {
	by := n.fence.fencedBy()
	if by == nil {
		return ""
	}
	dir := resolvedPath(n.cfg.DataDir)
	return fmt.Sprintf("the cluster was recovered (%s, running at %s) without the data of %s, which refuses writes "+
		"and proxies until you decide. First save this node's state: run \"ecpctl backup FILE\" against it. "+
		"Then find out which side is production: either a real recovery replaced this cluster, or somebody ran "+
		"recover on a copy without --trial, as in a drill. "+
		"After a real recovery, stop the node, move its data directory aside (mv %s %s) and start it again. "+
		"If the recovery was only a trial, keep this node's data, stop the copy, and run "+
		"\"envoy-control-plane recover --data-dir %s --ignore %s --yes\" on the node's host",
		by.Id, by.Address, n.ident.ServerID(), shellWord(dir), shellWord(dir+".before-"+by.Id), shellWord(dir), by.Id)
}

// resolvedPath makes a path usable from any directory, and for mv: with systemd's DynamicUser, the
// configured data directory is a symbolic link.
func resolvedPath(path string) string {
	if absolute, err := filepath.Abs(path); err == nil {
		path = absolute
	}
	if target, err := filepath.EvalSymlinks(path); err == nil {
		path = target
	}
	return path
}

var plainWords = regexp.MustCompile(`^[-A-Za-z0-9_./]+$`)

// shellWord quotes an argument of a shell command if necessary.
func shellWord(s string) string {
	if plainWords.MatchString(s) {
		return s
	}
	return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'"
}
