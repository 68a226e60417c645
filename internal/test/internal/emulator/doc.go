// Package emulator runs a Kubernetes cluster without a container engine, for tests.
//
// etcd, the API server and the controller manager are real. The package emulates the rest:
//
//   - The scheduler and the kubelet. A pod is a network namespace, and its containers are processes
//     with their own root directory and user. The host's programs stand in for images.
//   - The pod network: one IPv4 bridge, the cluster's DNS, and kube-proxy for TCP and UDP.
//   - A cloud's load balancer.
//
// It does not enforce network policies, resource limits or scheduling constraints, runs neither
// liveness probes nor sidecars, and serves neither `kubectl exec` nor `kubectl port-forward`.
// Connections to a Service lose their source address.
package emulator
