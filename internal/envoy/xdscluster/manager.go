package xdscluster

import "strings"

// managerInfix is in no other generated name, because neither hostnames nor documents' names have an @.
const managerInfix = "/manager@"

// Witness is the name of the filter chain that precedes those with a discovered manager. It matches no
// connection, and has the same manager inline, so that Envoy validates it together with the listener.
const Witness = "gateway/witness"

// ManagerName returns the name of a discovered manager: the ECDS resource with the HTTP connection manager
// of one HTTPS site. The digest covers its settings, so the resource with one name never changes.
func ManagerName(routes, digest string) string { return routes + managerInfix + digest }

// IsManager reports whether the name of an ECDS resource is a result of [ManagerName].
//
// Envoy can start a manager's routes only while the listener that uses it is warming. A manager that
// arrives later responds with 404 for as long as its filter chain exists. So every xDS server must keep two
// rules:
//
//   - Never remove a manager. Envoy drops it, and unsubscribes, when the last filter chain has drained.
//   - Send the managers that a listener needs before any other extension. A NACK of an extension ends the
//     wait for all of them. That includes managers that a later change has replaced.
func IsManager(name string) bool {
	return strings.HasPrefix(name, "gateway/") && strings.Contains(name, managerInfix)
}
