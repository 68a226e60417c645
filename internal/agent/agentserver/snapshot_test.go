package agentserver

import (
	"bytes"
	"crypto/tls"
	"encoding/pem"
	"fmt"
	"testing"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	discoveryv3 "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/agent/agentapi"
	"github.com/org/envoy-control-plane/internal/envoy/nearest"
	"github.com/org/envoy-control-plane/internal/envoy/xdscluster"
	"github.com/org/envoy-control-plane/internal/gateway/substitute/substitutetest"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

func resource(url, name, body string, references ...*fsmpb.Reference) *fsmpb.Resource {
	return &fsmpb.Resource{
		TypeUrl: url, Name: name, Body: []byte(body), Hash: fsm.ResourceHash([]byte(body), nil, 0), References: references,
	}
}

// configure creates a revision whose cluster uses the service "web" and the secrets "own" and "foreign".
func (n *node) configure(fleet, body string) {
	n.do(&fsmpb.Command{Op: &fsmpb.Command_ChangeFleet{ChangeFleet: &fsmpb.ChangeFleet{
		Tenant: "default", Fleet: fleet, Mode: fsmpb.ChangeFleet_REPLACE, Force: true, Upsert: []*fsmpb.Resource{
			resource(fsm.TypeVirtualHost, "routes/host", "host"),
			resource(fsm.TypeCluster, fleet, body, &fsmpb.Reference{Kind: fsmpb.Reference_ENDPOINTS, Name: "web"},
				&fsmpb.Reference{Kind: fsmpb.Reference_SECRET, Name: "own"},
				&fsmpb.Reference{Kind: fsmpb.Reference_SECRET, Name: "foreign"}),
		},
	}}})
}

// stabilize completes a fleet's first rollout.
func (n *node) stabilize(fleet string) {
	n.do(&fsmpb.Command{Op: &fsmpb.Command_StepRollouts{StepRollouts: &fsmpb.StepRollouts{Verdicts: []*fsmpb.RolloutVerdict{{
		Tenant: "default", Fleet: fleet, To: 1, Action: fsmpb.RolloutVerdict_ADVANCE,
	}}}}})
}

func (n *node) putEndpoints(service, body string) {
	n.do(&fsmpb.Command{Op: &fsmpb.Command_PutEndpoints{PutEndpoints: &fsmpb.PutEndpoints{
		Tenant: "default", Service: service, Body: []byte(body), Hash: fsm.ResourceHash([]byte(body), nil, 0),
	}}})
}

func (n *node) putSecret(name, keyID, fleet string) {
	n.do(&fsmpb.Command{Op: &fsmpb.Command_PutSecret{PutSecret: &fsmpb.PutSecret{
		Tenant: "default", Name: name, KeyId: keyID, Sealed: []byte("sealed " + name), Fleets: []string{fleet},
		Hash: fsm.ResourceHash([]byte(name+keyID), nil, 0),
	}}})
}

// newFleet returns an agent of the fleet "edge", whose first revision is not stable yet.
func (n *node) newFleet() *agentapi.Client {
	c := n.enrol("edge", "edge-1")
	n.enrol("internal", "internal-1")
	n.putEndpoints("web", "\x0a\x03web")
	n.putEndpoints("unused", "\x0a\x06unused")
	n.putSecret("own", "k1", "edge")
	n.putSecret("unused", "k1", "edge")
	n.putSecret("foreign", "k1", "internal")
	n.configure("internal", "internal")
	n.stabilize("internal")
	n.configure("edge", "first")
	return c
}

func download(t *testing.T, c *agentapi.Client) (agentapi.SnapshotInfo, []agentapi.Resource) {
	t.Helper()
	_, data, err := c.Snapshot(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	info, resources, err := agentapi.DecodeSnapshot(data)
	if err != nil {
		t.Fatal(err)
	}
	return info, resources
}

func TestSnapshotHasTheEndpointsOfDerivedNames(t *testing.T) {
	n := startNode(t)
	c := n.enrol("edge", "edge-1")
	n.putEndpoints("web", "\x0a\x03web")
	cluster := &clusterv3.Cluster{Name: "near", EdsClusterConfig: &clusterv3.Cluster_EdsClusterConfig{ServiceName: "web"}}
	nearest.Set(cluster, nearest.Zone)
	service := &fsmpb.Reference{Kind: fsmpb.Reference_ENDPOINTS, Name: "web", Ours: true}
	n.do(&fsmpb.Command{Op: &fsmpb.Command_ChangeFleet{ChangeFleet: &fsmpb.ChangeFleet{
		Tenant: "default", Fleet: "edge", Upsert: []*fsmpb.Resource{resource(fsm.TypeCluster, "near", string(must(proto.Marshal(cluster))), service)},
	}}})
	n.stabilize("edge")
	want := func(edsName string, count int) {
		t.Helper()
		_, resources := download(t, c)
		if err := proto.Unmarshal(resources[0].Body, cluster); err != nil {
			t.Fatal(err)
		}
		if got := cluster.EdsClusterConfig.ServiceName; got != edsName || len(resources) != count || resources[count-1].Name != edsName {
			t.Errorf("the cluster requests %q, want %q; the snapshot has %v", got, edsName, resources)
		}
	}
	want("web~prefer-zone", 3)
	n.putEndpoints("web~prefer-zone", "")
	want("web", 2)
}

func TestSnapshotHasOnlyTheFleetsStableData(t *testing.T) {
	n := startNode(t)
	c := n.newFleet()
	_, _, err := c.Snapshot(t.Context())
	wantCode(t, err, agentapi.CodeNoSnapshot)
	if got := must(c.Sync(t.Context(), agentapi.SyncRequest{})); got.Snapshot != nil || got.Revision != 1 {
		t.Errorf("without a stable revision: %+v", got)
	}

	n.stabilize("edge")
	n.configure("edge", "unproven")
	n.locked(func() { n.noQuorum = true })
	info, resources := download(t, c)
	var names []string
	for _, r := range resources {
		names = append(names, r.Name)
	}
	if fmt.Sprint(names) != "[edge routes/host web own]" || string(resources[0].Body) != "first" {
		t.Errorf("the snapshot has %v, and the cluster %q", names, resources[0].Body)
	}
	if got := must(c.Sync(t.Context(), agentapi.SyncRequest{})); *got.Snapshot != info || got.StableRevision != 1 {
		t.Errorf("the sync announces %+v, but the snapshot is %+v", got.Snapshot, info)
	}

	n.putSecret("own", "k1", "internal")
	if _, resources := download(t, c); len(resources) != 3 {
		t.Error("the fleet still gets a secret that it has lost")
	}
}

func TestSnapshotEqualsXDS(t *testing.T) {
	n := startNode(t)
	c := n.newFleet()
	n.stabilize("edge")
	n.compareWithXDS(t, c)
}

func TestSnapshotHasCredentials(t *testing.T) {
	n := startNode(t)
	c := n.enrol("edge", "edge-1")
	n.do(&fsmpb.Command{Op: &fsmpb.Command_ChangeFleet{ChangeFleet: &fsmpb.ChangeFleet{
		Tenant: "default", Fleet: "edge", Force: true, Mode: fsmpb.ChangeFleet_REPLACE, Upsert: []*fsmpb.Resource{substitutetest.APIKeyFilter()},
	}}})
	n.stabilize("edge")
	digests := map[string]bool{}
	for _, step := range []struct{ key, fleet string }{{"key-1", "edge"}, {"key-2", "edge"}, {"key-3", "other"}} {
		plain := must(proto.Marshal(substitutetest.APIKeySecret(step.key)))
		n.do(&fsmpb.Command{Op: &fsmpb.Command_PutSecret{PutSecret: &fsmpb.PutSecret{
			Tenant: "default", Name: "keys", KeyId: "k1", Sealed: plain, Hash: fsm.ResourceHash(plain, nil, 0), Fleets: []string{step.fleet},
		}}})
		info, resources := download(t, c)
		if len(resources) != 1 || bytes.Contains(resources[0].Body, []byte(step.key)) != (step.fleet == "edge") || digests[info.ConfigDigest] {
			t.Errorf("%s for the fleet %s: the snapshot %+v has %+v", step.key, step.fleet, info, resources)
		}
		digests[info.ConfigDigest] = true
		n.compareWithXDS(t, c)
	}
}

func TestSnapshotHasTheProxysSecurityPolicies(t *testing.T) {
	for id, want := range map[string]uint64{"SecurityPolicy/default/wiki": 2, "BackendTrafficPolicy/default/wiki": 1} {
		t.Run(id, func(t *testing.T) {
			n := startNode(t)
			c := n.newFleet()
			n.stabilize("edge")
			n.do(&fsmpb.Command{Op: &fsmpb.Command_ChangeFleet{ChangeFleet: &fsmpb.ChangeFleet{
				Tenant: "default", Fleet: "edge", Translated: true, Force: true, Upsert: []*fsmpb.Resource{
					resource(fsm.TypeDocument, id, "policy"), resource(fsm.TypeTranslationInputs, "inputs", "inputs"),
					resource(fsm.TypeCluster, "gateway/wiki", "wiki"),
				},
				Strategy: &fsmpb.Strategy{Steps: []*fsmpb.StrategyStep{{Percent: 100}}, TimeoutMs: 60_000, BakeMs: 60_000},
			}}})
			if info, _ := download(t, c); info.Revision != want {
				t.Errorf("while %s is not stable, the snapshot has revision %d, want %d", id, info.Revision, want)
			}
		})
	}
}

// compareWithXDS checks that xDS sends the same resources and versions as an agent's snapshot has.
func (n *node) compareWithXDS(t *testing.T, c *agentapi.Client) {
	t.Helper()
	key := newKey()
	block, _ := pem.Decode([]byte(must(c.Certificate(t.Context(), key.Public())).Certificate))
	conn := must(grpc.NewClient(n.address, grpc.WithNoProxy(), grpc.WithTransportCredentials(credentials.NewTLS(&tls.Config{
		Certificates: []tls.Certificate{{Certificate: [][]byte{block.Bytes}, PrivateKey: key}}, InsecureSkipVerify: true,
	}))))
	defer conn.Close()
	if err := n.xds.Seen(t.Context(), n.State().Index()); err != nil {
		t.Fatal(err)
	}
	_, resources := download(t, c)
	for _, want := range resources {
		stream := must(discoveryv3.NewAggregatedDiscoveryServiceClient(conn).DeltaAggregatedResources(t.Context()))
		_ = stream.Send(&discoveryv3.DeltaDiscoveryRequest{ // Recv returns the error
			Node: &corev3.Node{}, TypeUrl: want.TypeURL, ResourceNamesSubscribe: []string{want.Name},
		})
		if got := must(stream.Recv()).Resources[0]; got.Version != want.Version || !bytes.Equal(got.Resource.Value, want.Body) {
			t.Errorf("xDS sends %v, but the snapshot has %+v", got, want)
		}
	}
}

func TestSnapshotHasADeliveredProtection(t *testing.T) {
	n := startNode(t)
	c := n.newFleet()
	n.stabilize("edge")
	n.configure("edge", "protected")
	r, _ := n.State().Rollout("default", "edge", 2)
	for step := range r.Steps {
		n.do(&fsmpb.Command{Op: &fsmpb.Command_StepRollouts{StepRollouts: &fsmpb.StepRollouts{Verdicts: []*fsmpb.RolloutVerdict{{
			Tenant: "default", Fleet: "edge", To: 2, Step: uint32(step), Action: fsmpb.RolloutVerdict_ADVANCE, Protects: true,
		}}}}})
	}
	n.configure("edge", "unproven")
	info, _ := download(t, c)
	offer := must(c.Sync(t.Context(), agentapi.SyncRequest{}))
	if info.Revision != 2 || offer.Snapshot.Revision != 2 || offer.StableRevision != 1 {
		t.Errorf("downloaded revision %d, offered %d, stable %d; want 2, 2 and 1",
			info.Revision, offer.Snapshot.Revision, offer.StableRevision)
	}
}

func TestSnapshotIsEncodedOncePerChange(t *testing.T) {
	n := startNode(t)
	c := n.newFleet()
	n.stabilize("edge")
	cache := n.server.snapshots.of(fleetKey{tenant: "default", fleet: "edge"})
	first, body, _ := cache.encode(n.State())
	n.putEndpoints("unused", "\x0a\x01x")
	if info, again, _ := cache.encode(n.State()); again != body || info.Digest != first.Digest || info.Index <= first.Index {
		t.Errorf("after an unrelated change: %+v, before: %+v", info, first)
	}
	n.putEndpoints("web", "\x0a\x01x")
	testkit.Until(t, "the endpoints change the digest", func() bool {
		info := cache.info(n.State())
		encoded, _, _ := cache.encode(n.State())
		return info.Replaces(first) && info.ConfigDigest == first.ConfigDigest && encoded == *info
	})

	n.putSecret("own", "k2", "edge")
	_, _, err := c.Snapshot(t.Context())
	wantCode(t, err, agentapi.CodeUnavailable)
	testkit.Until(t, "a node that lacks a key announces no snapshot", func() bool { return cache.info(n.State()) == nil })
}

func TestSnapshotHasNoRequestLog(t *testing.T) {
	n := startNode(t)
	c := n.enrol("edge", "edge-1")
	filter := &corev3.TypedExtensionConfig{Name: xdscluster.RequestLog, TypedConfig: &anypb.Any{
		TypeUrl: "type.googleapis.com/envoy.extensions.filters.network.set_filter_state.v3.Config", Value: []byte("\x0a\x00"),
	}}
	n.do(&fsmpb.Command{Op: &fsmpb.Command_ChangeFleet{ChangeFleet: &fsmpb.ChangeFleet{
		Tenant: "default", Fleet: "edge", Mode: fsmpb.ChangeFleet_REPLACE, Force: true,
		Upsert: []*fsmpb.Resource{resource(fsm.TypeExtension, filter.GetName(), string(must(proto.Marshal(filter))))},
	}}})
	n.stabilize("edge")
	_, resources := download(t, c)
	filter.TypedConfig.Value = nil
	if len(resources) != 1 || string(resources[0].Body) != string(must(proto.Marshal(filter))) {
		t.Errorf("the snapshot has %v, want only the empty filter", resources)
	}
}
