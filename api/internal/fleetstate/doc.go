// Package fleetstate derives the facts about a fleet that several subjects need: whether it has
// proxies, what its resources refer to, and the inputs for explaining a revision. It reads only the
// state that it is given, and keeps no cache.
package fleetstate
