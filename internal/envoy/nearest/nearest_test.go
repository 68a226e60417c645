package nearest

import (
	"slices"
	"testing"
	"unicode/utf8"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	endpointv3 "github.com/envoyproxy/go-control-plane/envoy/config/endpoint/v3"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/org/envoy-control-plane/internal/envoy/encoded"
)

func TestRank(t *testing.T) {
	stored := encoded.Marshal(&endpointv3.ClusterLoadAssignment{ClusterName: "web", Endpoints: []*endpointv3.LocalityLbEndpoints{
		{Locality: &corev3.Locality{Region: "eu", Zone: "1"}},
		{Locality: &corev3.Locality{Region: "eu", Zone: "2"}},
		{Locality: &corev3.Locality{Region: "us", Zone: "1"}},
		{Locality: &corev3.Locality{Zone: "3"}},
		{},
		{Locality: &corev3.Locality{Region: "eu", Zone: "1"}, Priority: 1},
	}})
	for name, c := range map[string]struct {
		prefer Preference
		proxy  Place
		want   []uint32
	}{
		"zone":                     {Zone, Place{"eu", "1"}, []uint32{0, 1, 2, 2, 2, 3}},
		"region":                   {Region, Place{"eu", "1"}, []uint32{0, 0, 1, 1, 1, 2}},
		"zone without endpoints":   {Zone, Place{"eu", "9"}, []uint32{0, 0, 1, 1, 1, 2}},
		"endpoints without region": {Zone, Place{"eu", "3"}, []uint32{1, 1, 2, 0, 2, 3}},
		"no locality":              {Zone, Place{}, []uint32{0, 0, 0, 0, 0, 1}},
	} {
		t.Run(name, func(t *testing.T) {
			body, _ := Rank(c.prefer.Name("web"), stored, 7, Proxy{Place: c.proxy})
			var a endpointv3.ClusterLoadAssignment
			if err := proto.Unmarshal(body, &a); err != nil {
				t.Fatal(err)
			}
			var got []uint32
			for _, group := range a.Endpoints {
				got = append(got, group.Priority)
			}
			if !slices.Equal(got, c.want) || a.ClusterName != c.prefer.Name("web") {
				t.Errorf("%s has the priorities %v, want %v", a.ClusterName, got, c.want)
			}
		})
	}
}

func TestOnlyGRPCJoinsLocalitiesWithoutAWeight(t *testing.T) {
	weight := wrapperspb.UInt32(1)
	stored := encoded.Marshal(&endpointv3.ClusterLoadAssignment{Endpoints: []*endpointv3.LocalityLbEndpoints{
		{Locality: &corev3.Locality{Region: "eu", Zone: "1"}, LoadBalancingWeight: weight},
		{Locality: &corev3.Locality{Region: "eu", Zone: "2"}},
		{Locality: &corev3.Locality{Region: "us", Zone: "1"}, LoadBalancingWeight: weight},
		{Locality: &corev3.Locality{Region: "eu", Zone: "1"}, Priority: 1},
		{Locality: &corev3.Locality{Region: "eu", Zone: "2"}, Priority: 1, LoadBalancingWeight: weight},
		{Locality: &corev3.Locality{Region: "us", Zone: "1"}, Priority: 1},
		{Locality: &corev3.Locality{Region: "eu", Zone: "1"}, Priority: 2},
	}})
	for grpc, want := range map[bool][]uint32{false: {0, 1, 2, 3, 4, 5, 6}, true: {0, 1, 1, 2, 2, 2, 3}} {
		body, _ := Rank(Zone.Name("web"), stored, 7, Proxy{Place{"eu", "1"}, grpc})
		var got []uint32
		for group := range encoded.Values(body, encoded.AssignmentLocalities) {
			got = append(got, uint32(encoded.Uint(group, encoded.LocalityPriority)))
		}
		if !slices.Equal(got, want) {
			t.Errorf("with GRPC %v, the priorities are %v, want %v", grpc, got, want)
		}
	}
}

func TestRankKeepsPrioritiesThatEnvoyCouldNotDivide(t *testing.T) {
	a := &endpointv3.ClusterLoadAssignment{ClusterName: "web"}
	for priority := range uint32(100) {
		for _, zone := range []string{"1", "2"} {
			group := &endpointv3.LocalityLbEndpoints{Locality: &corev3.Locality{Zone: zone}, Priority: priority}
			a.Endpoints = append(a.Endpoints, group)
		}
	}
	body, _ := Rank(Zone.Name("web"), encoded.Marshal(a), 7, Proxy{Place: Place{Zone: "1"}})
	var got endpointv3.ClusterLoadAssignment
	a.ClusterName = Zone.Name("web")
	if err := proto.Unmarshal(body, &got); err != nil || !proto.Equal(&got, a) {
		t.Errorf("got %v, %v", &got, err)
	}
}

// Ranking changes only the name and the priorities, and never moves a standby before a primary.
func FuzzRank(f *testing.F) {
	f.Add(encoded.Marshal(&endpointv3.ClusterLoadAssignment{Endpoints: []*endpointv3.LocalityLbEndpoints{
		{Locality: &corev3.Locality{Region: "us"}}, {Locality: &corev3.Locality{Region: "eu", Zone: "1"}, Priority: 3},
	}}), "web", "eu", "1", true)
	f.Fuzz(func(t *testing.T, input []byte, service, region, zone string, grpc bool) {
		var stored, ranked endpointv3.ClusterLoadAssignment
		decoder := proto.UnmarshalOptions{DiscardUnknown: true}
		if decoder.Unmarshal(input, &stored) != nil || service == "" || !utf8.ValidString(service) {
			return
		}
		if name, p := Split(Zone.Name(service)); name != service || p != Zone {
			t.Fatalf("the derived name of %q splits into %q and %q", service, name, p)
		}
		body, _ := Rank(Zone.Name(service), encoded.Marshal(&stored), 7, Proxy{Place{region, zone}, grpc})
		if err := proto.Unmarshal(body, &ranked); err != nil || len(ranked.Endpoints) != len(stored.Endpoints) {
			t.Fatalf("got %v, %v", &ranked, err)
		}
		for i, a := range stored.Endpoints {
			for j, b := range stored.Endpoints {
				if a.Priority < b.Priority && ranked.Endpoints[i].Priority >= ranked.Endpoints[j].Priority {
					t.Fatalf("%v became %v", &stored, &ranked)
				}
			}
		}
		ranked.ClusterName = stored.ClusterName
		for i, group := range stored.Endpoints {
			ranked.Endpoints[i].Priority = group.Priority
		}
		if !proto.Equal(&ranked, &stored) {
			t.Fatalf("%v became %v", &stored, &ranked)
		}
	})
}
