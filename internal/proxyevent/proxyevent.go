// Package proxyevent selects the events that make up one proxy's history.
//
// An event concerns a proxy if its data has the ID in the field "proxy", or in the list "proxies".
// The archive applies the same rule in SQL, so a new kind of event needs no code in either place.
// Summaries of a revision's convergence do not count: they name only a sample of a node's proxies.
package proxyevent

import (
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// Selects reports whether an event concerns a proxy. An empty ID selects every event.
func Selects(id string, ev *fsmpb.Event) bool {
	if id == "" {
		return true
	}
	event := ev.ProtoReflect()
	kind := event.WhichOneof(event.Descriptor().Oneofs().ByName("data"))
	if kind == nil {
		return false
	}
	data := event.Get(kind).Message()
	fields := data.Descriptor().Fields()
	if one := fields.ByName("proxy"); one != nil && data.Get(one).String() == id {
		return true
	}
	batch := fields.ByName("proxies")
	return batch != nil && batch.IsList() && contains(data.Get(batch).List(), id)
}

func contains(ids protoreflect.List, id string) bool {
	for i := range ids.Len() {
		if ids.Get(i).String() == id {
			return true
		}
	}
	return false
}
