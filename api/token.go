package api

import (
	"log/slog"

	"github.com/golang-jwt/jwt/v5"

	"github.com/org/envoy-control-plane/api/internal/authn"
	"github.com/org/envoy-control-plane/fsm"
)

// Signed specifies which signed tokens (JWTs) the API accepts. If it has no secrets, keys or
// single sign-on, authentication is disabled.
type Signed struct {
	// Secrets verify HS256 tokens. A token may be signed with any of them. The first one signs the
	// session tokens of single sign-on.
	Secrets [][]byte
	// Issuer and Audience must match the claims of an HS256 token. An empty value is not checked.
	Issuer, Audience string
	Provider         Provider
	Login            Login
}

// ErrKeysUnavailable is returned by [Provider.Keys] until it has fetched the keys. A token may then be
// valid, so its request gets 503, which sends the client to another node.
var ErrKeysUnavailable = authn.ErrKeysUnavailable

// Provider is an OIDC identity provider whose tokens the API accepts.
type Provider struct {
	// Keys returns the public key for a token. If it is nil, there is no provider.
	//
	// Keys is called for every request, so that a token ends with its key. For a token that has been
	// verified before, Valid is set and the signature is missing; such a call must be fast.
	Keys jwt.Keyfunc
	// Issuer and Audience must match the claims of a token. An empty value is not checked.
	Issuer, Audience string
	Claims           ClaimNames
}

// Claims are the claims of a signed token. Role, Tenant and Fleet grant a role just as a binding
// does. They are optional if there are bindings for the token's subject or groups.
type Claims struct {
	// Tenant restricts the token to one tenant. "*" means all tenants, as does "" for an admin.
	Tenant string `json:"tenant,omitempty"`
	// Fleet restricts the token to one fleet of the tenant. Empty means all fleets.
	Fleet string `json:"fleet,omitempty"`
	// Role is viewer, operator or admin.
	Role   string   `json:"role,omitempty"`
	Groups []string `json:"groups,omitempty"`
	jwt.RegisteredClaims
}

// ClaimNames holds the names that an identity provider uses for claims. An empty name defaults to
// the one in [Claims]. A dotted path such as "realm_access.roles" selects a nested claim.
type ClaimNames struct {
	Groups, Role, Tenant, Fleet string
	// Name is the claim that the history and the audit log show instead of the subject. It has no
	// default.
	Name string
}

// newAuthenticator returns the authenticator for a configuration. If there is no way to verify a
// token, every caller is an anonymous administrator.
func newAuthenticator(signed Signed, loginKeys jwt.Keyfunc, state func() *fsm.State, log *slog.Logger) (Authenticator, error) {
	p := signed.Provider
	if len(signed.Secrets) == 0 && p.Keys == nil && loginKeys == nil {
		return anonymous{}, nil
	}
	tokens, err := authn.New(authn.Config{
		Secrets: signed.Secrets, Issuer: signed.Issuer, Audience: signed.Audience, Log: log,
		Provider: authn.Provider{Keys: p.Keys, Issuer: p.Issuer, Audience: p.Audience, Claims: authn.ClaimNames(p.Claims)},
		Login: authn.Provider{
			Keys: loginKeys, Issuer: signed.Login.Issuer, Audience: signed.Login.ClientID,
			Claims: authn.ClaimNames(signed.Login.Claims),
		},
	}, state)
	if err != nil {
		return nil, err
	}
	return tokens, nil
}
