package cluster

import (
	"time"

	"github.com/hashicorp/raft"
	"github.com/prometheus/client_golang/prometheus"
)

// metrics are what the node counts itself. The collector reads the rest at each scrape.
type metrics struct {
	applySeconds    prometheus.Histogram
	snapshotSeconds prometheus.Histogram
	entryCommands   prometheus.Histogram
	commitSeconds   prometheus.Histogram
	proposals       *prometheus.CounterVec
	changes         *prometheus.CounterVec
	panics          prometheus.Counter
}

func newMetrics() *metrics {
	return &metrics{
		applySeconds: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name: "ecp_raft_apply_seconds", Help: "Time to apply a batch of Raft log entries and make the result visible to readers.",
			Buckets: prometheus.ExponentialBuckets(10e-6, 4, 10),
		}),
		snapshotSeconds: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name: "ecp_raft_snapshot_seconds", Help: "Time to write a snapshot to disk.",
			Buckets: prometheus.ExponentialBuckets(1e-3, 4, 10),
		}),
		entryCommands: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name: "ecp_raft_entry_commands", Help: "Number of commands batched into one log entry.",
			Buckets: prometheus.ExponentialBuckets(1, 2, 11),
		}),
		commitSeconds: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name: "ecp_raft_commit_seconds", Help: "Time from handing an entry to Raft until it is applied on the leader.",
			Buckets: prometheus.ExponentialBuckets(0.25e-3, 2, 14),
		}),
		proposals: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "ecp_cluster_proposals_total", Help: "Writes proposed on this node, by outcome.",
		}, []string{"outcome"}),
		changes: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "ecp_cluster_membership_changes_total", Help: "Raft membership changes that this node made while it was the leader, by type of change.",
		}, []string{"change"}),
		panics: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "ecp_fsm_panics_total", Help: "Commands in the Raft log that were rejected because applying them caused a panic.",
		}),
	}
}

// collector reads the current state of Raft and of the membership.
type collector struct{ n *Node }

type descs struct {
	leader, voter, state, term, commit, applied, lastContact, writes, writeSeconds, full, nodes, gossip, peers, ready, readOnly, level, skew *prometheus.Desc

	timeAhead, stateAgreed *prometheus.Desc
}

func newDescs() descs {
	d := func(name, help string, labels ...string) *prometheus.Desc {
		return prometheus.NewDesc(name, help, labels, nil)
	}
	return descs{
		leader:       d("ecp_raft_leader", "1 on the leader, 0 elsewhere."),
		voter:        d("ecp_raft_voter", "1 on voters, 0 elsewhere and on a node that has left Raft after a storage failure."),
		state:        d("ecp_raft_state", "1 for the current Raft state of this node, 0 for the other states.", "state"),
		term:         d("ecp_raft_term", "Current Raft term."),
		commit:       d("ecp_raft_commit_index", "Highest log index known to be committed."),
		applied:      d("ecp_raft_applied_index", "Highest log index applied."),
		lastContact:  d("ecp_raft_last_contact_seconds", "Time since the last contact with the leader; 0 on the leader."),
		writes:       d("ecp_raft_store_writes_total", "Disk writes of Raft log entries and Raft metadata, such as the term and the vote."),
		writeSeconds: d("ecp_raft_store_write_seconds_total", "Time spent writing Raft log entries and Raft metadata to disk."),
		full:         d("ecp_raft_store_full", "1 while the disk that holds the Raft log is full, apart from the space that the node has reserved for the log."),
		nodes:        d("ecp_cluster_nodes", "Nodes that are members of the Raft cluster, by role (voter or nonvoter).", "role"),
		gossip:       d("ecp_cluster_gossip_members", "Nodes that are alive according to gossip."),
		peers:        d("ecp_peer_connections", "Open connections from other nodes, by security (plain or tls).", "security"),
		ready:        d("ecp_cluster_ready", "1 once the node has caught up with the cluster after starting."),
		readOnly:     d("ecp_read_only", "1 while the cluster is read-only and rejects tenant writes."),
		level:        d("ecp_feature_level", "Feature level of the cluster: the version of the replicated data format, which every node must support. After an upgrade, ecpctl cluster finalize raises it."),
		skew:         d("ecp_cluster_clock_skew_seconds", "The leader's clock minus the median clock of the other nodes; 0 on followers."),
		timeAhead:    d("ecp_cluster_time_ahead_seconds", "How far the timestamp of the last change is ahead of the leader's clock; 0 on followers."),
		stateAgreed:  d("ecp_cluster_state_agreed_timestamp_seconds", "When this node's state last matched that of a majority of the nodes; 0 if it has not since the node started, and on a single node."),
	}
}

// Describe implements prometheus.Collector.
func (c collector) Describe(ch chan<- *prometheus.Desc) {
	d := &c.n.descs
	for _, x := range []*prometheus.Desc{
		d.leader, d.voter, d.state, d.term, d.commit, d.applied, d.lastContact, d.writes, d.writeSeconds, d.full, d.nodes, d.gossip, d.ready, d.readOnly,
		d.level, d.skew, d.timeAhead, d.peers, d.stateAgreed,
	} {
		ch <- x
	}
	m := c.n.metrics
	for _, x := range []prometheus.Collector{m.applySeconds, m.snapshotSeconds, m.entryCommands, m.commitSeconds, m.proposals, m.changes, m.panics} {
		x.Describe(ch)
	}
}

// Collect implements prometheus.Collector.
func (c collector) Collect(ch chan<- prometheus.Metric) {
	m := c.n.metrics
	for _, x := range []prometheus.Collector{m.applySeconds, m.snapshotSeconds, m.entryCommands, m.commitSeconds, m.proposals, m.changes, m.panics} {
		x.Collect(ch)
	}
	gauge := func(d *prometheus.Desc, v float64, labels ...string) {
		ch <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, v, labels...)
	}
	one := func(b bool) float64 {
		if b {
			return 1
		}
		return 0
	}
	d := &c.n.descs
	gauge(d.ready, one(c.n.Ready()))
	gauge(d.level, float64(c.n.State().FeatureLevel()))
	gauge(d.readOnly, one(c.n.State().ReadOnly() != nil))
	var agreed int64
	if at := c.n.stateCheck.tracker.AgreedAt(c.n.ident.ServerID()); !at.IsZero() {
		agreed = at.Unix()
	}
	gauge(d.stateAgreed, float64(agreed))
	rt := c.n.rt.Load()
	if rt == nil {
		return
	}
	r := rt.raft
	now := r.State()
	if c.n.failed.Load() != nil {
		now = raft.Shutdown // Raft overwrites this state if it steps down while it stops
	}
	for _, s := range []raft.RaftState{raft.Follower, raft.Candidate, raft.Leader, raft.Shutdown} {
		gauge(d.state, one(now == s), s.String())
	}
	gauge(d.leader, one(now == raft.Leader))
	var skew time.Duration
	if now == raft.Leader { // the value of an earlier term is outdated
		skew = c.n.timekeeper.skew()
	}
	gauge(d.skew, skew.Seconds())
	gauge(d.timeAhead, c.n.timekeeper.timeAhead().Seconds())
	gauge(d.term, float64(r.CurrentTerm()))
	gauge(d.commit, float64(r.CommitIndex()))
	gauge(d.applied, float64(r.AppliedIndex()))
	var contact time.Duration
	if last := r.LastContact(); now != raft.Leader && !last.IsZero() {
		contact = time.Since(last)
	}
	gauge(d.lastContact, contact.Seconds())
	count, total := rt.stores.Watch.Written()
	ch <- prometheus.MustNewConstMetric(d.writes, prometheus.CounterValue, float64(count))
	ch <- prometheus.MustNewConstMetric(d.writeSeconds, prometheus.CounterValue, total.Seconds())
	gauge(d.full, one(rt.stores.Short()))
	var voters, others float64
	votes := false
	for _, s := range rt.servers() {
		if s.Suffrage != raft.Voter {
			others++
			continue
		}
		voters++
		votes = votes || string(s.ID) == c.n.ident.ServerID()
	}
	gauge(d.voter, one(votes && now != raft.Shutdown))
	gauge(d.nodes, voters, "voter")
	gauge(d.nodes, others, "nonvoter")
	gauge(d.gossip, float64(len(rt.gossip.Members())))
	plain, secure := rt.mux.Connections()
	gauge(d.peers, float64(plain), "plain")
	gauge(d.peers, float64(secure), "tls")
}
