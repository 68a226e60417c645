package gossip

import (
	"cmp"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/hashicorp/memberlist"
	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/cluster/clusterpb"
)

// Member is a node that is alive according to gossip.
type Member struct {
	Meta *clusterpb.Meta
	// GossipAddress is an IP and a port.
	GossipAddress string
}

// NodeID returns the node id, which is a part of the server id.
func (m Member) NodeID() string {
	id, _, _ := strings.Cut(m.Meta.GetServerId(), "/")
	return id
}

// RaftAddress returns the advertised host and Raft port.
func (m Member) RaftAddress() string {
	return net.JoinHostPort(m.Meta.GetHost(), strconv.FormatUint(uint64(m.Meta.GetRaftPort()), 10))
}

// memberOf decodes a memberlist node. ok is false if it is not a node of the control
// plane.
func memberOf(n *memberlist.Node) (Member, bool) {
	meta := &clusterpb.Meta{}
	if err := proto.Unmarshal(n.Meta, meta); err != nil || meta.ServerId == "" || meta.RaftPort == 0 {
		return Member{}, false
	}
	return Member{Meta: meta, GossipAddress: n.Address()}, true
}

// addressesOf returns the Raft addresses of a server, that of its last start first. Anyone can
// claim a later start, so the others count too.
func addressesOf(all []Member, serverID string) []string {
	all = slices.DeleteFunc(all, func(m Member) bool { return m.Meta.ServerId != serverID })
	slices.SortFunc(all, func(a, b Member) int { return cmp.Compare(b.Meta.Start, a.Meta.Start) })
	var out []string
	for _, m := range all {
		if a := m.RaftAddress(); !slices.Contains(out, a) {
			out = append(out, a)
		}
	}
	return out
}

// newest keeps only the last start of each server. A recovered copy of a data directory has the server
// id of the original, and must not hide it.
func newest(all []Member) []Member {
	type key struct{ server, recovery string }
	byID := map[key]Member{}
	for _, m := range all {
		id := key{m.Meta.ServerId, m.Meta.Recovery}
		if old, ok := byID[id]; !ok || old.Meta.Start < m.Meta.Start {
			byID[id] = m
		}
	}
	out := make([]Member, 0, len(byID))
	for _, m := range byID {
		out = append(out, m)
	}
	slices.SortFunc(out, func(a, b Member) int { return strings.Compare(a.Meta.ServerId, b.Meta.ServerId) })
	return out
}
