package cluster

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"os"
	"regexp"
	"slices"
	"strconv"
	"time"
	"unicode/utf8"

	"github.com/hashicorp/raft"
	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc"

	"github.com/org/envoy-control-plane/cluster/gossip"
	"github.com/org/envoy-control-plane/cluster/internal/statecheck"
	"github.com/org/envoy-control-plane/cluster/store"
	"github.com/org/envoy-control-plane/cluster/transport"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/diagnosis"
	"github.com/org/envoy-control-plane/internal/traffic/trafficpb"
)

// Config of a Node. Timers that are 0 get their defaults.
type Config struct {
	// NodeID stays the same over restarts, new disks and new addresses.
	NodeID  string
	DataDir string
	// Bind is the IP to listen on. Advertise is the DNS name or IP, without port,
	// that the other nodes connect to.
	Bind       string
	Advertise  string
	RaftPort   int
	GossipPort int
	// StartWithoutDNS lets a member of a cluster start although Advertise does not resolve.
	StartWithoutDNS bool

	// Join lists host[:gossip-port]; each may be a name with many addresses.
	Join []string
	// GossipKeys encrypt gossip, 32 bytes each: the first one encrypts, all decrypt. Empty: gossip is
	// plain. While Deps.PeerTLS accepts plain connections, plain gossip is accepted too.
	GossipKeys [][]byte
	// BootstrapExpect is the number of nodes that create a new cluster. 0: this
	// node never creates one, it only joins.
	BootstrapExpect int
	// InitialMembers are the ids of the nodes that create a new cluster, all of
	// them together. Empty: any BootstrapExpect nodes.
	InitialMembers []string
	// Restore is the file of a backup that a new cluster begins with. Only one of the
	// initial members needs it. With FromCluster, backups of other clusters are refused.
	Restore     string
	FromCluster string
	// NonVoter: this node never becomes a voter.
	NonVoter bool
	Zone     string
	// Region is the node's region, "" for none. Zones lie within regions.
	Region string
	// PreferLeader makes a leader without this setting hand over to this node.
	PreferLeader bool
	// StaleAfter is how long a node waits for a majority after its start, until
	// it becomes Stale; 0: for ever.
	StaleAfter time.Duration
	// FinalizeAfter is how long all servers must have supported a higher feature
	// level before the leader raises it by itself; 0: it never does.
	FinalizeAfter time.Duration
	// ReplaceAfter is how long a voter must be silent before another node gets its
	// vote; 0: it keeps the vote.
	ReplaceAfter time.Duration
	// ForgetAfter is how long a non-voter must be silent before it is removed; 0:
	// it stays.
	ForgetAfter time.Duration
	// Autoscaled means that the non-voters outside InitialMembers are members only while they run.
	Autoscaled bool
	// StateBudget is the cluster's state budget while this node leads, in bytes. It applies to every
	// write that the node accepts as leader. 0 leaves the budget unchanged.
	StateBudget uint64

	// APIAddress, XDSAddress and Build are for reports.
	APIAddress string
	XDSAddress string
	Build      string
	// BackupSettings describes the scheduled backups that the node would take as leader, without
	// credentials. It is empty if there are none. Reports compare it between nodes.
	BackupSettings string
	// DefaultBackups means that those backups go to the node's default directory.
	DefaultBackups bool
	// Warnings name settings with which the node accepts clients that it should refuse.
	Warnings []string

	// LogAhead is how many bytes of a new log file are written before it is used;
	// 0: none.
	LogAhead int64

	Timers
}

// Timers of Raft and of the node. With shorter ones the cluster replaces a lost leader sooner, but
// also one that was silent for a moment.
type Timers struct {
	Heartbeat time.Duration // a follower starts an election after this time without the leader
	Election  time.Duration // a candidate waits this long for votes
	Lease     time.Duration // a leader steps down after this time without a majority
	Commit    time.Duration // followers learn of a commit within twice this time
	// Probe is the silence after which a follower checks that the leader's process still exists. If
	// it does not, an election starts without waiting for Heartbeat. 0 turns the check off.
	Probe time.Duration

	SnapshotInterval  time.Duration
	SnapshotThreshold uint64
	TrailingLogs      uint64

	// Failover is how long a write or strong read waits for a leader. The wait is shorter once there
	// has been no leader for this long.
	Failover time.Duration
	// StoreQuiet is how long a write to the store may hang before the node stops
	// sending to the others, StoreFatal before Run returns an error.
	StoreQuiet time.Duration
	StoreFatal time.Duration
	// MaxSkew is how far the leader's clock may differ from the other clocks, or be behind the log time,
	// before the leader stops stamping entries.
	MaxSkew time.Duration
	// Membership is the time between two probes of the servers by the leader.
	Membership time.Duration
}

func (t *Timers) setDefaults() {
	def := func(d *time.Duration, v time.Duration) {
		if *d == 0 {
			*d = v
		}
	}
	def(&t.Heartbeat, 450*time.Millisecond)
	def(&t.Election, 450*time.Millisecond)
	def(&t.Lease, 400*time.Millisecond)
	def(&t.Commit, 3*time.Millisecond)
	def(&t.SnapshotInterval, 30*time.Second)
	if t.SnapshotThreshold == 0 {
		t.SnapshotThreshold = 16384
	}
	if t.TrailingLogs == 0 {
		t.TrailingLogs = 8192
	}
	def(&t.Failover, 2*time.Second)
	def(&t.StoreQuiet, 3*time.Second)
	def(&t.StoreFatal, 30*time.Second)
	def(&t.MaxSkew, 10*time.Minute)
	def(&t.Membership, 500*time.Millisecond)
}

// An Observer is called after every change of the state, on Raft's goroutine: it
// must not block. If events is nil, anything may have changed.
type Observer interface {
	Applied(st *fsm.State, events []*fsmpb.Event)
}

// Answerer answers a query about data that is not replicated.
type Answerer func(ctx context.Context, q *fsmpb.Query) (*fsmpb.Answer, error)

// Deps are what a Node depends on. Only Log is required.
type Deps struct {
	Log       *slog.Logger
	Metrics   prometheus.Registerer
	Observers []Observer
	Answerer  Answerer
	// Traffic answers a query about live traffic.
	Traffic func(*trafficpb.Query) *trafficpb.Answer
	// Streams returns the number of open xDS streams.
	Streams func() int
	// Queued returns the number of new xDS connections that wait for their handshake.
	Queued func() int
	// Draining reports whether the node hands its xDS streams to other nodes.
	Draining func() bool
	// SetDraining starts or ends that.
	SetDraining func(on bool, within time.Duration)
	// Backup reports on the scheduled backups, nil if this node does not know.
	Backup func() *fsmpb.BackupReport
	// Signer must have signed the backup of Config.Restore; nil accepts any backup.
	Signer fsm.Signer
	// Archive reports on the archive's writer, nil without one.
	Archive func() *fsmpb.ArchiveReport
	// Findings returns the problems of the node's other parts. It is called every second.
	Findings func() []diagnosis.Finding
	// PeerTLS is how nodes prove who they are; nil: connections are plain, and anyone who can reach the
	// Raft port is believed.
	PeerTLS *transport.TLS
	// CertificateExpiry returns when the first of the node's certificates expires, zero without any.
	CertificateExpiry func() time.Time

	// slowLog makes the disk slow.
	slowLog func(raft.LogStore) raft.LogStore
	// env replaces disk and network.
	env environment
	// reserve is the size of the log's reserve for a full disk; 0: the default.
	reserve int
	// free returns the free space of the disk.
	free func(dir string) (bytes uint64, ok bool)
	// now is the clock for the stamps of entries.
	now func() time.Time
	// supports is the highest feature level that the binary supports.
	supports uint32
	// floor is the lowest feature level at which the node proposes commands.
	floor uint32
	// partBytes is how much of a large command travels at a time; 0: the default.
	partBytes int
	// checkPeriod is the period of the comparison of the nodes' states; 0: the default.
	checkPeriod statecheck.Period
}

func (d *Deps) setDefaults() {
	if d.partBytes == 0 {
		d.partBytes = partBytes
	}
	if d.checkPeriod == 0 {
		d.checkPeriod = statecheck.ParsePeriod(os.Getenv(statecheck.PeriodVariable))
	}
	if d.now == nil {
		d.now = time.Now
	}
	if d.Streams == nil {
		d.Streams = func() int { return 0 }
	}
	if d.Queued == nil {
		d.Queued = func() int { return 0 }
	}
	if d.supports == 0 {
		d.supports = fsm.SupportedLevel
	}
	if d.floor == 0 {
		d.floor = min(fsm.FloorLevel, d.supports)
	}
	if d.Draining == nil {
		d.Draining = func() bool { return false }
	}
	if d.Backup == nil {
		d.Backup = func() *fsmpb.BackupReport { return nil }
	}
	if d.Archive == nil {
		d.Archive = func() *fsmpb.ArchiveReport { return nil }
	}
	if d.CertificateExpiry == nil {
		d.CertificateExpiry = func() time.Time { return time.Time{} }
	}
	d.env.setDefaults()
}

var nodeIDs = regexp.MustCompile(`^[A-Za-z0-9]([-A-Za-z0-9._]{0,61}[A-Za-z0-9])?$`)

// Validate returns all mistakes. Each begins with the name of the flag. The names have a limited
// length because memberlist takes only 512 bytes of metadata: the others would not see a node
// with more.
func (c *Config) Validate() []error {
	var wrong []error
	mistake := func(format string, args ...any) { wrong = append(wrong, fmt.Errorf(format, args...)) }
	if !nodeIDs.MatchString(c.NodeID) {
		mistake("node-id: must be 1 to 63 letters, digits, '-', '.' or '_', with a letter or digit at both ends, got %q", c.NodeID)
	}
	if c.DataDir == "" {
		mistake("data-dir: must not be empty")
	}
	if net.ParseIP(c.Bind) == nil {
		mistake("bind: %q is not an IP address", c.Bind)
	}
	if ip := net.ParseIP(c.Advertise); c.Advertise == "" || len(c.Advertise) > 253 || ip != nil && ip.IsUnspecified() {
		mistake("advertise: %q is not a name or address that other nodes can reach", c.Advertise)
	}
	if len(c.Zone) > 63 {
		mistake("zone: must be at most 63 bytes long")
	}
	if len(c.Region) > 63 || !utf8.ValidString(c.Region) {
		mistake("region: must be at most 63 bytes of UTF-8")
	} else if hasInvisibleCharacters(c.Region) {
		mistake("region: must not have spaces at either end or unprintable characters, got %q", c.Region)
	}
	if c.Region != "" && len(c.Region)+len(c.Advertise) > 253 {
		mistake("region: must be at most 253 bytes long together with --advertise")
	}
	if slices.ContainsFunc(c.GossipKeys, func(key []byte) bool { return len(key) != gossip.KeyBytes }) {
		mistake("gossip-key-file: each key must be %d bytes long", gossip.KeyBytes)
	}
	for _, t := range []struct {
		setting string
		is      time.Duration
	}{
		{"stale-after", c.StaleAfter},
		{"finalize-after", c.FinalizeAfter},
		{"replace-after", c.ReplaceAfter},
		{"forget-after", c.ForgetAfter},
	} {
		if t.is < 0 {
			mistake("%s: must not be negative, got %s", t.setting, t.is)
		}
	}
	return append(wrong, c.validateBootstrap()...)
}

// validateBootstrap checks what decides about a new cluster.
func (c *Config) validateBootstrap() []error {
	var wrong []error
	mistake := func(format string, args ...any) { wrong = append(wrong, fmt.Errorf(format, args...)) }
	if c.BootstrapExpect < 0 {
		mistake("bootstrap-expect: must not be negative, got %d", c.BootstrapExpect)
	}
	if n := len(c.InitialMembers); n > 0 && c.BootstrapExpect > 0 && n != c.BootstrapExpect {
		mistake("bootstrap-expect: %d nodes are expected, but --initial-members names %d", c.BootstrapExpect, n)
	}
	if len(c.Join) == 0 && c.BootstrapExpect > 1 {
		mistake("join: required so that the %d nodes of a new cluster can find each other", c.BootstrapExpect)
	}
	if len(c.Join) == 0 && c.BootstrapExpect == 1 && c.NonVoter {
		mistake("voter: the node of a single-node cluster must be a voter")
	}
	if c.Restore == "" && c.FromCluster != "" {
		mistake("from-cluster: requires --restore")
	}
	if c.Restore != "" && c.BootstrapExpect == 0 && len(c.InitialMembers) == 0 {
		mistake("restore: applies only when bootstrapping a cluster, but this node is configured to join one")
	}
	return wrong
}

// address returns the advertised host and Raft port.
func (c *Config) address() string {
	return net.JoinHostPort(c.Advertise, strconv.Itoa(c.RaftPort))
}

// environment is the disk and the network of a node. Parts that are nil are real; a
// simulation replaces all of them.
type environment struct {
	// files hold Raft's log and vote.
	files store.Files
	// listen opens the Raft port.
	listen func(ctx context.Context, network, address string) (net.Listener, error)
	// dial connects to the Raft port of another node.
	dial   transport.DialFunc
	gossip func(gossip.Config) memberList
	// carrier carries Raft's messages; nil: connections of the streams.
	carrier func(*transport.Streams) transport.Carrier
	// rpc connects to another node. resolve returns the server id that is wanted
	// and its current addresses.
	rpc func(resolve func() (target string, addresses []string)) rpcConn
}

// memberList is the part of gossip.Gossip that the node uses.
type memberList interface {
	Start(ctx context.Context) error
	Run(ctx context.Context) error
	// Members returns the live nodes, this one included.
	Members() []gossip.Member
	// RaftAddresses returns the hosts and Raft ports at which a server is said to be
	// alive.
	RaftAddresses(serverID string) []string
	// Addresses returns the gossip addresses behind Config.Join, and the names
	// that cannot be resolved.
	Addresses(ctx context.Context) (addresses, unknown []string)
	// JoinedIndirectly reports whether an unknown member has responded at one of those addresses.
	JoinedIndirectly() bool
	Leave(timeout time.Duration) error
	Close() error
}

// rpcConn is an RPC connection to one node.
type rpcConn interface {
	grpc.ClientConnInterface
	Close() error
}

func (e *environment) setDefaults() {
	if e.listen == nil {
		e.listen = (&net.ListenConfig{}).Listen
	}
	if e.dial == nil {
		e.dial = (&net.Dialer{}).DialContext
	}
	if e.gossip == nil {
		e.gossip = func(c gossip.Config) memberList { return gossip.New(c) }
	}
	if e.carrier == nil {
		e.carrier = func(*transport.Streams) transport.Carrier { return nil }
	}
}
