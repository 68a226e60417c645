// Package kubernetes tests the chart, the plain manifests and the scripts' kubectl calls against a
// real API server, with the Kubernetes controllers, kubectl and Debian's etcd. No containers run: a
// fake scheduler and kubelet assign the pods to simulated machines and report them as ready.
// internal/test/statefulset tests the nodes that would run in the pods.
//
// The server must accept every object with strict validation and no warnings, and a second apply
// must change nothing. The commands in the README, the chart's notes and the scripts are run as
// printed. The autoscaler's metrics, `kubectl exec` and other Kubernetes versions are not tested.
//
// TestQuickStart, TestGeneratedKeys and the tests of self-managed proxies are exceptions. Each has a
// cluster of its own from package emulator, whose pods run as processes. TestRealNode, which only
// `make node-test` runs, uses the real kubelet and containers of internal/test/node.
//
// All tests have the full build tag, because `make kubernetes` must first download the Kubernetes
// binaries.
package kubernetes
