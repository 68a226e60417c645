// Package feed indexes the events in a node's state by tenant and serves them to many concurrent
// readers.
//
// While a Hub has readers, it runs one goroutine, the pump. The pump waits for a new state, appends
// the new events to their tenants' feeds, and wakes the readers of those feeds by closing a
// channel. It never waits for a reader. It wakes readers in groups, with pauses in between, so that
// thousands of readers do not slow down the node.
//
// Each reader has its own position, so there is no queue. A reader can fall behind by as many
// events as the state retains. Each event is encoded as JSON once, for all readers.
//
// The package must never modify an event.
package feed
