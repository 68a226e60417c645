package sitelist

import (
	"fmt"
	"math"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/envoy/names"
	"github.com/org/envoy-control-plane/internal/revision/explain"
	"github.com/org/envoy-control-plane/internal/traffic"
)

// Streams judges the TCP, TLS and UDP routes of a fleet.
type Streams struct {
	summary wire.TrafficSummary
	seconds float64
	partial bool
	// listeners has the traffic by statistics name, and users the number of routes that count there.
	listeners map[streamKey]wire.TrafficStats
	users     map[streamKey]int
	clusters  map[string]wire.ClusterTraffic
}

type streamKey struct {
	udp  bool
	name string
}

func keyOf(stream *explain.Stream) streamKey {
	return streamKey{stream.Route.Protocol == "udp", names.Stat(stream.Route.Name)}
}

// NewStreams indexes a fleet's traffic, whose clusters must have their resource names. incomplete means
// that a node did not respond.
func NewStreams(all []*explain.Stream, live *traffic.Fleet, summary wire.TrafficSummary, incomplete bool) *Streams {
	s := &Streams{
		summary:   summary,
		seconds:   live.Seconds,
		partial:   incomplete || summary.Truncated || summary.ReportingProxies < summary.ConnectedProxies,
		listeners: map[streamKey]wire.TrafficStats{},
		users:     map[streamKey]int{},
		clusters:  map[string]wire.ClusterTraffic{},
	}
	for _, stream := range all {
		s.users[keyOf(stream)]++
	}
	for _, l := range live.Listeners {
		if l.Protocol == "tcp" {
			s.listeners[streamKey{false, l.Name}] = l.TrafficStats
		}
	}
	for _, l := range live.UDPListeners {
		s.listeners[streamKey{true, l.Name}] = l.TrafficStats
	}
	for _, c := range live.Clusters {
		s.clusters[c.Name] = c
	}
	return s
}

// Traffic returns the figures and health of a route with its current backends.
func (s *Streams) Traffic(stream *explain.Stream, backends []wire.SiteBackend) wire.StreamTraffic {
	var out wire.StreamTraffic
	key := keyOf(stream)
	if s.seconds > 0 {
		rate := s.listeners[key].ConnectionsPerSecond
		out.ConnectionsPerSecond = &rate
		out.Connections = new(int64(math.Round(rate * s.seconds)))
		out.Shared = s.users[key] > 1
		out.Partial = s.partial
	}
	out.Health, out.Reason = s.health(key, backends)
	return out
}

// Failures reports whether a route's backends have had any failure within the nodes' history. cause is
// set if a notable share of the connections to one of them has failed in the window.
func (s *Streams) Failures(stream *explain.Stream) (found bool, cause string) {
	found = !s.listeners[keyOf(stream)].LastErrorAt.IsZero()
	for _, name := range stream.Clusters {
		c := s.clusters[name]
		found = found || !c.LastErrorAt.IsZero()
		failed := c.ConnectFailuresPerSecond + c.NoHealthyUpstreamPerSecond
		if failed > 0 && failed >= traffic.NotableShare*(c.ConnectionsPerSecond+c.NoHealthyUpstreamPerSecond) {
			cause = "many recent connections to " + backendName(name) + " failed"
		}
	}
	return found, cause
}

// health needs the clusters too, because a listener counts a connection whether or not it reaches a backend.
func (s *Streams) health(key streamKey, backends []wire.SiteBackend) (health, reason string) {
	failing := 0
	connected := false
	for _, b := range backends {
		cluster := s.clusters[b.Cluster]
		switch {
		case b.Problem != "":
			failing++
			reason = b.Problem
		case cluster.Health == wire.TrafficFailing:
			failing++
			reason = cluster.Reason
		case cluster.Health == wire.TrafficDegraded && failing == 0:
			reason = cluster.Reason
		}
		connected = connected || cluster.Health == wire.TrafficHealthy
	}
	listener, counted := s.listeners[key]
	switch {
	case failing > 0 && failing == len(backends):
		return wire.TrafficFailing, reason
	case failing > 0:
		return wire.TrafficDegraded, fmt.Sprintf("%d of %d backends fail: %s", failing, len(backends), reason)
	case reason != "":
		return wire.TrafficDegraded, reason
	case s.seconds == 0:
		return wire.TrafficNoData, s.summary.Reason
	case !counted && s.summary.Truncated:
		return wire.TrafficNoData, "a node has reached its memory limit for live traffic"
	case !counted:
		return wire.TrafficIdle, ""
	case listener.Health == wire.TrafficHealthy && !key.udp && !connected:
		return wire.TrafficIdle, "clients connect, but none has reached a backend"
	}
	return listener.Health, listener.Reason
}
