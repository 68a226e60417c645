package content

import (
	"sync"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/envoy/xdscluster"
	"github.com/org/envoy-control-plane/internal/gateway/generated"
)

// Discovered managers are extensions that must never be removed, and must arrive before all others.
// [xdscluster.IsManager] has the reasons.

// isNeverRemoved also covers block lists. Their filter runs for every request, so without it a draining
// filter chain would respond with 500.
func isNeverRemoved(extension string) bool {
	return xdscluster.IsManager(extension) || generated.IsBlockList(extension)
}

func refersToManager(r *fsmpb.Reference) bool {
	return r.Kind == fsmpb.Reference_EXTENSION && xdscluster.IsManager(r.Name)
}

// ManagersFirst returns c, unless a proxy with sent lacks both managers and other extensions. It then
// returns a Partial content, in which the other extensions stay as the proxy has them.
func (c *Content) ManagersFirst(sent *Content, forced *Subscription) *Content {
	if c == sent && forced == nil {
		return c
	}
	lacksManagers := false
	var withheld []*Item
	Walk(sent, c, func(had, now *Item) {
		switch {
		case now == nil || now.State != Present:
		case had != nil && now.SameAs(had) && !forced.asks(now):
		case now.manager:
			lacksManagers = true
		default:
			withheld = append(withheld, doubtful(now.Name, had))
		}
	})
	if !lacksManagers || withheld == nil {
		return c
	}
	u := newContent(c.Kind, overlay(c.items, withheld), c.Exhaustive)
	u.Base, u.private, u.Partial = c.Base, true, true
	return u
}

// WithManagersFrom returns c, plus the absent managers that are needed and that one of the revisions has.
// It does not matter which one, because a manager with one name never changes.
func (c *Content) WithManagersFrom(revisions func() []*fsm.Revision, needed func(name string) bool) *Content {
	if !c.unsatisfied {
		return c
	}
	revisions = sync.OnceValue(revisions)
	var found []*Item
	for _, i := range c.items {
		if i.State != Absent || !xdscluster.IsManager(i.Name) || !needed(i.Name) {
			continue
		}
		for _, r := range revisions() {
			if res, ok := r.Resource(fsm.TypeExtension, i.Name); ok {
				found = append(found, itemOf(res))
				break
			}
		}
	}
	if found == nil {
		return c
	}
	u := newContent(c.Kind, overlay(c.items, found), c.Exhaustive)
	u.Base, u.private = c.Base, true
	u.Partial = c.Partial
	return u
}

// doubtful returns an item that is not sent now, and always in the next step. had may be nil.
func doubtful(name string, had *Item) *Item {
	if had == nil {
		return WithheldItem(name)
	}
	i := *had
	i.State = Doubtful
	return &i
}
