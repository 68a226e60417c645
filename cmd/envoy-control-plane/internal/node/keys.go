package node

import (
	"context"
	"sync"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/keys/rotation"
)

// watchCertificates reads the files of all certificates again and again until ctx ends.
func (s *server) watchCertificates(ctx context.Context) error {
	var watching sync.WaitGroup
	for _, f := range s.cfg.Identity.Files() {
		watching.Go(func() { f.Watch(ctx, s.log) })
	}
	if cas := s.cfg.Identity.CAs; cas != nil {
		watching.Go(func() { cas.Watch(ctx, s.log) })
		watching.Go(func() { s.watchAddresses(ctx) })
	}
	watching.Wait()
	<-ctx.Done()
	return nil
}

// answerKeys describes the keys that this node is running with.
func (s *server) answerKeys(q *fsmpb.KeysQuery) *fsmpb.KeysAnswer {
	a := &fsmpb.KeysAnswer{SecretsKeys: s.cfg.Keys.IDs()}
	if !q.GetAll() {
		return a
	}
	i := &s.cfg.Identity
	node := rotation.Node{JWT: i.JWTSecrets, Gossip: i.GossipKeys, Issuers: s.xds.Issuers()}
	if i.CAs != nil {
		node.CAs = i.CAs.Current()
		_, node.NodeCA, _ = node.CAs.Chain(i.Proxies) // if that fails, none of the CAs signs
		s.agents.DescribeSyncs(a, node.CAs)
	}
	node.Describe(a)
	return a
}

func (s *server) keyStatus(ctx context.Context, st *fsm.State) *wire.ClusterKeys {
	answers, failed := s.cluster.Gather(ctx, &fsmpb.Query{Query: &fsmpb.Query_Keys{Keys: &fsmpb.KeysQuery{All: true}}})
	return rotation.Status(st, answers, failed)
}
