package config

import (
	"time"

	"github.com/spf13/pflag"

	"github.com/org/envoy-control-plane/cluster"
	"github.com/org/envoy-control-plane/internal/build"
)

// logAhead is about the size of the log before it is truncated for the first time.
const logAhead = 64 << 20

// registerPlacement defines the flags that say where the node is, and whether it should lead.
func (c *Config) registerPlacement(flags *pflag.FlagSet) {
	flags.StringVar(&c.Region, "region", "", "region of this node; with three or more regions, none gets a quorum "+
		"of the voters, and proxies move to the nodes of their own region")
	flags.StringVar(&c.zone, "zone", "", "failure domain of this node; the cluster spreads voters across zones")
	flags.BoolVar(&c.preferLeader, "prefer-leader", false, "take over from a leader without this setting, "+
		"once this node has been a healthy voter for a minute")
}

// ClusterConfig returns the settings for package cluster.
func ClusterConfig(c *Config) cluster.Config {
	return cluster.Config{
		NodeID: c.NodeID, DataDir: c.DataDir, Bind: c.Bind, Advertise: c.Advertise,
		RaftPort: c.RaftPort, GossipPort: c.GossipPort, Join: c.join, StartWithoutDNS: c.StartWithoutDNS,
		BootstrapExpect: c.bootstrapExpect, InitialMembers: c.initialMembers,
		Restore: c.restore, FromCluster: c.fromCluster, Autoscaled: c.autoscaled,
		Region: c.Region, Zone: c.zone, PreferLeader: c.preferLeader,
		NonVoter: !c.voter, StaleAfter: c.staleAfter, FinalizeAfter: c.finalizeAfter,
		GossipKeys: c.Identity.GossipKeys, ReplaceAfter: c.replaceAfter, ForgetAfter: c.forgetAfter, LogAhead: logAhead, Build: build.Version(),
		APIAddress: c.Advertised(c.HTTPPort), XDSAddress: c.Advertised(c.XDSPort),
		StateBudget: uint64(c.stateBudget) << 20, BackupSettings: c.backupSettings(), DefaultBackups: c.DefaultBackups(),
		// A leader survives a pause of 1.5 s, and the probe replaces a dead one within a second.
		// Failover covers a hung leader, whose successor takes writes after about three seconds.
		Timers: cluster.Timers{
			Heartbeat: 2 * time.Second, Election: 2 * time.Second, Lease: 1900 * time.Millisecond,
			Probe: 250 * time.Millisecond, Failover: 4 * time.Second,
		},
	}
}
