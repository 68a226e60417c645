package content

import (
	"slices"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// Encoder encodes frames.
type Encoder struct {
	Identifier string // control_plane.identifier
	// Encoded is called for each new response.
	Encoded func()
	// Decrypt returns a secret in the clear; false if this node cannot decrypt it.
	Decrypt func(*fsmpb.Secret) ([]byte, bool)
}

// FrameKey decides the bytes of a frame, together with the content that the frame leads to.
type FrameKey struct {
	Protocol  Protocol
	From      *Content
	Forced    *Subscription
	EvenEmpty bool // encode a response even if nothing changed
	TTL       bool // the proxy supports times to live
	// Revalidate makes Envoy validate certificates that it has seen before (revalidate.go).
	Revalidate bool
}

// of leaves out what makes no difference for a content.
func (k FrameKey) of(to *Content) FrameKey {
	k.TTL = k.TTL && (to.TTL > 0 || to.probing)
	return k
}

// Frame returns the response that changes key.From (nil: nothing) into `to`.
func (e *Encoder) Frame(to *Content, key FrameKey) *Frame {
	key = key.of(to)
	to.mu.Lock()
	defer to.mu.Unlock()
	if f, ok := to.frames[key]; ok {
		return f
	}
	f := e.newFrame(to, key).finish()
	if !to.unshared() && !key.Revalidate && (key.From == nil || !key.From.private) {
		if to.frames == nil || len(to.frames) >= maxRemembered {
			to.frames = map[FrameKey]*Frame{}
		}
		to.frames[key] = f
	}
	return f
}

// newFrame is like Frame, without the cache; to.mu is held.
func (e *Encoder) newFrame(to *Content, key FrameKey) *Frame {
	p, evenEmpty := key.Protocol, key.EvenEmpty
	f := &Frame{Protocol: p, To: to, key: key, ttl: key.TTL, diff: newDiff(key.From, to, key.Forced)}
	f.OnlyProbes = f.onlyProbes()
	f.NeedsManagers = slices.ContainsFunc(f.diff.changed, func(i *Item) bool { return i.needsManagers })
	if to.Kind.IsExtension() {
		f.diff.removed = slices.DeleteFunc(f.diff.removed, isNeverRemoved)
	}
	if to.Kind.URL == fsm.TypeCluster {
		if names := f.Needs()[fsm.TypeEndpoints]; len(names) > 0 {
			f.Services = &Subscription{Names: names}
		}
	}
	switch {
	case key.Revalidate && len(f.diff.changed) > 0:
		f.Body = e.encodeForRevalidation(f)
	case p == Delta && (evenEmpty || !f.diff.empty()):
		f.Body = e.encodeDelta(f)
	case p == StateOfTheWorld && to.Kind.SentWhole && (evenEmpty || !f.diff.empty()):
		f.Body = e.encodeWhole(to, key.TTL)
		return f
	case p == StateOfTheWorld && !to.Kind.SentWhole:
		f.Body = e.encodePartial(f)
	}
	if f.Body != nil {
		e.Encoded()
	}
	return f
}

// encodeWhole encodes all of a content, for types that are always sent whole; to.mu is held.
func (e *Encoder) encodeWhole(to *Content, ttl bool) []byte {
	b, ok := to.wholeBodies[ttl]
	if ok {
		return b
	}
	b = e.encodeState(to, to.items, nil, ttl)
	e.Encoded()
	if to.unshared() {
		return b
	}
	if to.wholeBodies == nil {
		to.wholeBodies = map[bool][]byte{}
	}
	to.wholeBodies[ttl] = b
	return b
}

// encodePartial encodes only what changed, for types that allow it. It returns nil if that is
// nothing. The protocol can tell that a service has no endpoints, but not that a route is gone. So the
// proxy keeps the version_info from before, and when it reconnects, it is sent its other routes again.
func (e *Encoder) encodePartial(f *Frame) []byte {
	var gone []string
	if f.To.Kind.IsEndpoints() {
		gone = Without(f.diff.removed, []string{""}) // subscribing to the empty name asks for nothing
	}
	if len(f.diff.changed)+len(gone) == 0 {
		return nil
	}
	return e.encodeState(f.To, f.diff.changed, gone, f.ttl)
}
