package sitelist

import (
	"bytes"
	"slices"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/probe"
	"github.com/org/envoy-control-plane/internal/requestlog"
	"github.com/org/envoy-control-plane/internal/revision/explain"
)

// qualifyRefusal replaces a reason that comes from a failed connection among the outcomes, if the
// request log cannot tell that from a failed TLS handshake. Only a probe can.
func (l *Live) qualifyRefusal(site *explain.Site, reason string, outcomes ...requestlog.Outcome) string {
	isSource := func(o requestlog.Outcome) bool { return o.Cause == wire.CauseConnectFailed && o.Reason == reason }
	if slices.ContainsFunc(outcomes, isSource) && slices.ContainsFunc(site.Clusters, l.hidesHandshakeFailures) {
		return "the backend is unreachable, or has a bad certificate"
	}
	return reason
}

func (l *Live) hidesHandshakeFailures(cluster string) bool {
	res, _ := l.Revision.Resource(fsm.TypeCluster, cluster)
	if !bytes.Contains(res.GetBody(), []byte("localhost")) { // this saves decoding most clusters
		return false
	}
	var c clusterv3.Cluster
	return proto.Unmarshal(res.GetBody(), &c) == nil && probe.HidesHandshakeFailures(&c)
}
