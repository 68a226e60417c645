package content

import (
	"slices"
	"sync"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/envoy/nearest"
)

// maxHistory is how many contents a History has.
const maxHistory = 32

// History remembers what a fleet's proxies were sent of one type. A proxy that reconnects in
// the state-of-the-world protocol only names the version_info that it accepted last. The history
// finds the resources behind it, so that removals can wait until the other steps of a change are
// done.
type History struct {
	mu     sync.Mutex
	recent []*Content // newest last
	// searched is the view whose earlier revisions are in recent. guess holds everything that those
	// revisions had, as doubtful items.
	searched *View
	guess    *Content
}

// Remember adds a content that was sent.
func (h *History) Remember(c *Content) {
	if c.private {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.add(c)
}

func (h *History) add(c *Content) {
	if slices.Contains(h.recent, c) {
		return
	}
	if len(h.recent) == maxHistory {
		h.recent = slices.Delete(h.recent, 0, 1)
	}
	h.recent = append(h.recent, c)
}

// Find returns the content with a version_info (claim). It looks among the contents sent by this
// node and the fleet's last revisions, which are newest first. A version may still be unknown, for
// example when another node sent it as one step of a change. For clusters, Find then returns a
// guess: the clusters of all those revisions. Keeping a cluster for too long for a moment does no
// harm; without the guess, requests fail when an Envoy's stream breaks in the middle of a change.
func (h *History) Find(k *Kind, claim string, v *View, revisions func() []*fsm.Revision) *Content {
	h.mu.Lock()
	defer h.mu.Unlock()
	if v != nil && h.searched != v {
		h.searched, h.guess = v, nil
		h.addRevisions(k, revisions(), v.names)
	}
	for _, c := range slices.Backward(h.recent) {
		if c.Kind.URL == k.URL && c.Digest() == claim {
			return c
		}
	}
	if k.Role == RoleCluster {
		return h.guess
	}
	return nil
}

// addRevisions adds the contents that a wildcard subscription got in these revisions.
func (h *History) addRevisions(k *Kind, revisions []*fsm.Revision, names nearest.Names) {
	var newer *fsm.Revision
	var items []*Item
	for _, rev := range revisions {
		if newer != nil && rev.SameType(newer, k.URL) {
			continue
		}
		c := newContent(k, collect(rev, k.URL, nil, names), true)
		h.add(c)
		items = overlay(c.items, items)
		newer = rev
	}
	if newer != nil {
		h.guess = allDoubtful(newContent(k, items, true))
		h.guess.Guessed = true
	}
}

// Histories are those of a fleet.
type Histories struct{ clusters, listeners History }

// Of returns the history of a type that is sent whole and in order, nil for other types.
func (h *Histories) Of(k *Kind) *History {
	switch k.Role {
	case RoleCluster:
		return &h.clusters
	case RoleListener:
		return &h.listeners
	default:
		return nil
	}
}
