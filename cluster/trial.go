package cluster

import (
	"slices"

	"github.com/org/envoy-control-plane/cluster/clusterpb"
)

// PlanTrialRecovery is like PlanRecovery, for a copy of a data directory. The copy gets a cluster ID
// of its own, so nodes of every release treat it as an unrelated cluster, and it has its own backups
// and its own rows in the archive. It keeps the original's keys, so proxies cannot tell the two apart.
//
// The new cluster ID is the ID of the recovery, and so of the copy's first epoch. That identifies a
// trial to other nodes and in the archive, also after later epochs have replaced the state's identity.
func PlanTrialRecovery(dir string, voters []Voter, token string) (*Recovery, error) {
	return planRecovery(dir, voters, token, true)
}

// belongsToTrial reports whether a node's cluster was created with PlanTrialRecovery.
func belongsToTrial(info *clusterpb.NodeInfo) bool {
	return slices.Contains(info.Recoveries, info.ClusterId)
}

// memberResponse is the response of a node that gossip knows.
type memberResponse struct {
	info *clusterpb.NodeInfo
	// configured is true if Config.Join has the node's address.
	configured bool
}

// onOwnSide keeps a trial and its original from recruiting each other's new nodes. A copy keeps
// dialing the original's addresses, and a node without a cluster gossips with both. Such a node is on
// a trial's side only if its join addresses lead to a trial, and to no other cluster.
func onOwnSide(responses []memberResponse, ownCluster string) []memberResponse {
	var joinsTrial, joinsOriginal bool
	for _, r := range responses {
		if r.configured && r.info.ClusterId != "" {
			joinsTrial = joinsTrial || belongsToTrial(r.info)
			joinsOriginal = joinsOriginal || !belongsToTrial(r.info)
		}
	}
	wantsTrial := joinsTrial && !joinsOriginal
	return slices.DeleteFunc(responses, func(r memberResponse) bool {
		switch {
		case r.info.ClusterId == "":
			return false
		case ownCluster != "":
			return r.info.ClusterId != ownCluster
		}
		return belongsToTrial(r.info) != wantsTrial
	})
}
