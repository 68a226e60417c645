//go:build full

package nginx_test

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	discoveryv3 "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/org/envoy-control-plane/internal/test/testkit"
)

const clusterType = "type.googleapis.com/envoy.config.cluster.v3.Cluster"

func dial(t *testing.T, address string) *grpc.ClientConn {
	t.Helper()
	conn, err := grpc.NewClient(address, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	return conn
}

// watch opens a stream and accepts the first response.
func watch(t *testing.T, address string) discoveryv3.AggregatedDiscoveryService_StreamAggregatedResourcesClient {
	t.Helper()
	conn := dial(t, address)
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

// TestApplicationsAvoidADrainedNode starts more gRPC applications than there are nodes. The drained
// node has the fewest connections, because it closes theirs.
func TestApplicationsAvoidADrainedNode(t *testing.T) {
	cluster := startCluster(t)
	f := startFront(t, cluster, func(text string) string { // each worker balances separately
		return strings.Replace(text, "worker_processes auto;", "worker_processes 1;", 1)
	})
	c := f.client()
	putFleet(t, c, "edge")
	change(t, c, "1s")
	drained := cluster.Nodes[0]
	url := api + "/cluster/nodes/" + drained.ID + "/drain?within=1s"
	if status, _, body := send(t, c, http.MethodPost, url, ""); status >= http.StatusMultipleChoices {
		t.Fatalf("drain: %d %s", status, body)
	}
	testkit.Until(t, "the node refuses streams", func() bool { return subscribe(t, dial(t, drained.XDS()), "probe") != nil })
	for i := range 5 {
		conn, id := dial(t, f.xds), fmt.Sprint("application-", i)
		testkit.Eventually(t, id+" gets its clusters", func() error { return subscribe(t, conn, id) })
	}
}

// subscribe waits for the first response to a gRPC application. The stream stays open.
func subscribe(t *testing.T, conn *grpc.ClientConn, id string) error {
	t.Helper()
	s, err := discoveryv3.NewAggregatedDiscoveryServiceClient(conn).StreamAggregatedResources(t.Context())
	if err != nil {
		return err
	}
	node := &corev3.Node{Id: id, Cluster: "edge", UserAgentName: "gRPC Go"}
	if err := s.Send(&discoveryv3.DiscoveryRequest{Node: node, TypeUrl: clusterType, ResourceNames: []string{"web"}}); err != nil {
		return err
	}
	_, err = s.Recv()
	return err
}
