// Package grpctarget finds the listeners with which all calls of a gRPC application fail.
//
// A client's target works if a route that a call can match leads to an endpoint that gRPC uses. A server
// works if such a route passes the call to the application. The steps follow gRPC's designs for xDS
// (gRFC A27, A28, A31, A32, A36, A37 and A74). If the result depends on the call, or on a library that is
// not known, the target counts as working. Resources that gRPC rejects are not judged, because the client
// reports them itself.
package grpctarget

import (
	"fmt"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/envoy/proxyless"
)

// Fault is the reason why calls fail.
type Fault struct {
	// TypeURL and Name identify the resource to look at. It is the referring one if another is missing.
	TypeURL, Name string
	Reason        string
}

// faultOf describes a defect of a resource. The predicate follows its type and name.
func faultOf(typeURL, name, predicate string) *Fault {
	return &Fault{TypeURL: typeURL, Name: name, Reason: fmt.Sprintf("%s %q %s", fsm.ShortType(typeURL), name, predicate)}
}

// Failure is a target whose calls all fail.
type Failure struct {
	Listener string
	// Fault is that of one of its routes.
	Fault
}

// Targets has what a revision determines about its gRPC listeners. Endpoints change without a revision,
// so they are judged separately. It is not safe for concurrent use.
type Targets struct {
	revision *fsm.Revision
	library  proxyless.Library
	targets  []target
	// services has the last verdict on each service's endpoints.
	services map[string]serviceVerdict
}

type target struct {
	listener string
	*paths
}

// paths are the ways that calls can take from a resource. Calls fail if all of them do.
type paths struct {
	// open is set if a path needs no stored endpoints, or cannot be judged.
	open bool
	// services are the ends of the paths that work if their endpoints do.
	services []string
	// fault is that of the first path that fails whatever the endpoints are.
	fault *Fault
	// missing is set if the only path ends at a resource that does not exist.
	missing bool
}

type serviceVerdict struct {
	endpoints *fsmpb.Endpoints
	fault     *Fault
}

// Of decodes a revision's gRPC listeners, and the resources that they lead to, for the clients of a library.
func Of(revision *fsm.Revision, library proxyless.Library) *Targets {
	t := &Targets{revision: revision, library: library, services: map[string]serviceVerdict{}}
	w := newWalker(revision, library)
	for listener := range revision.Resources(fsm.TypeListener) {
		if p := w.listener(listener); !p.open {
			t.targets = append(t.targets, target{listener: listener.GetName(), paths: p})
		}
	}
	return t
}

// Describes reports whether [Of] would return the same for these arguments. It is cheap.
func (t *Targets) Describes(revision *fsm.Revision, library proxyless.Library) bool {
	for _, typeURL := range []string{fsm.TypeListener, fsm.TypeRoute, fsm.TypeCluster} {
		if !t.revision.SameType(revision, typeURL) {
			return false
		}
	}
	return library == t.library
}

// Failures returns the failing targets, ordered by listener. endpointsOf returns nil for an unknown service.
// Only endpoints that have changed since the last call are decoded.
func (t *Targets) Failures(endpointsOf func(service string) *fsmpb.Endpoints) (failures []Failure) {
	for _, target := range t.targets {
		if fault := t.judge(target.paths, endpointsOf); fault != nil {
			failures = append(failures, Failure{Listener: target.listener, Fault: *fault})
		}
	}
	return failures
}

func (t *Targets) judge(p *paths, endpointsOf func(service string) *fsmpb.Endpoints) *Fault {
	fault := p.fault
	for _, service := range p.services {
		endpoints := endpointsOf(service)
		verdict, known := t.services[service]
		if !known || verdict.endpoints != endpoints {
			verdict = serviceVerdict{endpoints: endpoints, fault: judgeEndpoints(service, endpoints)}
			t.services[service] = verdict
		}
		if verdict.fault == nil {
			return nil
		}
		if fault == nil {
			fault = verdict.fault
		}
	}
	return fault
}
