// Package node wires together the packages cluster, xds, archive and api (assemble.go), and starts
// and stops them in order (serve.go). Each part runs in its own goroutine.
package node
