// Package namespace runs tests in their own Linux namespaces, where they can create simulated
// hosts: network namespaces connected to a bridge. All of them are removed when the test exits.
//
// It needs root or user namespaces. Only tests and benchmarks import it.
package namespace
