// Package lint finds configuration that is valid but probably wrong: resources that no proxy
// requests, references to names that do not exist, and listener changes that Envoy will reject.
// Where a name looks like a typo, the warning suggests the closest existing name.
//
// Notices describe side effects of one change, such as a route that becomes unreachable. Unlike
// warnings, they do not fail "ecpctl apply --strict".
//
// Findings never block a write and are never stored, so they may depend on the proxies that are
// connected at the moment. Every search has a limit and stops when its context is cancelled, so the
// findings for a very large fleet may be incomplete.
package lint
