// Package outbound connects to servers that tenants configure, such as their DNS servers and
// service registries, but only in the networks that the operator allows.
//
// Otherwise a tenant could make the leader call servers that only the nodes can reach (server-side
// request forgery, SSRF). The address is checked at dial time, so a DNS response cannot bypass the
// check.
package outbound
