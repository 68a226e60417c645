package content

import (
	"slices"
)

// diff is what must be sent to change one content into another.
type diff struct {
	changed []*Item
	// removed is sorted. It also has names that were asked for and do not exist.
	removed []string
	// missed are names of a type on demand that match nothing.
	missed []*Item
}

func (d diff) empty() bool { return len(d.changed)+len(d.removed)+len(d.missed) == 0 }

// addMissing adds the forced names that are in neither content.
func (d *diff) addMissing(from, to *Content, forced *Subscription) {
	answered := map[string]struct{}{}
	if to.Kind.OnDemand {
		for _, i := range to.items {
			for _, name := range i.asked {
				answered[name] = struct{}{}
			}
		}
	}
	for _, name := range forced.Names {
		if _, ok := answered[name]; !ok && to.Find(name) == nil && from.Find(name) == nil {
			d.removed = append(d.removed, name)
		}
	}
	slices.Sort(d.removed)
}

// newDiff compares two contents; from may be nil. Forced names are included even if they have not
// changed.
func newDiff(from, to *Content, forced *Subscription) diff {
	var d diff
	Walk(from, to, func(had, now *Item) {
		switch {
		case now == nil:
			// Only `from` has the name: it was unsubscribed or, under a wildcard, removed.
			if to.Exhaustive && (had.State != Absent || forced.Has(had.Name)) {
				d.removed = append(d.removed, had.Name)
			}
		case now.State == Doubtful || now.State == claimed:
			// Nothing to send: the item stays as the proxy has it.
		case had != nil && now.SameAs(had) && !forced.asks(now):
		case now.State == Absent && to.Kind.OnDemand:
			d.missed = append(d.missed, now)
		case now.State == Absent:
			d.removed = append(d.removed, now.Name)
		default:
			d.changed = append(d.changed, now)
		}
	})
	if forced != nil && to.Exhaustive {
		d.addMissing(from, to, forced)
	}
	return d
}
