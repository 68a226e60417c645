// Package conformance runs the official Gateway API conformance suite, unmodified, against the
// gateway controller, three nodes, real Envoys and a real Kubernetes control plane. The kubelet and
// the pod network are emulated; README.md describes how.
//
// It is a separate module, which keeps the suite's dependencies out of the released binaries. Run
// it with `make conformance`.
package conformance
