package content

import "slices"

// Withholding returns c, except that some resources stay as a proxy with sent has them. They are not
// sent or removed now, and always in a later step. partial means that such a step is due.
func (c *Content) Withholding(sent *Content, names []string, partial bool) *Content {
	var withheld []*Item
	for _, name := range sortedSet(names) {
		switch had := sent.Find(name); {
		case c.Find(name) == nil && (had == nil || !c.Exhaustive):
		case had != nil && had.State == Doubtful:
			withheld = append(withheld, had)
		default:
			withheld = append(withheld, doubtful(name, had))
		}
	}
	if withheld == nil && !partial {
		return c
	}
	return c.step(overlay(c.items, withheld), partial)
}

// Omitting returns a Partial content that lacks some of c's resources.
func (c *Content) Omitting(names []string) *Content {
	omitted := func(i *Item) bool { return slices.Contains(names, i.Name) }
	return c.step(slices.DeleteFunc(slices.Clone(c.items), omitted), true)
}

// step returns a content of one stream on its way to c.
func (c *Content) step(items []*Item, partial bool) *Content {
	u := newContent(c.Kind, items, c.Exhaustive)
	u.Base = c.Base
	u.Guessed = c.Guessed
	u.Partial = partial
	u.private = true
	return u
}

// Changes returns the sorted names that a proxy with sent must be sent, and must remove, to have c.
func (c *Content) Changes(sent *Content) (changed, removed []string) {
	d := newDiff(sent, c, nil)
	for _, i := range d.changed {
		changed = append(changed, i.Name)
	}
	return changed, d.removed
}

// MayOccupy reports whether the listener that a proxy has as i, which is nil if it is unknown, may bind
// an address of another listener.
func (i *Item) MayOccupy(other *Item) bool {
	if i == nil || i.source == nil {
		return true // the proxy got it on an earlier stream
	}
	return slices.ContainsFunc(i.binds, func(bind string) bool { return slices.Contains(other.binds, bind) })
}
