package fsm

import "github.com/org/envoy-control-plane/fsm/fsmpb"

// Recovered returns the state with a new epoch, which begins after the last event.
// Events that other nodes had beyond it do not belong to the new epoch.
func (s *State) Recovered(epoch string) *State {
	return s.RecoveredAs(s.identity.GetClusterId(), epoch)
}

// RecoveredAs is like Recovered. With another cluster ID than the state's, the result is a trial: a
// copy that does not replace the original cluster.
func (s *State) RecoveredAs(clusterID, epoch string) *State {
	t := &transition{State: *s, by: "recover"}
	t.identity = &fsmpb.Identity{
		ClusterId: clusterID, Epoch: epoch, Trial: clusterID != s.identity.GetClusterId(),
		ParentClusterId: s.identity.GetClusterId(), ParentEpoch: s.identity.GetEpoch(), ParentSeq: s.outbox.seq,
	}
	t.emit(&fsmpb.Event{Data: &fsmpb.Event_ClusterInitialized{
		ClusterInitialized: &fsmpb.ClusterInitialized{Identity: t.identity},
	}})
	t.outbox.storeAdded()
	out := t.State
	return &out
}
