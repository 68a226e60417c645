// Package authn verifies bearer tokens and resolves them to a principal with grants.
//
// It accepts three kinds of token: JWTs signed with a shared secret (HS256), JWTs signed by an OIDC
// provider, and API tokens issued by the cluster. Verified JWTs are cached, but revocations and role
// bindings are always checked against the current state, and a provider's key against its current key
// set. It also signs the session tokens of single sign-on, which are of the first kind.
//
// Deciding what a principal may do is left to package rest.
package authn
