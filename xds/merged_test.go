package xds

import (
	"slices"
	"testing"

	endpointv3 "github.com/envoyproxy/go-control-plane/envoy/config/endpoint/v3"
	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// discover makes a source report an assignment.
func (f *fixture) discover(source string, a *endpointv3.ClusterLoadAssignment) {
	f.t.Helper()
	f.do(&fsmpb.Command{Op: &fsmpb.Command_PutSource{PutSource: &fsmpb.PutSource{
		Tenant: "default", Name: source, Spec: &fsmpb.SourceSpec{Services: []*fsmpb.SourceService{{Name: a.ClusterName}}},
	}}})
	row, _ := f.current().Source("default", source)
	f.do(&fsmpb.Command{Op: &fsmpb.Command_ReportSource{ReportSource: &fsmpb.ReportSource{
		Tenant: "default", Name: source, Touched: row.Touched,
		Found: []*fsmpb.FoundEndpoints{{Service: a.ClusterName, Body: marshal(f.t, a)}},
	}}})
}

// A proxy that has the concatenated endpoints from an older node gets the merged ones, once.
func TestReconnectingProxyGetsMergedEndpoints(t *testing.T) {
	bothProtocols(t, func(t *testing.T, method string) {
		f := newRollouts(t)
		f.replace(cluster(t, "a", 1))
		f.discover("one", assignment("a", 1))
		f.discover("two", assignment("a", 1))
		row, _ := f.current().Endpoints("default", "a")

		// An older node serves the stored bytes, under the stored version.
		concatenated := &response{url: fsm.TypeEndpoints, names: []string{"a"}, versions: map[string]string{"a": row.Version}}
		older := newFixture(t)
		older.do(&fsmpb.Command{Op: &fsmpb.Command_PutEndpoints{PutEndpoints: &fsmpb.PutEndpoints{
			Tenant: "default", Service: "a", Body: marshal(t, assignment("a", 1)), Hash: row.Hash,
		}}})
		check(t, older.server.Seen(t.Context(), older.current().Index()))
		c := older.connect(method)
		c.subscribe(fsm.TypeEndpoints, "a")
		c.accept("endpoints a")

		c = f.moveHere(c, method, concatenated)
		merged := c.accept("endpoints a")
		body, _ := fsm.ServedEndpoints(row)
		want := &endpointv3.ClusterLoadAssignment{}
		check(t, proto.Unmarshal(body, want))
		if fsm.CountEndpoints(body) != 1 || !proto.Equal(merged.bodies["a"], want) {
			t.Fatalf("got %v", merged.bodies)
		}
		f.wantSync("p1", 1, "SYNCED", 1)

		c = f.moveHere(c, method, merged)
		c.wantNothing()
	})
}

// Looking up all services again does not merge those again that have not changed.
func TestEndpointsAreMergedOncePerVersion(t *testing.T) {
	simulated(t, func(t *testing.T) {
		f := newRollouts(t)
		f.discover("one", assignment("a", 1))
		f.discover("two", assignment("a", 2))
		for _, names := range [][]string{nil, {"a"}} {
			c := f.connect(adsDelta)
			c.subscribe(fsm.TypeEndpoints, names...)
			c.accept("endpoints a")
			h := f.server.hub
			h.mu.Lock()
			for _, g := range h.groups {
				if was := g.content.Load().Find("a"); slices.Equal(g.key.sub.Names, names) && h.endpointItem(g, "a", was) != was {
					t.Errorf("merged again for the subscription %v", names)
				}
			}
			h.mu.Unlock()
		}
	})
}
