package content

import (
	"encoding/binary"
	"encoding/hex"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cespare/xxhash/v2"
)

// Content is what a proxy has, or should have, of one type. All streams with the same subscription
// share it, so that contents can be compared by pointer. It is immutable, except for what it
// caches.
//
// The steps of an ordered change are contents too: with resources that are removed later
// (KeepingRemoved), after a rejection (AfterRejection), and beside what the proxy rejected
// (KeepingRejected).
type Content struct {
	Kind *Kind
	// items are sorted by name.
	items []*Item
	// Exhaustive: what is not among the items does not exist for the proxy. That is so for
	// wildcards and types on demand. Otherwise the content says nothing about other names.
	Exhaustive bool
	// Base is the content that this one was derived from for a step of a change. It is the content
	// itself if it was not derived.
	Base *Content
	// private contents belong to one stream. They cache no frames.
	private bool
	// Guessed contents hold what a proxy may have from older revisions. It may never have accepted
	// some of that.
	Guessed bool
	// Partial contents withhold resources that are due; see ManagersFirst.
	Partial bool
	// sub is the subscription that gets this content, nil for derived contents. Frames are cached
	// only if several streams hold it.
	sub *Subscription
	// TTL is the shortest time to live of all items that are renewed, 0 if none has one.
	TTL time.Duration
	// probing means that some items belong to probes. Their times to live are never renewed.
	probing bool
	// unsatisfied: the proxy waits for one of the items.
	unsatisfied bool

	// newestSet is the newest set that gives this content. It is nil for live types and derived
	// contents.
	newestSet atomic.Pointer[Set]

	digestOnce sync.Once
	digestText string

	mu          sync.Mutex
	retired     bool
	frames      map[FrameKey]*Frame
	unions      map[*Content]*Content
	wholeBodies map[bool][]byte // by whether they have times to live
	heartbeats  map[HeartbeatKey]*Frame
}

func newContent(k *Kind, items []*Item, exhaustive bool) *Content {
	c := &Content{Kind: k, items: items, Exhaustive: exhaustive}
	c.Base = c
	for _, i := range items {
		if i.probe {
			c.probing = true
		} else if i.ttl > 0 && (c.TTL == 0 || i.ttl < c.TTL) {
			c.TTL = i.ttl
		}
		c.unsatisfied = c.unsatisfied || !i.Satisfies(k)
	}
	return c
}

// maxRemembered bounds the frames and derived contents that a content caches.
const maxRemembered = 64

// unshared reports whether at most one stream can use the frames that lead to this content. They are
// not cached: nobody would use them again, and they take much memory.
func (c *Content) unshared() bool {
	return c.retired || c.private || c.Base.sub != nil && c.Base.sub.holders.Load() < 2
}

// Find returns the item of a name, nil if there is none.
func (c *Content) Find(name string) *Item {
	if c == nil {
		return nil
	}
	return find(c.items, name)
}

// VersionOf returns the version of a name, empty if there is none.
func (c *Content) VersionOf(name string) string {
	if i := c.Find(name); i != nil {
		return i.Version
	}
	return ""
}

// Revision returns the newest revision that has this content, 0 if there is none.
func (c *Content) Revision() uint64 {
	if c == nil {
		return 0
	}
	if s := c.newestSet.Load(); s != nil {
		return s.lastRevision.Load()
	}
	return 0
}

// Digest returns the version_info for this content. It is equal exactly if names and versions are
// equal.
func (c *Content) Digest() string {
	c.digestOnce.Do(func() {
		a, b := xxhash.New(), xxhash.NewWithSeed(1)
		var n [9]byte
		for _, i := range c.items {
			binary.BigEndian.PutUint64(n[:], i.hash)
			n[8] = byte(i.State) // a doubtful item never equals a present one
			for _, d := range []*xxhash.Digest{a, b} {
				_, _ = d.WriteString(i.Name)
				_, _ = d.Write([]byte{0})
				_, _ = d.Write(n[:])
			}
		}
		c.digestText = hex.EncodeToString(b.Sum(a.Sum(nil))[:12])
	})
	return c.digestText
}

// newest returns the version with the highest index among the items.
func newest(items []*Item) string {
	var best *Item
	for _, i := range items {
		if i.Version != "" && (best == nil || i.index > best.index) {
			best = i
		}
	}
	if best == nil {
		return ""
	}
	return best.Version
}

// Retire drops the caches. A newer content has replaced this one, and only streams that lag still
// refer to it.
func (c *Content) Retire() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.retired, c.frames, c.unions, c.wholeBodies, c.heartbeats = true, nil, nil, nil, nil
}

// Satisfies reports whether the content was made for a subscription and the proxy waits for none of
// its names.
func (c *Content) Satisfies(sub *Subscription) bool { return !c.unsatisfied && c.Base.sub == sub }

// NeedsMore returns a type of which the content needs names that are not asked for, empty if there is none.
func (c *Content) NeedsMore(asked func(url string) *Subscription) string {
	s := c.newestSet.Load()
	if s == nil || !c.sub.Wildcard {
		return c.itemsNeedMore(asked) // only what this proxy has
	}
	for url := range s.needs() {
		if sub := asked(url); sub == nil || !s.needsCovered(url, sub) {
			return url
		}
	}
	return ""
}

// itemsNeedMore is NeedsMore for a content that is not a whole set, and so cannot use the set's cache.
func (c *Content) itemsNeedMore(asked func(url string) *Subscription) string {
	for _, i := range c.items {
		for _, r := range i.references {
			url := neededType(r)
			if url == "" {
				continue
			}
			sub := asked(url)
			covered := sub != nil && (sub.Wildcard || sub.Has(r.Name))
			if !covered {
				return url
			}
		}
	}
	return ""
}

// ForgetRevisions forgets which revisions had the content.
func (c *Content) ForgetRevisions() {
	if c == nil {
		return
	}
	if s := c.newestSet.Load(); s != nil {
		s.lastRevision.Store(0)
	}
}

// NamesBeside returns the names that a subscription does not have.
func (c *Content) NamesBeside(sub *Subscription) (names []string) {
	if c == nil {
		return nil
	}
	for _, i := range c.items {
		if !sub.Has(i.Name) {
			names = append(names, i.Name)
		}
	}
	return names
}

// Walk calls f for each name in either content, in order. had or now is nil if that content lacks
// the name.
func Walk(from, to *Content, f func(had, now *Item)) {
	var a []*Item
	if from != nil {
		a = from.items
	}
	walkItems(a, to.items, f)
}

// Reported returns the version of the content in reports: its version_info in the state of the world, in delta the newest version
// among its resources.
func (c *Content) Reported(p Protocol) string {
	if p == StateOfTheWorld {
		return c.Digest()
	}
	return newest(c.items)
}

// Empty reports whether the content has no items.
func (c *Content) Empty() bool { return len(c.items) == 0 }
