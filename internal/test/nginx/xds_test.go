//go:build full

package nginx_test

import (
	"context"
	"net/http"
	"testing"
	"time"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	discoveryv3 "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
)

const clusterType = "type.googleapis.com/envoy.config.cluster.v3.Cluster"

// watch opens a stream and accepts the first response.
func watch(t *testing.T, address string) discoveryv3.AggregatedDiscoveryService_StreamAggregatedResourcesClient {
	t.Helper()
	conn, err := grpc.NewClient(address, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	t.Cleanup(cancel)
	s, err := discoveryv3.NewAggregatedDiscoveryServiceClient(conn).StreamAggregatedResources(ctx)
	if err != nil {
		t.Fatal(err)
	}
	err = s.Send(&discoveryv3.DiscoveryRequest{Node: &corev3.Node{Id: "p-" + address, Cluster: "edge"}, TypeUrl: clusterType})
	if err != nil {
		t.Fatal(err)
	}
	next(t, s)
	return s
}

// next receives a response and accepts it.
func next(t *testing.T, s discoveryv3.AggregatedDiscoveryService_StreamAggregatedResourcesClient) {
	t.Helper()
	r, err := s.Recv()
	if err == nil {
		err = s.Send(&discoveryv3.DiscoveryRequest{TypeUrl: clusterType, VersionInfo: r.GetVersionInfo(), ResponseNonce: r.GetNonce()})
	}
	if err != nil {
		t.Fatal(err)
	}
}

func change(t *testing.T, c *http.Client, timeout string) {
	t.Helper()
	status, _, body := send(t, c, http.MethodPost, api+"/tenants/default/fleets/edge/changes",
		`{"upsert": [{"@type": "`+clusterType+`", "name": "web", "connect_timeout": "`+timeout+`"}]}`)
	if status != http.StatusCreated {
		t.Fatalf("change: %d %s", status, body)
	}
}

// TestProxiesReachNodes: a change reaches a proxy whose only way to the nodes is nginx.
func TestProxiesReachNodes(t *testing.T) {
	f := startFront(t, startCluster(t), nil)
	c := f.client()
	putFleet(t, c, "edge")
	change(t, c, "1s")
	stream := watch(t, f.xds)
	change(t, c, "2s")
	next(t, stream)
}
