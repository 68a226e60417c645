//go:build linux

package agent

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/org/envoy-control-plane/cmd/ecp-agent/internal/envoy"
	"github.com/org/envoy-control-plane/cmd/ecp-agent/internal/overlap"
	"github.com/org/envoy-control-plane/internal/agent/agentapi"
	"github.com/org/envoy-control-plane/internal/build"
	"github.com/org/envoy-control-plane/internal/envoy/xdscluster"
	"github.com/org/envoy-control-plane/internal/probe/probename"
)

const (
	// factsTimeout keeps a hung Envoy from delaying a sync.
	factsTimeout = 5 * time.Second
	// startupTime is how long a new Envoy may take to open its admin socket.
	startupTime = 10 * time.Second
	// Limits for untrusted data from Envoy. The client shortens the report further.
	maxClusters  = 20000
	maxNameBytes = 256
	maxProblem   = 600
)

// Unresponsive is the state of an Envoy whose admin interface or worker thread does not respond.
const Unresponsive = agentapi.Unresponsive

// facts describes the machine. It also returns the problems that are rejections.
func (a *Agent) facts(ctx context.Context) (f agentapi.Facts, rejections []string) {
	a.mu.Lock()
	f = agentapi.Facts{
		AgentVersion: build.Version(), AgentUptimeSeconds: seconds(time.Since(a.started)),
		InstalledEnvoyVersion: a.installed, CertificateExpiry: a.state.Certificate.NotAfter, Crashes: a.crashes,
		Orders: true, Order: a.state.Order.result(), Probes: true,
	}
	for _, problem := range a.problemsLocked() {
		f.Problems = append(f.Problems, envoy.Printable(strings.ReplaceAll(problem, "\n", "; "), maxProblem))
	}
	if last := a.state.LastExit; last != nil {
		exit := last.Exit
		exit.AgeSeconds = seconds(time.Since(last.At))
		f.LastExit = &exit
	}
	if at := a.state.HungAt; !at.IsZero() {
		f.HangAgeSeconds = new(seconds(time.Since(at)))
	}
	active := a.state.active()
	a.mu.Unlock()
	if active != nil {
		f.Envoy = envoyFacts(ctx, active)
		if f.Envoy.State != Unresponsive {
			f.Envoy.FromCache = a.servesCache(ctx, active)
			f.CannotOverlap = a.cannotOverlap(ctx, active)
			rejections = a.rejections(ctx, active)
			f.Problems = slices.Concat(rejections, f.Problems)
		}
	}
	f.Health = a.healthFacts(f.Envoy)
	f.Cache, _ = a.snapshots().Facts() // hasCache reports a corrupt cache.
	f.Stall = a.stallFacts()
	return f, rejections
}

// rejections describes the configuration that an instance rejects.
func (a *Agent) rejections(ctx context.Context, i *Instance) []string {
	ctx, cancel := context.WithTimeout(ctx, factsTimeout)
	defer cancel()
	a.mu.Lock()
	log := i.logLocked()
	a.mu.Unlock()
	return i.rejections.Current(ctx, i.admin(), log, xdscluster.Name)
}

func envoyFacts(ctx context.Context, i *Instance) *agentapi.Envoy {
	ctx, cancel := context.WithTimeout(ctx, factsTimeout)
	defer cancel()
	e := &agentapi.Envoy{
		Version: i.Spec.Version, UptimeSeconds: seconds(i.Process.Uptime()), MemoryBytes: uint64(envoy.Memory(i.Process.PID)),
	}
	if i.unresponsive.Load() { // Asking again would delay the report.
		e.State = Unresponsive
		return e
	}
	var err error
	if e.State, err = i.admin().State(ctx); err != nil {
		e.State = "starting"
		if i.Process.Uptime() >= startupTime {
			e.State = Unresponsive
			i.unresponsive.Store(true) // watchHangs then syncs when Envoy responds again.
		}
		return e
	}
	if i.admin().Hosts(ctx, func(cluster, address, flags string) { countHost(e, cluster, address, flags) }) != nil {
		e.Clusters, e.UnhealthyHosts = nil, nil // Partial counts would be wrong.
	}
	return e
}

// countHost adds a host to the facts. Hosts arrive grouped by cluster, and an empty address starts
// a cluster.
func countHost(e *agentapi.Envoy, cluster, address, flags string) {
	// The xDS cluster has no health checks, and the nodes know who is connected.
	internal := cluster == xdscluster.Name || cluster == overlap.GateName || probename.Is(cluster)
	if internal || len(e.Clusters) >= maxClusters {
		return
	}
	if address == "" || len(e.Clusters) == 0 {
		e.Clusters = append(e.Clusters, agentapi.ClusterHealth{Name: envoy.Printable(cluster, maxNameBytes)})
		return
	}
	c := &e.Clusters[len(e.Clusters)-1]
	c.Total++
	reason := unhealthyReason(flags)
	switch {
	case reason == "":
		c.Healthy++
	case len(e.UnhealthyHosts) <= agentapi.MaxUnhealthyHosts: // One more marks the list as truncated.
		e.UnhealthyHosts = append(e.UnhealthyHosts, agentapi.UnhealthyHost{
			Cluster: c.Name, Address: envoy.Printable(address, maxNameBytes), Reason: envoy.Printable(reason, maxNameBytes),
		})
	}
}

// unhealthyReason returns the health flags that take a host out of load balancing, with the names
// that Envoy's JSON output uses.
func unhealthyReason(flags string) string {
	var reasons []string
	for flag := range strings.SplitSeq(flags, "/") {
		if strings.HasPrefix(flag, "failed_") || flag == "eds_status_draining" {
			reasons = append(reasons, strings.Replace(flag, "_hc", "_health_check", 1))
		}
	}
	return strings.Join(reasons, ", ")
}

func seconds(d time.Duration) int64 { return int64(max(0, d) / time.Second) }
