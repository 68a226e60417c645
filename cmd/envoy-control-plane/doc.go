// Command envoy-control-plane runs a node of the control plane cluster (serve) or a complete local
// cluster for development (dev).
//
// Under internal, config reads the settings, node runs a node, metrics reports its state, and setup
// prepares a machine for it.
package main
