package xds

import (
	"context"
	"time"

	"github.com/org/envoy-control-plane/internal/probe"
	"github.com/org/envoy-control-plane/internal/probe/probename"
	"github.com/org/envoy-control-plane/internal/probe/probepb"
)

// Each of Envoy's workers opens its own access log stream, to any node. So no node receives all
// results of a probe, and each forwards them to the one that has the proxy's xDS stream.

const (
	// forwardTimeout is how long a log stream waits for a node that does not respond.
	forwardTimeout = 2 * time.Second
	// forwardRate is how many log messages a node forwards each second. Each costs every node a query,
	// and any proxy can send them.
	forwardRate = 1000

	// identifierLogName is a field of StreamAccessLogsMessage.Identifier.
	identifierLogName = 2
)

// isProbeLog reports whether the first message of an access log stream comes from a probe's listener.
func isProbeLog(message []byte) bool {
	identifier, _ := bytesField(message, metricsIdentifier) // identifyMetrics has reported any error
	name, _ := bytesField(identifier, identifierLogName)
	return string(name) == probename.Prefix
}

// addProbeLog passes a message from a probe's listener to that probe.
func (s *Server) addProbeLog(ctx context.Context, from Identity, message []byte) error {
	attempts, err := probe.Attempts(message)
	if err != nil {
		return err
	}
	forward := &probepb.Forward{Proxy: from.Proxy, Attempts: attempts}
	if len(attempts) == 0 || s.deliverAttempts(fleetKey{from.Tenant, from.Fleet}, forward) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, forwardTimeout)
	defer cancel()
	// The probe's own time limit covers lost entries.
	if s.forwards.Wait(ctx) == nil {
		probe.Gather(s.gather).Ask(ctx, &probepb.Question{
			Tenant: from.Tenant, Fleet: from.Fleet, Question: &probepb.Question_Forward{Forward: forward},
		})
	}
	return nil
}

// deliverAttempts adds attempts to the probes of the proxy that has logged them. It reports whether
// they belong to this node.
func (s *Server) deliverAttempts(key fleetKey, f *probepb.Forward) (delivered bool) {
	for _, st := range s.hub.streamsOf(key.tenant, []string{f.GetProxy()}) {
		if st.id == (Identity{key.tenant, key.fleet, f.GetProxy()}) && st.addAttempts(f.GetAttempts()) {
			delivered = true
		}
	}
	return delivered
}

// addAttempts reports whether the attempts belong to one of the stream's running or recent probes.
func (st *stream) addAttempts(attempts []*probepb.Attempt) (known bool) {
	st.mu.Lock()
	defer st.mu.Unlock()
	if st.probes == nil {
		return false
	}
	now := time.Now()
	for _, a := range attempts {
		known = known || a.GetProbe() == st.probes.lastEnded
		for _, p := range st.probes.running {
			if p.plan.ID == a.GetProbe() {
				known = true
				p.plan.Add(a, now)
			}
		}
	}
	for _, p := range st.probes.running {
		if p.plan.Done() {
			p.end(probeCompleted)
		}
	}
	return known
}
