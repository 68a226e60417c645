// Package controller serves the Gateway API objects of a Kubernetes cluster through the REST API.
// Each Gateway becomes a fleet. The nodes translate the objects and compute their conditions; this
// package decides which version of which object a fleet gets, and copies the conditions back.
//
// Every replica keeps the informers running (cache.go). The holder of the Lease (election.go) also
// runs one work queue for each kind of write (leader.go), so that none of them waits for another:
//
//   - fleets: select a Gateway's objects (selection.go), write them as documents (fleet.go), and
//     isolate those that make a rollout fail (bisect.go, harm.go);
//   - endpoints, secrets and the credentials of policies, which the fleets of a tenant share;
//   - discovery: fetch the endpoints of OIDC providers;
//   - reports: read the conditions of a revision (report.go);
//   - statuses: write conditions (status.go) and each Gateway's Service (service.go);
//   - proxies: run a Gateway's Envoys and renew their certificate (proxies.go).
//
// Envoy Gateway's policies (policy.go) are selected like other objects, but those that control access
// fail closed (access.go, definitions.go), as do their held targets (placeholder.go).
// An EnvoyExtensionPolicy, which is not supported, closes its routes (extension.go).
//
// The Gateways in [Config.IngressGateways] also get Ingresses (ingress_selection.go). One with access
// annotations fails closed too (ingress_stub.go).
//
// Changes that replace a listener are batched while managed proxies are short of memory (pacing.go).
//
// A new leader needs nothing from the previous one: it compares the cluster with the tenant, and
// finds the held changes in the labels of the fleets.
package controller
