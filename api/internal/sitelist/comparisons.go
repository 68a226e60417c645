package sitelist

import (
	"cmp"
	"maps"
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

// maxSingleSites is the number of sites for which two revisions are compared one by one. Each of those
// comparisons scans both revisions, so for more sites, one comparison of all is cheaper.
const maxSingleSites = 3

// touch summarizes how a revision changed a site. It is zero if the revision did not.
type touch struct {
	detail  string
	aspects impact.Aspect
	// addedRules counts the new rules, and altersRules is set if any other was changed or removed.
	addedRules  int
	altersRules bool
}

func (t touch) isChange() bool { return t.addedRules > 0 || t.altersRules }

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
type revisionPair struct {
	before, after weak.Pointer[fsm.Revision]
	// isPartial marks the entry with the sites that were compared one by one, including unchanged ones.
	isPartial bool
}

func pairOf(before, after *fsm.Revision) revisionPair {
	return revisionPair{before: weak.Make(before), after: weak.Make(after)}
}

func (p revisionPair) partial() revisionPair {
	p.isPartial = true
	return p
}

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

// site returns how a site differs between two revisions. It reports false if they are too large to tell.
func (c *comparisons) site(before, after *fsm.Revision, host string) (touch, bool) {
	key := pairOf(before, after)
	c.mu.Lock()
	all, isCompared := c.pairs.Get(key)
	some, _ := c.pairs.Get(key.partial())
	c.mu.Unlock()
	if all != nil {
		return all[host], true
	}
	if t, known := some[host]; known {
		return t, true
	}
	if len(some) >= maxSingleSites && !isCompared {
		if all = c.get(before, after); all != nil {
			return all[host], true
		}
	}
	changes, ok := impact.ChangesOfSite(before, after, host)
	if !ok {
		all = c.get(before, after)
		return all[host], all != nil
	}
	t := touchesOf(impact.Diff{Changes: changes})[host]
	c.addSite(before, after, host, t)
	return t, true
}

// get returns the sites that differ between two revisions, and compares them if necessary.
func (c *comparisons) get(before, after *fsm.Revision) touches {
	c.mu.Lock()
	sites, known := c.pairs.Get(pairOf(before, after))
	c.mu.Unlock()
	if !known {
		sites = touchesOf(impact.CompareWithoutPeers(before, after))
		c.add(before, after, sites)
	}
	return sites
}

func (c *comparisons) add(before, after *fsm.Revision, sites touches) {
	key := pairOf(before, after)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.pairs.Contains(key) {
		return
	}
	if sites != nil {
		c.pairs.Remove(key.partial())
	}
	c.store(key, sites)
	runtime.AddCleanup(before, c.remove, key)
}

func (c *comparisons) addSite(before, after *fsm.Revision, host string, t touch) {
	key := pairOf(before, after).partial()
	c.mu.Lock()
	defer c.mu.Unlock()
	earlier, exists := c.pairs.Peek(key)
	sites := touches{host: t} // readers may still have the earlier map
	maps.Copy(sites, earlier)
	c.pairs.Remove(key)
	c.store(key, sites)
	if !exists {
		runtime.AddCleanup(before, c.remove, key)
	}
}

// store adds an entry that does not exist. The caller must hold c.mu.
func (c *comparisons) store(key revisionPair, sites touches) {
	c.pairs.Add(key, sites)
	c.size += sites.size()
	for c.size > c.limit {
		c.pairs.RemoveOldest()
	}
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
