// Package fleetstate derives the facts about a fleet that several subjects need: whether it has
// proxies, what its resources refer to, and the inputs for explaining a revision. It keeps no cache.
package fleetstate
