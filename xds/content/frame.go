package content

import (
	"slices"

	"google.golang.org/grpc/mem"
)

// Protocol is one of the two variants of xDS.
type Protocol uint8

// The state of the world names everything in each request, delta only what changes.
const (
	StateOfTheWorld Protocol = iota
	Delta
)

func (p Protocol) String() string {
	if p == Delta {
		return "delta"
	}
	return "sotw"
}

// Frame is one response without its nonce. It is encoded once, and all streams that need the same
// response share it.
type Frame struct {
	Protocol Protocol
	To       *Content
	key      FrameKey
	diff     diff
	// Body is nil if there is nothing to send. The stream then only records that the proxy has
	// To.
	Body []byte
	// Buffer is the body for gRPC. Version is the version of the content in reports.
	Buffer  mem.Buffer
	Version string
	// Services are the endpoints that the changed clusters need.
	Services *Subscription
	// ttl: the frame has times to live. Heartbeat: it only renews them. NoBodies: it has no resource
	// bodies.
	ttl, Heartbeat, NoBodies bool
	// OnlyProbes means that the frame only adds or removes resources of probes.
	OnlyProbes bool
	// NeedsManagers means that the frame has a listener with discovered managers.
	NeedsManagers bool
	// revalidated has the names of the certificates that Envoy will validate again.
	revalidated []string

	// afterRejections caches what AfterRejection returns; guarded by To.mu.
	afterRejections map[*Content]*Content
}

// Is reports whether the frame is what Encoder.Frame returns for a content and a key. f may be nil.
func (f *Frame) Is(to *Content, key FrameKey) bool {
	return f != nil && f.To == to && f.key == key.of(to)
}

// names returns all names in the frame.
func (f *Frame) names() []string {
	names := make([]string, 0, len(f.diff.changed)+len(f.diff.removed)+len(f.diff.missed))
	for _, i := range f.diff.changed {
		names = append(names, i.Name)
	}
	for _, i := range f.diff.missed {
		names = append(names, i.Name)
	}
	return append(names, f.diff.removed...)
}

// Empty reports whether the frame changes nothing for the proxy.
func (f *Frame) Empty() bool { return f.diff.empty() }

// Misses reports whether the frame answers for names of a type on demand that match nothing.
func (f *Frame) Misses() bool { return len(f.diff.missed) > 0 }

// MissedOnly returns the names of which Misses speaks, and the content of a proxy that knows that they match nothing.
func (f *Frame) MissedOnly(sent *Content) (to *Content, names *Subscription) {
	var had []*Item
	if sent != nil {
		had = sent.items
	}
	to, names = newContent(f.To.Kind, overlay(had, f.diff.missed), true), &Subscription{}
	to.private = true
	for _, i := range f.diff.missed {
		names.Names = append(names.Names, i.Name)
	}
	return to, names
}

// Has reports whether the frame has a resource with a version.
func (f *Frame) Has(version string) bool {
	return slices.ContainsFunc(f.diff.changed, func(i *Item) bool { return i.Version == version })
}

// Revision returns the newest revision to which the frame leads, also as one of several steps; 0 if there is none.
func (f *Frame) Revision() uint64 { return max(f.To.Revision(), f.To.Base.Revision()) }

// Needs returns the names that the changed resources need, by type and sorted.
func (f *Frame) Needs() map[string][]string { return neededBy(f.diff.changed) }

// DiffersFrom reports whether a content has other versions of the names in the frame.
func (f *Frame) DiffersFrom(c *Content) bool {
	for _, i := range f.diff.changed {
		if now := c.Find(i.Name); now == nil || !now.SameAs(i) {
			return true
		}
	}
	for _, name := range f.diff.removed {
		if now := c.Find(name); now != nil && now.State != Absent {
			return true
		}
	}
	for _, i := range f.diff.missed {
		if now := c.Find(i.Name); now == nil || now.State != Absent {
			return true
		}
	}
	return false
}

// Mentions reports whether the frame has or removes a name, or answers for it.
func (f *Frame) Mentions(name string) bool {
	_, isRemoved := slices.BinarySearch(f.diff.removed, name)
	if isRemoved || find(f.diff.changed, name) != nil || find(f.diff.missed, name) != nil {
		return true
	}
	answers := func(i *Item) bool { return slices.Contains(i.asked, name) }
	return f.To.Kind.OnDemand && slices.ContainsFunc(f.diff.changed, answers)
}

// AfterRejection returns what a proxy may have after it rejected the frame. from is what it had
// before. All names in the frame are doubtful.
func (f *Frame) AfterRejection(from *Content) *Content {
	f.To.mu.Lock()
	defer f.To.mu.Unlock()
	if c, ok := f.afterRejections[from]; ok {
		return c
	}
	var unsure []*Item
	for _, name := range sortedSet(f.names()) {
		i := &Item{Name: name, probe: f.To.Find(name).IsProbe()}
		if was := from.Find(name); was != nil {
			*i = *was // the version accepted last
		}
		i.State = Doubtful
		unsure = append(unsure, i)
	}
	var had []*Item
	if from != nil {
		had = from.items
	}
	if !f.To.Exhaustive { // other names are no longer subscribed to
		had = slices.DeleteFunc(slices.Clone(had), func(i *Item) bool { return f.To.Find(i.Name) == nil })
	}
	c := newContent(f.To.Kind, overlay(had, unsure), f.To.Exhaustive)
	c.Guessed = from != nil && from.Guessed
	if from != nil && from.private {
		c.private = true
		return c
	}
	if f.afterRejections == nil || len(f.afterRejections) >= maxRemembered {
		f.afterRejections = map[*Content]*Content{}
	}
	f.afterRejections[from] = c
	return c
}

// finish sets the fields that depend on body and content.
func (f *Frame) finish() *Frame {
	f.Buffer = mem.SliceBuffer(f.Body)
	if f.Protocol == Delta {
		f.Version = newest(f.diff.changed)
	}
	if f.Version == "" {
		f.Version = f.To.Reported(f.Protocol)
	}
	return f
}

// KeepingRejected returns `to`, except that the names in the frame, which was rejected, stay as the proxy has them.
func (f *Frame) KeepingRejected(to, sent *Content) *Content {
	var over []*Item
	for _, name := range sortedSet(f.names()) {
		if i := sent.Find(name); i != nil {
			over = append(over, i)
		}
	}
	c := newContent(to.Kind, overlay(to.items, over), to.Exhaustive)
	c.Base, c.private = to, true
	return c
}

// Unsure returns the names of which it is unknown what the proxy has after it rejected the frame: those in the frame, and those that
// were doubtful before. sent is what it would have.
func (f *Frame) Unsure(sent *Content) []string {
	names := f.names()
	if sent != nil {
		for _, i := range sent.items {
			if i.State == Doubtful {
				names = append(names, i.Name)
			}
		}
	}
	return sortedSet(names)
}
