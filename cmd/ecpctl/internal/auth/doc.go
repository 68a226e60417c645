// Package auth implements the commands for contexts, sign-in and access control: context, login,
// logout, whoami, token, bindings, and the revocation of certificates.
package auth
