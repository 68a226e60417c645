package sitelist

import (
	"maps"
	"sync"
	"time"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/traffic/trafficpb"
)

const (
	// RepublishInterval is how often the leader sends the nodes a judgement that has not changed.
	RepublishInterval = 15 * time.Second
	// judgementLifetime is the age from which a node no longer relies on a judgement alone.
	judgementLifetime = 2 * RepublishInterval
	// judgementRetention lets a judgement outlast the loss of the quorum.
	judgementRetention = 24 * time.Hour
)

// Board has a node's copies of the leader's judgements. They let all nodes give the same result, and the
// next leader continue. The zero value is ready for concurrent use. Nobody may modify a judgement.
type Board struct {
	mu     sync.Mutex
	copies map[fleetKey]judgementCopy
	swept  time.Time
	// probed has the results of probes that no Judge has taken yet, by cluster.
	probed map[fleetKey]map[string]*trafficpb.ProbedBackend
}

type judgementCopy struct {
	judgement *trafficpb.Judgement
	at        time.Time
}

// Put keeps a judgement that was made at some time, unless the board has a later one.
func (b *Board) Put(tenant string, j *trafficpb.Judgement, at time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.copies == nil {
		b.copies = map[fleetKey]judgementCopy{}
	}
	if at.Sub(b.swept) > time.Hour {
		b.swept = at
		maps.DeleteFunc(b.copies, func(_ fleetKey, c judgementCopy) bool { return at.Sub(c.at) > judgementRetention })
	}
	if key := (fleetKey{tenant, j.GetFleet()}); !at.Before(b.copies[key].at) {
		b.copies[key] = judgementCopy{j, at}
	}
}

// PutInterim keeps a judgement that the node has made for lack of a current one, so that the next
// continues from it. It never counts as current, and replaces none that does.
func (b *Board) PutInterim(tenant string, j *trafficpb.Judgement, at time.Time) {
	// The margin absorbs the rounding of the ages that nodes exchange.
	b.Put(tenant, j, at.Add(-judgementLifetime-time.Second))
}

// Get returns the last judgement of a fleet, or nil.
func (b *Board) Get(f *fsmpb.Fleet, now time.Time) (_ *trafficpb.Judgement, current bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	c := b.copies[fleetKey{f.GetTenant(), f.GetName()}]
	if c.judgement == nil || c.judgement.CreatedIndex != f.GetCreatedIndex() {
		return nil, false
	}
	return c.judgement, now.Sub(c.at) < judgementLifetime
}

// Answer keeps the judgements and probe results in a query, and returns the judgements that it asks for.
func (b *Board) Answer(q *trafficpb.Query, now time.Time) (out []*trafficpb.JudgementCopy) {
	for _, j := range q.GetJudgements() {
		b.Put(q.GetTenant(), j, now)
	}
	if len(q.GetProbed()) > 0 && len(q.GetFleets()) > 0 {
		b.PutProbed(q.GetTenant(), q.GetFleets()[0], q.GetProbed(), now)
	}
	if !q.GetWantsJudgements() {
		return nil
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, name := range q.GetFleets() {
		if c, found := b.copies[fleetKey{q.GetTenant(), name}]; found {
			out = append(out, &trafficpb.JudgementCopy{Judgement: c.judgement, AgeMs: now.Sub(c.at).Milliseconds()})
		}
	}
	return out
}
