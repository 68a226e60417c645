package preflight

import (
	"hash/fnv"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/probe"
)

// ProbedBackend says whether a probe could connect to a cluster.
type ProbedBackend struct {
	Cluster     string
	Fingerprint uint64
	// Failure is empty if the probe has connected to any address.
	Failure string
}

// Probed returns the backends for which [Plan.Run] or [Plan.Results] had a result.
func (p *Plan) Probed() []ProbedBackend { return p.probed }

// probedBackends omits authorization servers, and the backends without a result.
func (f Fleet) probedBackends(trials []trial, observations []observation) (out []ProbedBackend) {
	for _, t := range trials {
		best := bestOf(t.backend, observations)
		if t.isAuthServer || best.health == unknown {
			continue
		}
		b := ProbedBackend{Cluster: t.cluster, Fingerprint: f.Fingerprint(t.cluster)}
		if best.result.Outcome == probe.Unreachable {
			b.Failure = best.address + " " + best.reason()
		}
		out = append(out, b)
	}
	return out
}

// Fingerprint changes with a cluster's settings and endpoints. It is 0 for a missing cluster.
func (f Fleet) Fingerprint(name string) uint64 {
	if f.Revision == nil {
		return 0
	}
	res, found := f.Revision.Resource(fsm.TypeCluster, name)
	if !found {
		return 0
	}
	hash := fnv.New64a()
	hash.Write(res.GetBody())
	for _, ref := range res.GetReferences() {
		if ref.GetKind() == fsmpb.Reference_ENDPOINTS {
			endpoints, _ := f.State.Endpoints(f.Tenant, ref.GetName())
			hash.Write(endpoints.GetBody())
		}
	}
	return hash.Sum64()
}
