package cluster

import (
	"strings"
	"unicode"

	"github.com/org/envoy-control-plane/cluster/clusterpb"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// The leader records the members' regions in the replicated state, so that its successors know the
// region of a node that is down. Below fsm.LevelRegions, an older leader could erase that record
// and undo the placement, so regions are neither recorded nor used for voters.

// recordedRegion returns the region that the cluster remembers for a server, "" for none.
func recordedRegion(st *fsm.State, serverID string) string {
	for _, m := range st.Membership().GetMembers() {
		if m.ServerId == serverID {
			return m.Region
		}
	}
	return ""
}

// regionOf returns the region by which a server is placed. info is nil if the server has not
// responded.
func regionOf(st *fsm.State, serverID string, info *clusterpb.NodeInfo) string {
	if info == nil || st.FeatureLevel() < fsm.LevelRegions {
		return recordedRegion(st, serverID)
	}
	return info.Region
}

// addRegions completes the members that the leader is about to record.
func (m *membership) addRegions(st *fsm.State, record *fsmpb.Membership) {
	var infos map[string]*clusterpb.NodeInfo
	if round := m.latest.Load(); round != nil && round.term == record.Term {
		infos = round.infos
	}
	for _, member := range record.Members {
		member.Region = regionOf(st, member.ServerId, infos[member.ServerId])
	}
}

// hasInvisibleCharacters reports whether a region's name could look like another one. The two would
// count as separate regions, so their nodes could hold a quorum unnoticed.
func hasInvisibleCharacters(region string) bool {
	isUnprintable := func(r rune) bool { return !unicode.IsPrint(r) }
	return strings.TrimSpace(region) != region || strings.ContainsFunc(region, isUnprintable)
}
