// Package certificates orders and renews tenants' certificates from ACME certificate authorities
// (RFC 8555). It signs those of local CAs itself, without a challenge. It is active only on the leader.
//
// HTTP-01 challenges are stateless, so none has to be pushed to a proxy. The CA requests TOKEN from
// a domain and expects TOKEN.THUMBPRINT in response. The thumbprint belongs to the tenant's ACME
// account and does not change, so one static Envoy route answers every challenge. As a consequence,
// anyone with the account's private key could pass challenges for the domains at any time. The key
// is therefore encrypted like a secret, never leaves the nodes, and is never shared between
// tenants. If an issuer is configured for DNS-01, the leader writes the challenge records to DNS
// and needs no proxy. An HTTP-01 order waits until proxies have the route; see gate.
//
// A renewal writes to the log twice: first the order URL and the private key, then the certificate
// as a secret. If the leader dies at any step, nothing is lost, because the next leader resumes the
// same order. The package must never keep state that a new leader could not reconstruct. Apply
// discards a write if the certificate, its issuer or its secret has changed in the meantime.
//
// The certificate of a site is renewed only while a revision in service uses it; see reconciler.
package certificates
