package controller

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
	"github.com/org/envoy-control-plane/internal/kubernetes/controller/workload"
)

// The controller cannot reach the pods, and their metrics lag behind a burst, so it estimates Envoy's
// heap from the configuration. These sizes in bytes are fitted to Envoy 1.40 with Ingresses, with and
// without policies and their own Services. TestIngressBurst checks the result.
const (
	idleHeap         = 18 << 20
	heapPerCluster   = 64 << 10
	heapPerExtension = 32 << 10
	// A listener in service takes heapPerChain for each filter chain, with its routes, and heapPerByte
	// for each byte of its JSON.
	heapPerChain = 40 << 10
	heapPerByte  = 11
	// A replaced listener shares its unchanged chains with its successor, but not their configuration.
	copyPerChain = 4 << 10
	copyPerByte  = 1.5
)

const (
	// reservePercent is the share of the free heap that is left for traffic and for urgent changes.
	reservePercent = 25
	// negligible is the factor by which a size must be smaller than another one to be ignored.
	negligible = 10
)

const typeListener = "listener"

// footprint estimates the heap that a revision takes in a proxy.
type footprint struct {
	serving int64
	// listeners has the size of a replaced copy by name. It omits those that are negligible beside the
	// largest, so that their changes never wait.
	listeners map[string]int64
	resources int
}

// cost returns the size of the copies that some changes leave behind.
func (p footprint) cost(changes []wire.Change) (size int64) {
	for _, c := range changes {
		if c.Type == typeListener && c.Op != wire.OpAdded {
			size += p.listeners[c.Name]
		}
	}
	return size
}

// maxCost returns the cost of replacing all listeners.
func (p footprint) maxCost() (size int64) {
	for _, n := range p.listeners {
		size += n
	}
	return size
}

// measure reads all listeners of the latest revision, which can be many megabytes.
func (f *fleet) measure(ctx context.Context) (footprint, error) {
	revision, err := f.API.GetRevision(ctx, f.name, f.revision)
	if err != nil {
		return footprint{}, fmt.Errorf("count the resources: %w", err)
	}
	p := footprint{serving: idleHeap, listeners: map[string]int64{}}
	p.serving += heapPerCluster * int64(revision.Resources["cluster"])
	p.serving += heapPerExtension * int64(revision.Resources["extension"])
	for _, count := range revision.Resources {
		p.resources += count
	}
	var largest int64
	for l, err := range f.API.Resources(ctx, f.name, client.ResourceQuery{Type: typeListener, Revision: f.revision}) {
		if err != nil {
			return footprint{}, fmt.Errorf("read the listeners: %w", err)
		}
		size := int64(len(l.Resource))
		chains := int64(bytes.Count(l.Resource, []byte(`"filter_chain_match"`)))
		p.serving += heapPerChain*chains + heapPerByte*size
		p.listeners[l.Name] = copyPerChain*chains + int64(copyPerByte*float64(size))
		largest = max(largest, p.listeners[l.Name])
	}
	maps.DeleteFunc(p.listeners, func(_ string, size int64) bool { return size < largest/negligible })
	return p, nil
}

// replacement is a revision that has left copies of listeners in the proxies.
type replacement struct {
	at   time.Time
	size int64
	// serving is that of the previous footprint. Removed filter chains stay as long as the copy does.
	serving int64
}

// drainLog has the replacements of the last drain time. It is built from the revision history, so it
// includes rollbacks, and the writes of previous leaders.
type drainLog struct {
	// revision is the newest one that has been counted.
	revision uint64
	// replacements are ordered from the oldest to the newest.
	replacements []replacement
	footprint    footprint
	// drift is the number of changes to resources that footprint lacks.
	drift int
}

// budget returns the heap that copies may take.
func (d *drainLog) budget(memory workload.Memory) int64 {
	serving := d.footprint.serving
	for _, r := range d.replacements {
		serving = max(serving, r.serving)
	}
	return max(0, memory.Heap-serving) / 100 * (100 - reservePercent)
}

// delay forgets the copies that have drained, and returns how long the next replacement must wait at least.
//
// Half of the budget is free. After that, the pause is the time until the oldest copy has drained,
// halved for each copy that still fits. So a short burst is hardly delayed, and a long one never
// exceeds the budget. One copy is always allowed, or a fleet that is too large could never change.
func (d *drainLog) delay(memory workload.Memory, now time.Time) time.Duration {
	d.replacements = slices.DeleteFunc(d.replacements, func(r replacement) bool { return now.Sub(r.at) >= memory.DrainTime })
	var used int64
	for _, r := range d.replacements {
		used += r.size
	}
	budget := d.budget(memory)
	next := max(1, d.footprint.maxCost())
	if used == 0 || used+next <= budget/2 {
		return 0
	}
	oldest, newest := d.replacements[0].at, d.replacements[len(d.replacements)-1].at
	fitting := max(0, budget-used) / next
	pause := oldest.Add(memory.DrainTime).Sub(newest) >> fitting
	return max(0, newest.Add(pause).Sub(now))
}

// countReplacements brings the fleet's drain log up to its latest revision.
func (f *fleet) countReplacements(ctx context.Context, memory workload.Memory) error {
	d := &f.pacer.drainLog
	if f.revision < d.revision { // the fleet has been restored, or created again
		*d = drainLog{}
	}
	if f.revision == d.revision {
		return nil
	}
	revisions, missing, err := f.recentRevisions(ctx, d.revision, time.Now().Add(-memory.DrainTime))
	if err != nil {
		return err
	}
	before, isStale := d.footprint, missing > 0
	for _, r := range revisions {
		d.drift += len(r.Changed)
		if slices.ContainsFunc(r.Changed, func(c wire.Change) bool { return c.Type == typeListener }) {
			hasDrifted := d.drift > before.resources/negligible
			isStale = isStale || hasDrifted || slices.ContainsFunc(r.Documents, affectsAllChains)
		}
	}
	if isStale {
		measured, err := f.measure(ctx)
		if err != nil {
			return err
		}
		d.footprint, d.drift = measured, 0
	}
	if before.listeners == nil {
		before = d.footprint
	}
	if missing > 0 { // assuming the worst would stop a busy fleet after each restart of the controller
		size := min(missing*before.maxCost(), d.budget(memory)/2)
		d.replacements = append(d.replacements, replacement{at: revisions[0].At, size: size})
	}
	for _, r := range revisions {
		if size := before.cost(r.Changed); size > 0 {
			d.replacements = append(d.replacements, replacement{at: r.At, size: size, serving: before.serving})
		}
	}
	d.revision = f.revision
	return nil
}

// affectsAllChains reports whether a document can resize a listener without changing other resources.
func affectsAllChains(document wire.Change) bool {
	kind := kindOf(document.Name)
	return kind == kindGateway || kind == policyapi.KindClientTrafficPolicy
}

// recentRevisions returns those after a revision and after a time, oldest first. missing is the number
// of earlier ones that may qualify too, but have left the history.
func (f *fleet) recentRevisions(ctx context.Context, after uint64, since time.Time) (recent []wire.Revision, missing int64, _ error) {
	for r, err := range f.API.Revisions(ctx, f.name) {
		if err != nil {
			return nil, 0, fmt.Errorf("list the revisions: %w", err)
		}
		if r.Revision <= after || r.At.Before(since) {
			missing = 0
			break
		}
		if now := time.Now(); r.At.After(now) { // the nodes' clock is ahead
			r.At = now
		}
		if r.Revision <= f.revision {
			recent = append(recent, r)
			missing = int64(r.Revision - after - 1)
		}
	}
	slices.Reverse(recent)
	return recent, missing, nil
}
