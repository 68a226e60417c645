package translation

import (
	"context"
	"crypto/sha256"
	"math"
	"slices"
	"sync"
	"time"
	"weak"

	lru "github.com/hashicorp/golang-lru/v2"
	"github.com/hashicorp/golang-lru/v2/simplelru"
	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/gateway"
	"github.com/org/envoy-control-plane/internal/gateway/document"
)

// maxCacheBytes is the estimated memory that a node uses to cache decoded documents and their
// translations. Above it, the least recently used fleets are evicted, and their next change is slower.
const maxCacheBytes = 256 << 20

// maxRemembered is the capacity of each cache of small values.
const maxRemembered = 100_000

// Cache translates the documents of all fleets, and caches the work.
type Cache struct {
	observe   func(time.Duration)
	limit     int
	validator func() *document.Validator

	// admitted holds the outcome of validating an object, by the SHA-256 of its text.
	admitted *lru.Cache[[sha256.Size]byte, version]
	// verdicts outlive the entries in fleets, so that listing fleets translates each revision once.
	verdicts *lru.Cache[fleetKey, verdict]
	blames   *lru.Cache[blameKey, string]

	mu     sync.Mutex
	fleets *simplelru.LRU[fleetKey, *fleet]
	size   int // the sum of the fleets' sizes
	// used has the fleets that have been used since the last call of Compact, and usedEarlier those
	// of the period before.
	used, usedEarlier map[fleetKey]bool
}

type fleetKey struct{ tenant, name string }

// verdict records whether a revision needs retranslation. Revisions are compared by address, since
// their numbers and indexes can repeat after a restore.
type verdict struct {
	revision weak.Pointer[fsm.Revision]
	outdated bool
	// translated is set if the remaining fields are known.
	translated      bool
	servesIngresses bool
	features        []string
}

// fleet holds the cached work for one fleet.
type fleet struct {
	name string
	size int // guarded by Cache.mu
	// absences counts the successive calls of Compact that found the fleet unused and not in the state.
	absences int // guarded by Cache.mu

	lock       mutex // guards the other fields
	observe    func(time.Duration)
	validator  func() *document.Validator
	translator gateway.Translator
	// current belongs to the latest revision. planned is the outcome of the last change or dry run,
	// and becomes current if it is stored. previous is the one that current replaced: a client that
	// reads the conditions of its change often does so after the next one. past belongs to the last
	// older revision that was read. Each may be nil.
	current, planned, previous, past *snapshot
	// previewed has only the new documents of a planned snapshot that was compacted. It may be nil.
	previewed *snapshot
}

// mutex is a lock whose waiters can be cancelled.
type mutex chan struct{}

func (m mutex) acquire(ctx context.Context) error {
	select {
	case m <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (m mutex) release() { <-m }

// NewCache returns an empty cache. It calls observe with the duration of each translation.
func NewCache(observe func(time.Duration)) *Cache {
	c := &Cache{
		observe: observe, limit: maxCacheBytes, validator: sync.OnceValue(document.NewValidator),
		used: map[fleetKey]bool{},
	}
	// These constructors fail only if the size is not positive.
	c.admitted, _ = lru.New[[sha256.Size]byte, version](maxRemembered)
	c.verdicts, _ = lru.New[fleetKey, verdict](maxRemembered)
	c.blames, _ = lru.New[blameKey, string](maxBlames)
	c.fleets, _ = simplelru.NewLRU[fleetKey, *fleet](math.MaxInt, nil)
	return c
}

// Bytes returns the estimated size of the cache.
func (c *Cache) Bytes() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.size
}

// open locks a fleet's entry, creating it if necessary. The caller must call close.
func (c *Cache) open(ctx context.Context, key fleetKey) (*fleet, error) {
	c.mu.Lock()
	f, ok := c.fleets.Get(key)
	if !ok {
		f = &fleet{name: key.name, lock: make(mutex, 1), observe: c.observe, validator: c.validator}
		c.fleets.Add(key, f)
	}
	c.mu.Unlock()
	return f, f.lock.acquire(ctx)
}

// close unlocks a fleet's entry, and evicts other entries if the cache has become too large.
func (c *Cache) close(key fleetKey, f *fleet) {
	defer f.lock.release()
	c.mu.Lock()
	c.used[key] = true
	c.fleets.Get(key) // makes it the last to be evicted
	c.mu.Unlock()
	c.resize(key, f)
}

// resize records the size of a locked entry, and evicts others if necessary.
func (c *Cache) resize(key fleetKey, f *fleet) {
	const overhead = 1 << 10
	// The current, planned and previous snapshots share most of their memory.
	size := overhead + max(f.current.bytes(), f.planned.bytes(), f.previous.bytes()) + f.previous.bytes()/4 + f.past.bytes()
	size += f.previewed.bytes()
	c.mu.Lock()
	defer c.mu.Unlock()
	if cached, _ := c.fleets.Peek(key); cached != f {
		return // evicted while it was open
	}
	c.size += size - f.size
	f.size = size
	for c.size > c.limit && c.fleets.Len() > 1 {
		_, oldest, _ := c.fleets.RemoveOldest()
		c.size -= oldest.size
	}
}

// snapshot returns the translation of a revision that has documents. The revision may come from st
// or from the archive.
func (c *Cache) snapshot(ctx context.Context, st *fsm.State, rev *fsm.Revision) (*snapshot, error) {
	key := fleetKey{rev.Info.GetTenant(), rev.Info.GetFleet()}
	f, err := c.open(ctx, key)
	if err != nil {
		return nil, err
	}
	defer c.close(key, f)
	if latest, _ := st.Revision(key.tenant, key.name, 0); latest == rev {
		return f.loadCurrent(ctx, rev)
	}
	s, err := f.load(ctx, rev, &gateway.Translator{}) // leaves the fleet's encoded routes alone
	if err == nil && s != f.current && s != f.planned {
		f.past = s
	}
	return s, err
}

// NeedsRetranslation reports whether this node would generate other resources for a fleet than its
// latest revision has. It returns false if the context ends first.
func (c *Cache) NeedsRetranslation(ctx context.Context, st *fsm.State, tenant, name string) bool {
	return c.verdictOn(ctx, st, fleetKey{tenant, name}).outdated
}

// MissingFeatures returns the optional features that a fleet lacks, but would get if it were new.
func (c *Cache) MissingFeatures(ctx context.Context, st *fsm.State, tenant, name string) []string {
	v := c.verdictOn(ctx, st, fleetKey{tenant, name})
	if !v.translated {
		return nil
	}
	wanted := initialFeatures()
	if v.servesIngresses {
		wanted = append(wanted, wire.FeatureIngressParity)
	}
	return slices.DeleteFunc(wanted, func(feature string) bool { return slices.Contains(v.features, feature) })
}

// verdictOn judges a fleet's latest revision. It returns the zero value if the context ends first.
func (c *Cache) verdictOn(ctx context.Context, st *fsm.State, key fleetKey) verdict {
	rev, _ := st.Revision(key.tenant, key.name, 0)
	if !rev.HasDocuments() {
		return verdict{}
	}
	v := verdict{revision: weak.Make(rev)}
	if cached, ok := c.verdicts.Get(key); ok && cached.revision == v.revision {
		return cached
	}
	s, err := c.snapshot(ctx, st, rev)
	if ctx.Err() != nil {
		return verdict{}
	}
	if err == nil {
		var inputs fsmpb.TranslationInputs
		v.translated = proto.Unmarshal(s.inputs.GetBody(), &inputs) == nil
		v.features = inputs.GetFeatures()
		v.servesIngresses = slices.ContainsFunc(s.entries, servesIngresses)
		v.outdated = len(s.drift(rev)) > 0
	}
	c.verdicts.Add(key, v)
	return v
}

// IsOutdated is like NeedsRetranslation for any revision, which may be nil and need not be in st.
func (c *Cache) IsOutdated(ctx context.Context, st *fsm.State, rev *fsm.Revision) bool {
	if !rev.HasDocuments() {
		return false
	}
	s, err := c.snapshot(ctx, st, rev)
	return err == nil && len(s.drift(rev)) > 0
}
