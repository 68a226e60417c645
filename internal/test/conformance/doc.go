// Package conformance runs the official Gateway API conformance suite, unmodified, against what
// `helm install` creates. The kubelet, the pod network and the load balancer are emulated; README.md
// describes how.
//
// It is a separate module, which keeps the suite's dependencies out of the released binaries. Run
// it with `make conformance`.
package conformance
