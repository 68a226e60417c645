package main

import (
	"fmt"
	"time"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	endpointv3 "github.com/envoyproxy/go-control-plane/envoy/config/endpoint/v3"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
)

// maxChanges bounds the changes of a round: each has a marker of its own.
const maxChanges = 1_000_000

// fixture is the configuration that all servers serve: fleets with clusters of
// their own, and their endpoints. A change gives the first endpoint of one cluster
// an address that no other change uses. Changes go to one fleet after the other.
type fixture struct {
	fleets              int
	clusters, endpoints int   // per fleet, per cluster
	changes             []int // the last change of each cluster; 0: none
}

func newFixture(fleets, clusters, endpoints int) *fixture {
	return &fixture{fleets: fleets, clusters: clusters, endpoints: endpoints, changes: make([]int, fleets*clusters)}
}

func fleetName(f int) string { return fmt.Sprintf("bench-%d", f) }

func proxyName(fleet, i int) string { return fmt.Sprintf("proxy-%d-%05d", fleet, i) }

func clusterName(i int) string { return fmt.Sprintf("service-%04d", i) }

// clustersOf returns the numbers of a fleet's clusters.
func (s *fixture) clustersOf(fleet int) []int {
	numbers := make([]int, s.clusters)
	for i := range numbers {
		numbers[i] = fleet*s.clusters + i
	}
	return numbers
}

func (s *fixture) names(fleet int) []string {
	var names []string
	for _, i := range s.clustersOf(fleet) {
		names = append(names, clusterName(i))
	}
	return names
}

// marker is the address that only change n uses. All markers have the same
// length, so none is part of another.
func marker(n int) string {
	return fmt.Sprintf("198.%d.%d.%d", 100+n/10_000, 100+n/100%100, 100+n%100)
}

// fleetOf returns the fleet that change n goes to.
func (s *fixture) fleetOf(n int) int { return n % s.fleets }

// change makes change n and returns the cluster whose endpoints it changes.
func (s *fixture) change(n int) int {
	i := s.fleetOf(n)*s.clusters + n/s.fleets%s.clusters
	s.changes[i] = n
	return i
}

func (s *fixture) cluster(i int) *clusterv3.Cluster {
	return &clusterv3.Cluster{
		Name:                 clusterName(i),
		ConnectTimeout:       durationpb.New(time.Second),
		ClusterDiscoveryType: &clusterv3.Cluster_Type{Type: clusterv3.Cluster_EDS},
		EdsClusterConfig: &clusterv3.Cluster_EdsClusterConfig{EdsConfig: &corev3.ConfigSource{
			ResourceApiVersion:    corev3.ApiVersion_V3,
			ConfigSourceSpecifier: &corev3.ConfigSource_Ads{Ads: &corev3.AggregatedConfigSource{}},
		}},
	}
}

// address returns the address of endpoint h of a cluster.
func (s *fixture) address(i, h int) string {
	if h == 0 {
		return marker(s.changes[i])
	}
	return fmt.Sprintf("10.%d.%d.%d", i/256%256, i%256, h+1)
}

func (s *fixture) assignment(i int) *endpointv3.ClusterLoadAssignment {
	hosts := make([]*endpointv3.LbEndpoint, s.endpoints)
	for h := range hosts {
		hosts[h] = &endpointv3.LbEndpoint{HostIdentifier: &endpointv3.LbEndpoint_Endpoint{
			Endpoint: &endpointv3.Endpoint{Address: &corev3.Address{Address: &corev3.Address_SocketAddress{
				SocketAddress: &corev3.SocketAddress{
					Address: s.address(i, h), PortSpecifier: &corev3.SocketAddress_PortValue{PortValue: 8080},
				},
			}}},
		}}
	}
	return &endpointv3.ClusterLoadAssignment{
		ClusterName: clusterName(i),
		Endpoints:   []*endpointv3.LocalityLbEndpoints{{LbEndpoints: hosts}},
	}
}

func encode(m proto.Message) ([]byte, error) {
	b, err := proto.MarshalOptions{Deterministic: true}.Marshal(m)
	if err != nil {
		return nil, fmt.Errorf("encode %T: %w", m, err)
	}
	return b, nil
}
