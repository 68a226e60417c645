// Package revision reads the Envoy resources of a stored revision. It is the one place that follows a
// listener to its routes, and that knows which generated routes and virtual hosts stand for which rules.
//
// A [Reader] descends through these levels, each on demand:
//
//	Listener  with its filter chains; an API listener counts as having one
//	Entrance  the chains of a listener that share their routes, also through ECDS
//	Table     a route configuration: inline, from RDS, or one for each routing scope
//	Host      a virtual host, also from VHDS
//	Rule      a raw route, or all the routes that one match of a document generates
//
// Everything above a rule stays encoded, and refers to the revision's bytes, which must not be modified.
// A chain or table that cannot be followed has the reason in its Err.
//
// A reader with a [Focus] skips the sites that a change cannot affect.
//
// Nothing is cached: a large resource is joined from its chunks for as long as a caller refers to it.
// A Reader is for one goroutine, but any number of them may read the same revision.
package revision

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/envoy/xdscluster"
)

// ScanRatio is how many times cheaper it is to scan the fields of a message than to decode it.
const ScanRatio = 16

// messageCost is charged for every message, because even an empty one takes time and memory.
const messageCost = 16

// ErrNotStored is wrapped by the error for a reference to a resource that the revision lacks.
var ErrNotStored = errors.New("not in this revision")

// Reader reads one revision within a limit of work.
type Reader struct {
	revision *fsm.Revision
	limit    func(bytes int) error
	err      error
	// focus is nil unless the reader skips sites.
	focus *Focus
	// skipsChain is nil unless [Reader.SkipChains] has set it.
	skipsChain func(listener, serverName string) bool
	// ourSource is the latest encoded ConfigSource that [Reader.fromUs] has accepted, or nil. Thousands of
	// filter chains have the same one.
	ourSource []byte
}

// NewReader returns a reader of a revision, which may be nil.
//
// The reader calls limit before each piece of work, with its cost in decoded bytes. A resource counts
// each time it is used, because many listeners can share one. An error ends the work. limit may be nil.
func NewReader(revision *fsm.Revision, limit func(bytes int) error) *Reader {
	return &Reader{revision: revision, limit: limit}
}

// Err returns the error of the limit, or that of a message that could not be decoded. After such an
// error, all sequences end early, and results are incomplete.
func (r *Reader) Err() error { return r.err }

// charge announces work, and reports whether it may be done.
func (r *Reader) charge(bytes int) bool {
	if r.err == nil && r.limit != nil {
		r.err = r.limit(messageCost + bytes)
	}
	return r.err == nil
}

// mayScan is like charge, for scanning a message.
func (r *Reader) mayScan(body []byte) bool { return r.charge(len(body) / ScanRatio) }

// decode decodes a message, and reports whether that was allowed and successful.
func (r *Reader) decode(body []byte, into proto.Message) bool {
	if r.charge(len(body)) {
		r.err = proto.Unmarshal(body, into)
	}
	return r.err == nil
}

// load returns the body of a resource.
func (r *Reader) load(typeURL, name string) ([]byte, error) {
	res, ok := r.revision.Resource(typeURL, name)
	if !ok {
		return nil, fmt.Errorf("%s %s: %w", fsm.ShortType(typeURL), name, ErrNotStored)
	}
	return res.GetBody(), nil
}

// FromUs reports whether proxies request a resource from this control plane.
func FromUs(source *corev3.ConfigSource) bool {
	if source.GetAds() != nil || source.GetSelf() != nil {
		return true
	}
	return slices.ContainsFunc(source.GetApiConfigSource().GetGrpcServices(), func(g *corev3.GrpcService) bool {
		return g.GetEnvoyGrpc().GetClusterName() == xdscluster.Name
	})
}

// fromUs is like [FromUs], for an encoded ConfigSource, which may be nil.
func (r *Reader) fromUs(body []byte) bool {
	if body == nil {
		return false
	}
	if r.ourSource != nil && bytes.Equal(body, r.ourSource) {
		return r.charge(len(body))
	}
	var source corev3.ConfigSource
	if !r.decode(body, &source) || !FromUs(&source) {
		return false
	}
	r.ourSource = body
	return true
}
