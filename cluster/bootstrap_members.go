package cluster

import (
	"fmt"
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/cluster/clusterpb"
)

// A node that finds no cluster chooses the members of a new one, and the backup that it restores.

// chooseMembers returns the members of a new cluster, the coordinator first, or what it waits
// for. Without configured members, every address behind Config.Join must answer: two groups of
// nodes that do not see each other would create two clusters.
func (b *bootstrapper) chooseMembers(v probeResults) (chosen []*clusterpb.Seed, wait string) {
	cfg := &b.n.cfg
	if len(cfg.InitialMembers) == 0 && len(v.silent) > 0 {
		return nil, "responses from " + strings.Join(v.silent, ", ")
	}
	if wait := v.foreignWait(); wait != "" {
		return nil, wait
	}
	if len(cfg.InitialMembers) > 0 {
		return b.initialMembers(v)
	}
	if !cfg.NonVoter {
		chosen = append(chosen, b.self())
	}
	nodes := map[string]bool{cfg.NodeID: true}
	for id, info := range v.infos {
		if nodes[nodeOf(id)] {
			return nil, fmt.Sprintf("one of the two nodes with the id %s to stop", nodeOf(id))
		}
		nodes[nodeOf(id)] = true
		if info.Promise != nil {
			return nil, "the bootstrap that " + id + " is taking part in"
		}
		if info.Voter {
			chosen = append(chosen, memberOf(info))
		}
	}
	switch missing := cfg.BootstrapExpect - len(chosen); {
	case missing == 1:
		return nil, "one more node"
	case missing > 1:
		return nil, fmt.Sprintf("%d more nodes", missing)
	}
	sortMembers(chosen)
	chosen = chosen[:cfg.BootstrapExpect]
	if !slices.ContainsFunc(chosen, func(s *clusterpb.Seed) bool { return s.ServerId == b.n.ident.ServerID() }) {
		return nil, "the other nodes to create the cluster"
	}
	return chosen, ""
}

// initialMembers is chooseMembers for a cluster whose members are configured.
func (b *bootstrapper) initialMembers(v probeResults) (chosen []*clusterpb.Seed, wait string) {
	cfg := &b.n.cfg
	if !slices.Contains(cfg.InitialMembers, cfg.NodeID) {
		return nil, "the initial members to create the cluster" + noAnswerFrom(v.silent)
	}
	var missing []string
	for _, m := range cfg.InitialMembers {
		if m == cfg.NodeID {
			chosen = append(chosen, b.self())
			continue
		}
		info := v.node(m)
		switch {
		case info == nil:
			missing = append(missing, m)
		case info.Promise != nil:
			return nil, "the bootstrap that " + m + " is taking part in"
		default:
			chosen = append(chosen, memberOf(info))
		}
	}
	if len(missing) > 0 {
		return nil, "responses from " + strings.Join(missing, ", ")
	}
	sortMembers(chosen)
	return chosen, ""
}

func sortMembers(s []*clusterpb.Seed) {
	slices.SortFunc(s, func(a, b *clusterpb.Seed) int { return strings.Compare(a.ServerId, b.ServerId) })
}

// self is this node as a member of a new cluster.
func (b *bootstrapper) self() *clusterpb.Seed {
	return &clusterpb.Seed{ServerId: b.n.ident.ServerID(), Address: b.n.cfg.address(), SupportedLevel: b.n.deps.supports}
}

func memberOf(info *clusterpb.NodeInfo) *clusterpb.Seed {
	return &clusterpb.Seed{ServerId: info.ServerId, Address: info.Address, SupportedLevel: info.SupportedLevel}
}

// chooseBackup returns the backup that the new cluster restores, "" for none, or
// what it waits for.
func (b *bootstrapper) chooseBackup(v probeResults) (sum, wait string) {
	sum = b.n.initialBackup()
	for id, info := range v.infos {
		switch {
		case info.Seed == "" || info.Seed == sum:
		case sum != "":
			return "", fmt.Sprintf("all nodes to have the same backup to restore: %s has a different one", nodeOf(id))
		default:
			sum = info.Seed
		}
	}
	return sum, ""
}

// newPromise describes a new cluster with this node as its coordinator. backup may
// be empty.
func (b *bootstrapper) newPromise(others []*clusterpb.Seed, backup string) *clusterpb.Promise {
	return &clusterpb.Promise{
		ClusterId: randomID(8), Coordinator: b.n.ident.ServerID(), Seed: backup,
		Members: append([]*clusterpb.Seed{b.self()}, others...),
	}
}
