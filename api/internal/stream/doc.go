// Package stream sends events to API clients, as server-sent events or over a WebSocket.
//
// A stream has no queue. It reads from its own [Position]: first any older events from the archive,
// then the events that package feed holds in memory, as fast as the client accepts them. A client
// that is too slow is disconnected, and can resume from its last position on any node.
//
// Package history parses and authorises the request and chooses the state to start from. A running
// stream calls back into it only through the [Subscriber] interface.
package stream
