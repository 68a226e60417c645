package sources

import (
	"context"
	"time"

	"github.com/org/envoy-control-plane/cluster/sources/internal/connections"
	"github.com/org/envoy-control-plane/cluster/sources/registry"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

const (
	// maxAsked bounds the sources that are asked for dry runs at the same time, and maxAsk how long one may take.
	maxAsked = 4
	maxAsk   = 5 * time.Second
)

// Answer tells when sources have answered last, or asks one now. Only the leader can.
func (d *Driver) Answer(ctx context.Context, q *fsmpb.SourceQuery) *fsmpb.SourceAnswer {
	out := &fsmpb.SourceAnswer{Heard: map[string]int64{}}
	d.mu.Lock()
	out.Leads = d.followers != nil
	d.mu.Unlock()
	if !out.Leads {
		return out
	}
	if q.GetAsk() != nil {
		d.ask(ctx, q, out)
		return out
	}
	for key, at := range d.heard() {
		if key.tenant == q.GetTenant() {
			out.Heard[key.name] = at.UnixNano()
		}
	}
	return out
}

// ask asks a source until it has answered for each service, or the time is over.
func (d *Driver) ask(ctx context.Context, q *fsmpb.SourceQuery, out *fsmpb.SourceAnswer) {
	select {
	case d.asked <- struct{}{}:
		defer func() { <-d.asked }()
	case <-ctx.Done():
		out.Failure = "too many sources are being queried at the same time"
		return
	}
	ctx, cancel := context.WithTimeout(ctx, maxAsk)
	defer cancel()
	r, err := d.open(q.GetTenant(), q.GetAsk())
	if err != nil {
		out.Failure = err.Error()
		return
	}
	f := &follower{driver: d, spec: q.Ask, wake: make(chan struct{}, 1), answers: map[string]registry.Answer{}, dirty: map[string]bool{}}
	err = r.Follow(connections.NewContext(ctx, &d.servers), func(answers ...registry.Answer) {
		f.tell(answers...)
		if f.complete() {
			cancel()
		}
	})
	out.Failures = map[string]string{}
	for _, s := range q.Ask.GetServices() {
		a, answered := f.answers[s.GetName()]
		switch {
		case !answered && ctx.Err() == nil: // it has failed before the time was over
			out.Failure = err.Error()
			return
		case !answered:
			out.Failures[s.GetName()] = "the source is not responding"
		case a.Err != nil:
			out.Failures[a.Service] = a.Err.Error()
		default:
			if note := noteOf(a); note != "" {
				out.Failures[a.Service] = note
			}
			out.Found = append(out.Found, &fsmpb.FoundEndpoints{Service: a.Service, Body: registry.Encode(a.Service, "", a.Endpoints)})
		}
	}
}

// open connects to the registry of a source.
func (d *Driver) open(tenant string, spec *fsmpb.SourceSpec) (registry.Registry, error) {
	if spec.GetAddress() == fsm.InCluster {
		target, err := d.InCluster.target(tenant, spec)
		if err != nil {
			return nil, err
		}
		return d.Open(target)
	}
	credential, err := d.credential(tenant, spec)
	if err != nil {
		return nil, err
	}
	return d.Open(registry.Target{Spec: spec, Credential: credential, Guard: d.Guard})
}

// complete reports whether each service has had an answer.
func (f *follower) complete() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(f.answers) == len(f.spec.GetServices())
}
