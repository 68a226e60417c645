package gossip

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"
	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/cluster/clusterpb"
)

// Config configures a Gossip.
type Config struct {
	// Bind is the IP to listen on, Port the port for TCP and UDP.
	Bind string
	Port int
	// Advertise is the DNS name or IP that the others connect to. It is looked up once,
	// at the start: memberlist needs an IP.
	Advertise string
	// StartWithoutDNS lets a member of a cluster start with a guessed address if Advertise does not resolve.
	StartWithoutDNS bool
	// Join lists host or host:port. A name may have many addresses.
	Join []string
	// Missing, if not nil, returns the cluster's members that gossip does not know, in the same form.
	// They keep the nodes together when those in Join are down or have been replaced.
	Missing func() []string
	// Tick, if not nil, is called by Run every second, and before it returns.
	Tick func()
	// Keys encrypt messages, KeyBytes each: the first one encrypts, all decrypt. Empty: messages
	// are plain. memberlist's labels are not used: nodes with and without a label do not understand
	// each other, so a running cluster could not get one in a rolling restart.
	Keys [][]byte
	// AcceptPlain and SendPlain lead a running cluster to encryption: a node with keys takes, or sends,
	// plain messages.
	AcceptPlain, SendPlain bool
	// Meta returns the current metadata of the node.
	Meta func() *clusterpb.Meta
	Log  *slog.Logger
}

// KeyBytes is the length of a key, for AES-256.
const KeyBytes = 32

const (
	// rejoinEvery is the time between two lookups while a node is missing.
	rejoinEvery = 500 * time.Millisecond
	// lookupEvery is that time while no node is missing.
	lookupEvery = 10 * time.Second
	// publishEvery is the time between two checks for changed metadata.
	publishEvery = time.Second
	// dialTimeout bounds one attempt to join an address.
	dialTimeout = 2 * time.Second
)

// Gossip is this node's membership in the gossip cluster.
type Gossip struct {
	cfg Config
	// lookupIP resolves the advertised name. Tests replace it.
	lookupIP func(ctx context.Context, host string) ([]net.IPAddr, error)
	// guessed is set if the node gossips a guessed address; see guess.go.
	guessed atomic.Bool
	// indirect is the result of JoinedIndirectly.
	indirect atomic.Bool
	// joined signals a new member with a guessed address.
	joined chan struct{}

	// mu is taken in callbacks that run under memberlist's own lock. So no method of
	// memberlist may be called while it is held.
	mu   sync.Mutex
	list *memberlist.Memberlist
	self string // IP and port
	// alive is maintained by memberlist's events, because memberlist modifies the nodes
	// that its methods return.
	alive     map[string]Member // by member name
	published []byte
	// resolved replaces guessed addresses, by member name. The map is never modified.
	resolved map[string]string
}

// New makes a Gossip. Start starts it.
func New(cfg Config) *Gossip {
	return &Gossip{cfg: cfg, lookupIP: net.DefaultResolver.LookupIPAddr, alive: map[string]Member{}, joined: make(chan struct{}, 1)}
}

// Start opens the port. It first waits until the advertised name can be resolved; but see
// Config.StartWithoutDNS.
func (g *Gossip) Start(ctx context.Context) error {
	ip, err := g.ownAddress(ctx)
	if err != nil {
		return err
	}
	meta := g.cfg.Meta()
	conf := memberlist.DefaultLANConfig()
	conf.Name = fmt.Sprintf("%s~%d", meta.ServerId, meta.Start)
	conf.BindAddr, conf.BindPort = g.cfg.Bind, g.cfg.Port
	conf.AdvertiseAddr, conf.AdvertisePort = ip, g.cfg.Port
	conf.LogOutput = &logWriter{log: g.cfg.Log}
	conf.Delegate, conf.Alive, conf.Events = (*delegate)(g), (*delegate)(g), (*delegate)(g)
	conf.ProbeInterval, conf.ProbeTimeout = 500*time.Millisecond, 250*time.Millisecond
	conf.TCPTimeout = dialTimeout
	conf.PushPullInterval = 15 * time.Second
	conf.GossipInterval = 100 * time.Millisecond
	conf.MsgpackUseNewTimeFormat = true
	if len(g.cfg.Keys) > 0 {
		if conf.Keyring, err = memberlist.NewKeyring(g.cfg.Keys, g.cfg.Keys[0]); err != nil {
			return fmt.Errorf("gossip: %w", err)
		}
		conf.GossipVerifyIncoming, conf.GossipVerifyOutgoing = !g.cfg.AcceptPlain, !g.cfg.SendPlain
	}
	port, err := newTransport(g.cfg, &memberlist.NetTransportConfig{
		BindAddrs: []string{conf.BindAddr}, BindPort: conf.BindPort, Logger: slog.NewLogLogger(g.cfg.Log.Handler(), slog.LevelDebug),
	})
	if err != nil {
		return fmt.Errorf("gossip: %w", err)
	}
	conf.Transport = redirected{port, g}
	list, err := memberlist.Create(conf)
	if err != nil {
		return fmt.Errorf("gossip: %w", errors.Join(err, port.Shutdown()))
	}
	self := list.LocalNode().Address()
	g.mu.Lock()
	defer g.mu.Unlock()
	g.list, g.self = list, self
	return nil
}

// Run joins the others and publishes changed metadata until ctx ends. Call Close after
// it.
func (g *Gossip) Run(ctx context.Context) error {
	var lookups sync.WaitGroup
	defer lookups.Wait()
	lookups.Go(func() { g.resolveGuesses(ctx) })
	join, tell := time.NewTimer(0), time.NewTicker(publishEvery)
	defer join.Stop()
	defer tell.Stop()
	tick := g.cfg.Tick
	if tick == nil {
		tick = func() {}
	}
	defer tick()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-join.C:
			if g.joinMissing(ctx) {
				join.Reset(lookupEvery)
			} else {
				join.Reset(rejoinEvery)
			}
		case <-tell.C:
			g.Publish()
			tick()
		}
	}
}

// Publish publishes the metadata if it has changed.
func (g *Gossip) Publish() {
	meta := g.encodeMeta()
	g.mu.Lock()
	list := g.list
	changed := list != nil && string(meta) != string(g.published)
	g.published = meta
	g.mu.Unlock()
	if !changed {
		return
	}
	if err := list.UpdateNode(publishEvery); err != nil {
		g.cfg.Log.Debug("gossip: cannot publish this node's metadata yet", "error", err)
	}
}

// Members returns the live members, this node included, sorted by server id.
func (g *Gossip) Members() []Member {
	g.mu.Lock()
	var all []Member
	for name, m := range g.alive {
		m.GossipAddress = cmp.Or(g.resolved[name], m.GossipAddress)
		all = append(all, m)
	}
	g.mu.Unlock()
	return newest(all)
}

// RaftAddresses returns the hosts and Raft ports at which a server is said to be alive, that of
// its last start first.
func (g *Gossip) RaftAddresses(serverID string) []string {
	g.mu.Lock()
	all := slices.Collect(maps.Values(g.alive))
	g.mu.Unlock()
	return addressesOf(all, serverID)
}

// Leave tells the others that this node leaves.
func (g *Gossip) Leave(timeout time.Duration) error {
	g.mu.Lock()
	list := g.list
	g.mu.Unlock()
	if list == nil {
		return nil
	}
	return list.Leave(timeout)
}

// Close closes the port without telling the others.
func (g *Gossip) Close() error {
	g.mu.Lock()
	list := g.list
	g.list = nil
	g.mu.Unlock()
	if list == nil {
		return nil
	}
	return list.Shutdown()
}

func (g *Gossip) encodeMeta() []byte {
	m := proto.CloneOf(g.cfg.Meta())
	m.AddressGuessed = g.guessed.Load()
	return encode(m)
}

func encode(m *clusterpb.Meta) []byte {
	b, err := proto.MarshalOptions{Deterministic: true}.Marshal(m)
	if err != nil || len(b) > memberlist.MetaMaxSize {
		return nil
	}
	return b
}
