// Package controller tests the Kubernetes controller end to end: the shipped binary, a real API
// server, three nodes and real Envoys, in a network namespace. No kubelet or controller manager runs,
// so the tests write EndpointSlices and the statuses of Services and Nodes themselves.
//
// Each test has its own tenant, namespaces, GatewayClass and controller, and most run in parallel.
// TestNextGatewayAPI also has its own API server.
// With ECP_SOAK=1, as in `make soak`, faults are repeated and last longer.
package controller
