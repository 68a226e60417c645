package main

import (
	"fmt"
	"net"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	"google.golang.org/protobuf/types/known/structpb"

	"github.com/org/envoy-control-plane/fsm/spiffe"
)

// The Envoy versions that simulated proxies report.
const (
	currentBuild   = "1.40.2"
	previousBuild  = "1.39.1" // every fifth proxy
	rejectingBuild = "1.37.2" // only the rejecting proxies, so that they have something in common
)

// newSimulatedProxies returns the proxies of the proxies command. None is connected yet.
func newSimulatedProxies(o *simulationOptions, fleet *simulatedFleet, addresses []string) (*clients, error) {
	c := &clients{nodes: addresses, roundRobin: true, dialer: net.Dialer{Timeout: connectTimeout, KeepAlive: -1}}
	set := &proxySet{protocol: delta, fixture: &fixture{}}
	for i := range o.proxies {
		p := &retryingProxy{
			proxy: &proxy{set: set, id: fleet.proxyID(i)}, clients: c, reaction: o.reactionOf(i),
			versions: map[string]map[string]string{},
		}
		node, err := encode(simulatedNode(fleet, i, p.reaction))
		if err != nil {
			return nil, err
		}
		p.identity = appendString(nil, deltaNode, node)
		set.all = append(set.all, p.proxy)
		c.all = append(c.all, p)
	}
	err := set.certifyAs(o.pkiDir, func(p *proxy) spiffe.Name {
		return spiffe.Name{Tenant: fleet.api.Tenant(), Fleet: fleet.name, Proxy: p.id}
	})
	if err != nil {
		return nil, fmt.Errorf("issue proxy certificates with the CA in --pki-dir: %w", err)
	}
	return c, nil
}

// reactionOf returns the reaction of proxy i. The rejecting and silent proxies come last.
func (o *simulationOptions) reactionOf(i int) reaction {
	switch {
	case i >= o.proxies-o.silent:
		return silent
	case i >= o.proxies-o.silent-o.rejecting:
		return rejecting
	default:
		return accepting
	}
}

// simulatedNode returns the identity that proxy i reports.
func simulatedNode(fleet *simulatedFleet, i int, r reaction) *corev3.Node {
	build := currentBuild
	switch {
	case r == rejecting:
		build = rejectingBuild
	case i%5 == 4:
		build = previousBuild
	}
	zones := []string{"zone-a", "zone-b", "zone-c"}
	return &corev3.Node{
		Id:                   fleet.proxyID(i),
		Cluster:              fleet.name,
		Locality:             &corev3.Locality{Zone: zones[i%len(zones)]},
		UserAgentName:        "envoy",
		UserAgentVersionType: &corev3.Node_UserAgentVersion{UserAgentVersion: build},
		Metadata: &structpb.Struct{Fields: map[string]*structpb.Value{
			"tenant": structpb.NewStringValue(fleet.api.Tenant()),
		}},
	}
}
