package sitelist

import (
	"maps"
	"slices"
	"time"

	"github.com/org/envoy-control-plane/internal/probe/preflight"
	"github.com/org/envoy-control-plane/internal/revision/explain"
	"github.com/org/envoy-control-plane/internal/traffic/trafficpb"
)

// A dead backend is one to which the last probe could not connect. Any node may have sent that probe, so
// the result reaches the leader's Judge through its Board. A dead backend causes no further probes.

// probedRetention is how long a result waits on a Board. It exceeds the time between two judgements.
const probedRetention = 2 * time.Minute

// EncodeProbed converts the results of a probe to the form that nodes exchange.
func EncodeProbed(results []preflight.ProbedBackend, at time.Time) (out []*trafficpb.ProbedBackend) {
	for _, b := range results {
		out = append(out, &trafficpb.ProbedBackend{Cluster: b.Cluster, Fingerprint: b.Fingerprint, Failure: b.Failure, At: at.UnixNano()})
	}
	return out
}

// PutProbed keeps those results of a probe that may change a fleet's dead backends, and returns them.
func (b *Board) PutProbed(tenant, fleet string, results []*trafficpb.ProbedBackend, now time.Time) (kept []*trafficpb.ProbedBackend) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.sweepProbed(now)
	key := fleetKey{tenant, fleet}
	for _, result := range results {
		isSame := func(other *trafficpb.ProbedBackend) bool { return other.Cluster == result.Cluster }
		known := b.probed[key][result.Cluster] != nil || slices.ContainsFunc(b.copies[key].judgement.GetDeadBackends(), isSame)
		if result.Failure == "" && !known {
			continue
		}
		if b.probed[key] == nil {
			b.probed[key] = map[string]*trafficpb.ProbedBackend{}
		}
		b.probed[key][result.Cluster] = result
		kept = append(kept, result)
	}
	return kept
}

func (b *Board) sweepProbed(now time.Time) {
	if b.probed == nil {
		b.probed = map[fleetKey]map[string]*trafficpb.ProbedBackend{}
	}
	for key, results := range b.probed {
		maps.DeleteFunc(results, func(_ string, result *trafficpb.ProbedBackend) bool { return isExpired(result, now) })
		if len(results) == 0 {
			delete(b.probed, key)
		}
	}
}

func isExpired(result *trafficpb.ProbedBackend, now time.Time) bool {
	return now.UnixNano()-result.At > int64(probedRetention)
}

// TakeProbed removes and returns the results for a fleet's current backends. The others stay, because
// they may belong to a write that l does not have yet.
func (b *Board) TakeProbed(l *Live) (taken []*trafficpb.ProbedBackend) {
	b.mu.Lock()
	defer b.mu.Unlock()
	results := b.probed[fleetKey{l.Tenant, l.Fleet}]
	for cluster, result := range results {
		if !isExpired(result, l.Now) && l.isUnchanged(result) {
			taken = append(taken, result)
			delete(results, cluster)
		}
	}
	return taken
}

func (l *Live) isUnchanged(b *trafficpb.ProbedBackend) bool {
	fleet := preflight.Fleet{Tenant: l.Tenant, Name: l.Fleet, State: l.State, Revision: l.Revision}
	return fleet.Fingerprint(b.Cluster) == b.Fingerprint
}

// RecordBackends takes in the results of any probe. Call it before Update.
func (j *Judge) RecordBackends(results []*trafficpb.ProbedBackend) {
	for _, b := range results {
		if b.Failure == "" {
			delete(j.deadBackends, b.Cluster)
		} else {
			j.deadBackends[b.Cluster] = b
		}
	}
}

// updateDeadBackends forgets the backends that have changed or that a visitor has reached, and returns the rest.
func (j *Judge) updateDeadBackends(l *Live) (dead []*trafficpb.ProbedBackend) {
	for _, cluster := range slices.Sorted(maps.Keys(j.deadBackends)) {
		b := j.deadBackends[cluster]
		if !l.isUnchanged(b) || l.clusterUse(cluster).ConnectedAt > b.At {
			delete(j.deadBackends, cluster)
			continue
		}
		l.watch(cluster)
		dead = append(dead, b)
	}
	return dead
}

func (j *Judge) deadBackendOf(l *Live, site *explain.Site) *trafficpb.ProbedBackend {
	if len(j.deadBackends) == 0 || site.Maintenance {
		return nil
	}
	for _, cluster := range site.Clusters {
		if b := j.deadBackends[l.servingCluster(cluster)]; b != nil {
			return b
		}
	}
	return nil
}

func describeDeadBackend(failure string) string { return "at the last probe, " + failure }
