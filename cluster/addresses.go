package cluster

import (
	"encoding/json"
	"maps"
	"os"
	"path/filepath"

	"github.com/org/envoy-control-plane/internal/atomicfile"
)

// addressFile has the last known gossip address of each other member, by server ID. Raft keeps the
// address with which a member joined, so without the file, members that have moved since could not
// find each other after a restart of all. It is only a hint, and may be missing or corrupt.
const addressFile = "addresses.json"

func (n *Node) lastAddresses() map[string]string {
	if known := n.addresses.Load(); known != nil {
		return *known
	}
	var known map[string]string
	if raw, err := os.ReadFile(filepath.Join(n.cfg.DataDir, addressFile)); err == nil {
		_ = json.Unmarshal(raw, &known)
	}
	n.addresses.Store(&known)
	return known
}

// rememberAddresses updates the addressFile. Only the gossip goroutine calls it.
func (n *Node) rememberAddresses() {
	rt := n.rt.Load()
	if rt == nil {
		return
	}
	known, next := n.lastAddresses(), map[string]string{}
	for _, s := range rt.servers() {
		if id := string(s.ID); id != n.ident.ServerID() {
			next[id] = known[id]
		}
	}
	for _, m := range rt.gossip.Members() {
		if _, member := next[m.Meta.GetServerId()]; member && n.sharesHistory(m.Meta) {
			next[m.Meta.GetServerId()] = m.GossipAddress
		}
	}
	if maps.Equal(known, next) {
		return
	}
	n.addresses.Store(&next)
	raw, _ := json.Marshal(next) // strings always encode
	if err := atomicfile.Write(filepath.Join(n.cfg.DataDir, addressFile), raw, 0o600); err != nil {
		n.log.Warn("cannot save the addresses of the other nodes", "error", err)
	}
}
