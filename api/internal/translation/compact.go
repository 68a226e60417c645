package translation

import (
	"bytes"
	"cmp"
	"context"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/gateway/document"
)

// maxAbsences is the number of calls of Compact after which an unused fleet that does not exist is evicted.
// The delay keeps the work of a new fleet's dry run for the write that follows.
const maxAbsences = 12

// Compact reduces the memory of the fleets that have not been used since the previous call. Each keeps
// only the translation of its latest revision, which then shares its bytes with the state. A fleet's
// next change is as fast as before. Deleted fleets are evicted.
func (c *Cache) Compact(ctx context.Context, state func() *fsm.State) {
	c.dropDeleted(state())
	for key, f := range c.newlyIdle() {
		if f.lock.acquire(ctx) != nil {
			return
		}
		latest, _ := state().Revision(key.tenant, key.name, 0)
		f.compact(latest)
		c.resize(key, f)
		f.lock.release()
	}
}

// dropDeleted counts the absences of all fleets, and evicts those that reach maxAbsences.
func (c *Cache) dropDeleted(st *fsm.State) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, key := range c.fleets.Keys() {
		f, _ := c.fleets.Peek(key)
		if _, exists := st.Fleet(key.tenant, key.name); exists || c.used[key] {
			f.absences = 0
			continue
		}
		f.absences++
		if f.absences >= maxAbsences {
			c.fleets.Remove(key)
			c.verdicts.Remove(key)
			c.size -= f.size
		}
	}
}

// newlyIdle returns the fleets that were last used between the previous two calls.
func (c *Cache) newlyIdle() map[fleetKey]*fleet {
	c.mu.Lock()
	defer c.mu.Unlock()
	idle := map[fleetKey]*fleet{}
	for key := range c.usedEarlier {
		if f, cached := c.fleets.Peek(key); cached && !c.used[key] {
			idle[key] = f
		}
	}
	c.usedEarlier, c.used = c.used, map[fleetKey]bool{}
	return idle
}

// compact drops all translations but one. latest may be nil.
func (f *fleet) compact(latest *fsm.Revision) {
	if f.planned.describes(latest) {
		f.current = f.planned
	}
	// Validating a document again takes a millisecond, and a dry run may have thousands of new ones.
	if last := cmp.Or(f.planned, f.previewed); last != nil {
		f.previewed = &snapshot{}
		for _, e := range last.entries {
			if f.current.decoded(version{e.doc.ID, e.hash}) == nil {
				f.previewed.entries = append(f.previewed.entries, e)
			}
		}
	}
	f.planned, f.previous, f.past = nil, nil, nil
	f.translator.ShareMemory(latest)
	if f.current.describes(latest) {
		f.current = f.current.sharedWith(latest)
	}
}

// sharedWith returns an equal snapshot that uses the memory of the revision that it describes. It is
// a copy, because requests may still read the original.
func (s *snapshot) sharedWith(rev *fsm.Revision) *snapshot {
	out := *s
	out.inputs, _ = rev.Resource(fsm.TypeTranslationInputs, inputsName)
	out.entries = make([]entry, 0, len(s.entries))
	for res := range rev.Resources(fsm.TypeDocument) {
		e := s.entries[len(out.entries)]
		if object, _ := Object(res); bytes.Equal(object, e.doc.JSON) {
			// The translator caches its work by the address of the object, which stays.
			e = entry{&document.Document{ID: res.GetName(), JSON: object, Object: e.doc.Object}, res.GetHash()}
		}
		out.entries = append(out.entries, e)
	}
	if s.result == nil {
		return &out
	}
	out.result = new(*s.result)
	out.result.Resources = slices.Clone(s.result.Resources)
	for i, res := range out.result.Resources {
		if stored, _ := rev.Resource(res.GetTypeUrl(), res.GetName()); hasSameContent(stored, res) {
			out.result.Resources[i] = stored
		}
	}
	return &out
}

// hasSameContent reports whether a stored resource, which may be nil, can stand for a generated one.
func hasSameContent(stored, generated *fsmpb.Resource) bool {
	sameReference := func(a, b *fsmpb.Reference) bool { return proto.Equal(a, b) }
	return bytes.Equal(stored.GetHash(), generated.GetHash()) &&
		slices.EqualFunc(stored.GetReferences(), generated.GetReferences(), sameReference)
}
