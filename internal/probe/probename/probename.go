// Package probename has the names that a probe leaves in a proxy's configuration and statistics. It
// has no dependencies, so every binary can use it.
package probename

// Prefix begins the name of every listener, cluster and statistic of a probe, and is the name of its
// access log. It is longer than "ecp_probe", so that users' resources with such names keep their
// statistics. Agents and nodes of different versions must agree on it.
const Prefix = "ecp_probe_tmp"

// Is reports whether a name belongs to a probe.
func Is[T string | []byte](name T) bool {
	return len(name) >= len(Prefix) && string(name[:len(Prefix)]) == Prefix
}
