package probe

import (
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/probe/probename"
	"github.com/org/envoy-control-plane/internal/probe/probepb"
)

const (
	// maxRequests is the number of requests in a probe. Further ones are skipped.
	maxRequests = 300
	// resourceTTL ends a probe in a proxy that has lost all nodes. It exceeds MaxTime, so it is never
	// renewed.
	resourceTTL = 15 * time.Second
)

// Proxy is what a plan must know about the proxy that runs it.
type Proxy struct {
	// Revision is the one that the proxy serves.
	Revision *fsm.Revision
	// HasSecret reports whether the proxy has accepted a secret from the nodes.
	HasSecret func(name string) bool
}

// Plan is one run of a probe: the resources that a proxy gets, and the results so far. It is not
// safe for concurrent use, but ID never changes.
type Plan struct {
	// ID is in the names of the resources, and in their log entries.
	ID string
	// Resources are clusters and a listener. They are empty if all requests are skipped.
	Resources []*fsmpb.Resource

	requests []progress
	// token is the value of tokenHeader. Local processes can list the listener's socket and connect to
	// it, so the token is in no name.
	token string
}

// NewPlan plans a probe. It skips the requests that the proxy cannot send safely.
func NewPlan(requests []*probepb.Request, proxy Proxy) (*Plan, error) {
	p := &Plan{ID: strings.ToLower(rand.Text()[:16]), token: rand.Text(), requests: make([]progress, len(requests))}
	var routes []*routev3.Route
	var resources []namedMessage
	for i, encoded := range requests {
		r, err := decodeRequest(encoded)
		if err != nil {
			return nil, err
		}
		reason := skipReason(r, proxy)
		if i >= maxRequests {
			reason = "the probe has too many requests"
		}
		if reason != "" {
			p.requests[i] = progress{done: true, result: Result{Reason: "was not probed, because " + reason}}
			continue
		}
		p.requests[i].backend = describe(r.Cluster)
		routes = append(routes, p.route(i, r))
		resources = append(resources, copyCluster(p.requestName(i), r.Cluster), p.driver(i, r))
	}
	if len(routes) == 0 {
		return p, nil
	}
	listener, err := p.listener(routes)
	if err != nil {
		return nil, err
	}
	for _, m := range append(resources, listener) {
		body, err := proto.Marshal(m)
		if err != nil {
			return nil, fmt.Errorf("encode %s: %w", m.GetName(), err)
		}
		p.Resources = append(p.Resources, &fsmpb.Resource{
			TypeUrl: fsm.TypePrefix + string(proto.MessageName(m)), Name: m.GetName(), Body: body,
			TtlMs: resourceTTL.Milliseconds(),
		})
	}
	return p, nil
}

// StopFailed removes the drivers of the failed requests from Resources, and reports whether there
// were any. Those drivers would otherwise retry until the slowest request has its result.
func (p *Plan) StopFailed() bool {
	failed := map[string]bool{}
	for i, r := range p.requests {
		if r.done && r.result.Outcome != Responded {
			failed[p.driverName(i)] = true
		}
	}
	before := len(p.Resources)
	p.Resources = slices.DeleteFunc(p.Resources, func(r *fsmpb.Resource) bool { return failed[r.GetName()] })
	return len(p.Resources) < before
}

// namedMessage is a cluster or a listener.
type namedMessage interface {
	proto.Message
	GetName() string
}

func decodeRequest(encoded *probepb.Request) (Request, error) {
	r := Request{
		UseGet: encoded.GetGet(), Host: encoded.GetHost(), Path: encoded.GetPath(),
		Route: &routev3.Route{}, Cluster: &clusterv3.Cluster{},
	}
	err := errors.Join(proto.Unmarshal(encoded.GetRoute(), r.Route), proto.Unmarshal(encoded.GetCluster(), r.Cluster))
	if err != nil {
		return r, fmt.Errorf("decode the request for %s: %w", r.Host, err)
	}
	return r, nil
}

// skipReason returns why a request cannot be sent, or "".
func skipReason(r Request, proxy Proxy) string {
	// The driver's request is assembled as text.
	unsafe := func(c rune) bool { return c <= ' ' || c > '~' }
	wellFormed := r.Host != "" && strings.HasPrefix(r.Path, "/")
	if !wellFormed || strings.ContainsFunc(r.Host+r.Path, unsafe) {
		return "its host or path is not valid in a request"
	}
	if !hasInlineAddress(r.Cluster) {
		return "its cluster has no fixed address"
	}
	if !hasDependencies(r.Cluster, proxy) {
		return "its cluster needs a secret or an extension that the proxy does not use yet"
	}
	return ""
}

// name is that of the listener and its socket.
func (p *Plan) name() string { return probename.Prefix + "_" + p.ID }

// requestName is that of a request's route and cluster.
func (p *Plan) requestName(index int) string { return p.name() + "_" + strconv.Itoa(index) }

func (p *Plan) driverName(index int) string { return p.requestName(index) + "_driver" }

// parseRequestName is the inverse of requestName.
func parseRequestName(name string) (id string, index uint32, ok bool) {
	rest, ours := strings.CutPrefix(name, probename.Prefix+"_")
	id, number, _ := strings.Cut(rest, "_")
	n, err := strconv.ParseUint(number, 10, 32)
	return id, uint32(n), ours && err == nil
}
