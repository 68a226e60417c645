//go:build full

package e2e

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	discoveryv3 "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/types/known/structpb"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/test/short"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// memoryLimit is the memory of a node in the second row of the sizing guide.
const memoryLimit = 2 << 30

// noisyProxies is the number of xDS streams that the noisy tenant opens.
const noisyProxies = 900

// TestNoisyNeighbour: one tenant writes as much as it can, opens many streams of events and proxies,
// and does not stop at its limits. No write of another tenant fails, and no node runs out of memory.
// "ecpbench isolation" measures the latency of those writes.
func TestNoisyNeighbour(t *testing.T) {
	short.Soak(t)
	c := newCluster(t, 3, "")
	for i := range c.options {
		c.options[i].Env = append(c.options[i].Env, fmt.Sprintf("GOMEMLIMIT=%d", memoryLimit/10*9))
	}
	c.start()
	c.leader()
	c.ecpctl(0, "", "create", "tenant", "noisy")

	// Both kinds of large write must succeed alone. Later they queue behind each other, and on a slow
	// machine all of them time out.
	first := noisyClient(t, c.urls[0])
	testkit.Eventually(t, "the noisy tenant has a fleet", func() error {
		_, err := first.PutFleet(t.Context(), "edge", wire.FleetPut{})
		return err
	})
	testkit.Eventually(t, "a large revision is accepted", func() error { return addLargeRevision(t.Context(), first, 0) })
	testkit.Eventually(t, "large endpoints are accepted", func() error { return putLargeEndpoints(t.Context(), first, 0, 0) })

	ctx, cancel := context.WithCancel(t.Context())
	var noise sync.WaitGroup
	repeat := func(write func(api *client.Client, round int) error) {
		api := noisyClient(t, c.urls...)
		noise.Go(func() {
			for round := 1; ctx.Err() == nil; round++ {
				_ = write(api, round) // the tenant does not stop at its limits
			}
		})
	}
	for writer := range 4 {
		repeat(func(api *client.Client, round int) error { return putLargeEndpoints(ctx, api, writer, round) })
	}
	repeat(func(api *client.Client, round int) error { return addLargeRevision(ctx, api, round) })
	noise.Go(func() { c.crowd(ctx) })
	defer noise.Wait()
	defer cancel()
	testkit.Eventually(t, "the noisy tenant's streams are open", func() error {
		var proxies, subscribers float64
		for i := range c.nodes {
			proxies += c.metric(i, `ecp_xds_streams{protocol="delta"}`)
			subscribers += c.metric(i, "ecp_event_subscribers")
		}
		if proxies < noisyProxies/2 || subscribers == 0 {
			return fmt.Errorf("%v xDS streams, %v event streams", proxies, subscribers)
		}
		return nil
	})
	c.writeFor(t, time.Minute*time.Duration(testkit.Scale(t)))
	cancel()
	noise.Wait()

	for _, n := range c.nodes {
		select {
		case <-n.Done():
			t.Errorf("the process of %s has ended", n.ID)
		default:
			if peak := peakMemory(t, n.Pid()); peak > memoryLimit {
				t.Errorf("%s used up to %d MB, want at most %d", n.ID, peak>>20, memoryLimit>>20)
			} else {
				t.Logf("%s used up to %d MB", n.ID, peak>>20)
			}
		}
	}
}

// writeFor makes small writes for the tenant default for a while. None of them may fail.
func (c *cluster) writeFor(t *testing.T, d time.Duration) {
	t.Helper()
	api, err := client.New(client.Options{Servers: c.urls, RetryFor: time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	for i, began := 0, time.Now(); time.Since(began) < d; i++ {
		if _, err := api.PutEndpoints(t.Context(), "web", assignment("web", 1, 1+i%60000)); err != nil {
			t.Fatalf("write %d: %v", i, err)
		}
		time.Sleep(10 * time.Millisecond)
	}
}

// assignment returns a ClusterLoadAssignment with the given number of endpoints.
func assignment(service string, endpoints, port int) json.RawMessage {
	var b strings.Builder
	fmt.Fprintf(&b, `{"cluster_name": %q, "endpoints": [{"lb_endpoints": [`, service)
	for i := range endpoints {
		if i > 0 {
			b.WriteByte(',')
		}
		fmt.Fprintf(&b, `{"endpoint": {"address": {"socket_address": {"address": "10.%d.%d.%d", "port_value": %d}}}}`, i>>16&255, i>>8&255, i&255, port)
	}
	b.WriteString(`]}]}`)
	return json.RawMessage(b.String())
}

// noisyClient returns a client of the noisy tenant, which gives up quickly.
func noisyClient(t *testing.T, servers ...string) *client.Client {
	t.Helper()
	api, err := client.New(client.Options{Servers: servers, Tenant: "noisy", RetryFor: time.Second})
	if err != nil {
		t.Fatal(err)
	}
	return api
}

// putLargeEndpoints writes 9 MB of endpoints, which differ in each round.
func putLargeEndpoints(ctx context.Context, api *client.Client, writer, round int) error {
	service := fmt.Sprintf("large-%d", writer)
	_, err := api.PutEndpoints(ctx, service, assignment(service, 90_000, 1+round%60000))
	return err
}

// addLargeRevision creates a revision with 9 MB that differ in each round.
func addLargeRevision(ctx context.Context, api *client.Client, round int) error {
	cluster := fmt.Sprintf(`{"@type": "type.googleapis.com/envoy.config.cluster.v3.Cluster", "name": "a", "type": "STATIC", "alt_stat_name": "%d%s"}`,
		round, strings.Repeat("x", 9<<20))
	_, err := api.Change(ctx, "edge", wire.ChangeSet{Upsert: []json.RawMessage{json.RawMessage(cluster)}}, client.ChangeOptions{})
	return err
}

// crowd opens xDS streams, each with a different proxy id, and streams of events.
func (c *cluster) crowd(ctx context.Context) {
	// Nobody reads the streams. With a fixed window each holds 64 KB here; otherwise the window grows to megabytes.
	conn, err := grpc.NewClient(c.nodes[0].XDS(), grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithInitialWindowSize(1<<16))
	if err != nil {
		return
	}
	defer conn.Close()
	tenant := &structpb.Struct{Fields: map[string]*structpb.Value{"tenant": structpb.NewStringValue("noisy")}}
	for i := range noisyProxies {
		s, err := discoveryv3.NewAggregatedDiscoveryServiceClient(conn).DeltaAggregatedResources(ctx)
		if err != nil {
			return
		}
		_ = s.Send(&discoveryv3.DeltaDiscoveryRequest{
			Node:    &corev3.Node{Id: "noisy-" + strconv.Itoa(i), Cluster: "edge", Metadata: tenant},
			TypeUrl: "type.googleapis.com/envoy.config.cluster.v3.Cluster",
		})
		if i%10 == 0 {
			req, _ := http.NewRequestWithContext(ctx, http.MethodGet, c.urls[i/10%3]+"/api/v1/tenants/noisy/events", http.NoBody)
			if resp, err := http.DefaultClient.Do(req); err == nil {
				defer resp.Body.Close()
			}
		}
	}
	<-ctx.Done()
}

// peakMemory returns the highest memory use of a process so far, in bytes.
func peakMemory(t *testing.T, pid int) int64 {
	t.Helper()
	f, err := os.Open(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	for lines := bufio.NewScanner(f); lines.Scan(); {
		if kb, ok := strings.CutPrefix(lines.Text(), "VmHWM:"); ok {
			n, err := strconv.ParseInt(strings.TrimSpace(strings.TrimSuffix(strings.TrimSpace(kb), "kB")), 10, 64)
			if err != nil {
				t.Fatal(err)
			}
			return n << 10
		}
	}
	t.Fatal("the status of the process has no VmHWM")
	return 0
}
