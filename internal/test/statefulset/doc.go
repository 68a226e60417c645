// Package statefulset runs the StatefulSet from the Kubernetes manifests without Kubernetes. A
// driver reads the rendered manifests in deploy/k8s-plaintext and simulates the controller, the kubelet, DNS
// and Services. Each pod runs the Dockerfile's entrypoint with its own network namespace, IP
// address and file system, as the user in its security context. The driver applies the container's
// command, environment, probes, preStop hook and grace period, and preserves its volumes. If the
// manifests use a feature that the driver does not support, the test fails.
//
// The tests are only as accurate as the simulation. These are the known differences from
// Kubernetes:
//
//   - there are no network policies, and no memory or CPU limits
//   - the client of a Service chooses the pod, instead of the kernel
//   - the controller supports neither maxUnavailable nor a start ordinal other than 0
//   - the autoscaler only maintains its minimum
//   - there is no Job controller: a test runs the containers of the chart's hook itself
//   - machine failures are detected sooner
//
// TestStatefulSet simulates rolling updates, scaling, and evictions; TestStatefulSetFailures
// simulates machine failures and kills all pods. Some of their scenarios run only in `make soak`.
// Meanwhile, clients read and write through the API Service, as in internal/test/faults,
// proxies stay connected, and HTTP requests pass through a real Envoy. At the end both check that:
//
//   - every acknowledged write is in the state of every node
//   - the history is linearizable
//   - no request through the Envoy has failed
//   - no proxy has been sent an older configuration than it already had
//
// If a quorum kept running, they also check that no API request failed three times and that no proxy
// was resent configuration that it already had. A container must not exit with an error, or be
// killed after its grace period, unless the scenario requires it.
//
// The tests require root or user namespaces. Without root, pods run as the current user.
package statefulset
