// Package pki issues and loads the mTLS certificates that authenticate nodes and proxies.
//
// Nodes and proxies have separate certificate authorities (CAs), so that a proxy cannot impersonate
// a node. Certificates carry SPIFFE IDs in a single trust domain, which identifies the cluster.
//
// [Authority] is a simple CA for development and virtual machines; on Kubernetes, cert-manager
// takes its place. [Files] loads and reloads a running node's certificate, whichever CA issued it.
// [Directory] holds the CAs of a node that signs certificates: those of enrolled proxies, and its own
// ([SelfIssued]).
//
// [LocalCA] is separate from all of these. It certifies a tenant's sites with internal names.
package pki
