package sitelist

import (
	"cmp"
	"math"
	"runtime"
	"sync"
	"weak"

	"github.com/hashicorp/golang-lru/v2/simplelru"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/revision/impact"
)

// maxComparisonBytes is the estimated memory that a node uses to remember which sites each revision has
// changed. Above it, the least recently used comparisons are evicted, and showing a site is slower.
const maxComparisonBytes = 32 << 20

// touch summarizes how a revision changed a site.
type touch struct {
	detail  string
	aspects impact.Aspect
	// addedRules counts the new rules, and altersRules is set if any other was changed or removed.
	addedRules  int
	altersRules bool
}

// touches has the sites that a revision changed, by host. It is nil if the difference is too large.
type touches map[string]touch

func touchesOf(diff impact.Diff) touches {
	if diff.Truncated {
		return nil
	}
	sites := touches{}
	for _, c := range diff.Changes {
		t := sites[c.Site]
		t.detail = cmp.Or(t.detail, c.Detail)
		t.aspects |= c.Aspects
		if c.Old == nil {
			t.addedRules++
		} else {
			t.altersRules = true
		}
		sites[c.Site] = t
	}
	return sites
}

func (t touches) size() int {
	size := 512
	for host, x := range t {
		size += 96 + len(host) + len(x.detail)
	}
	return size
}

// revisionPair identifies two revisions by address, because numbers can repeat after a restore.
type revisionPair struct{ before, after weak.Pointer[fsm.Revision] }

// comparisons remembers the differences between revisions for as long as the earlier one exists. They
// outlive a [List], so that a new revision costs one comparison instead of [maxChanges].
type comparisons struct {
	limit int

	mu    sync.Mutex
	pairs *simplelru.LRU[revisionPair, touches]
	size  int
}

func newComparisons() *comparisons {
	c := &comparisons{limit: maxComparisonBytes}
	c.pairs, _ = simplelru.NewLRU(math.MaxInt, func(_ revisionPair, t touches) { c.size -= t.size() }) // the size is positive
	return c
}

// get returns the sites that differ between two revisions, and compares them if necessary.
func (c *comparisons) get(before, after *fsm.Revision) touches {
	c.mu.Lock()
	sites, known := c.pairs.Get(revisionPair{weak.Make(before), weak.Make(after)})
	c.mu.Unlock()
	if !known {
		sites = touchesOf(impact.CompareWithoutPeers(before, after))
		c.add(before, after, sites)
	}
	return sites
}

func (c *comparisons) add(before, after *fsm.Revision, sites touches) {
	key := revisionPair{weak.Make(before), weak.Make(after)}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.pairs.Contains(key) {
		return
	}
	c.pairs.Add(key, sites)
	c.size += sites.size()
	for c.size > c.limit {
		c.pairs.RemoveOldest()
	}
	runtime.AddCleanup(before, c.remove, key)
}

func (c *comparisons) remove(key revisionPair) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.pairs.Remove(key)
}

// AddComparison records the result of [impact.Compare] for two revisions, which must not be nil.
func (c *Cache) AddComparison(before, after *fsm.Revision, diff impact.Diff) {
	c.comparisons.add(before, after, touchesOf(diff))
}
