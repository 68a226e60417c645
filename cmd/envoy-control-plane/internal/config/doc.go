// Package config reads and validates the settings of a node, and the keys and certificates that
// they name. A running node does not change its Config, so any goroutine may read it.
package config
