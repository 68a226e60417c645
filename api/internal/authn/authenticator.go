package authn

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/golang-jwt/jwt/v5"
	lru "github.com/hashicorp/golang-lru/v2"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// Config specifies which JWTs are accepted. The fields are documented at api.Signed.
type Config struct {
	Secrets          [][]byte
	Issuer, Audience string
	Provider         Provider
	// Login is the provider for single sign-on. It verifies only tokens with its issuer and audience.
	Login Provider
	// Log receives warnings about unsafe claim mappings.
	Log *slog.Logger
}

// Provider is an OIDC provider. The fields are documented at api.Provider.
type Provider struct {
	Keys             jwt.Keyfunc
	Issuer, Audience string
	Claims           ClaimNames
}

const (
	// ClockSkew is the tolerated difference between the clocks of this node and a token's issuer.
	ClockSkew = 30 * time.Second
	// MaxTokenLife is the remaining lifetime of a JWT. A token that is valid for longer gets
	// unauthenticated.
	//
	// A revocation therefore only has to be stored for this long.
	MaxTokenLife = 366 * 24 * time.Hour
	// MaxSubjectBytes limits the length of a subject, which is stored with each change.
	MaxSubjectBytes = 256
	// cacheSize is the number of verified JWTs that a node caches.
	cacheSize = 10_000
)

// Authenticator authenticates requests by their bearer token. It is safe for concurrent use.
type Authenticator struct {
	cfg Config
	// These validate the claims of HS256 tokens, and of the tokens of cfg.Provider and cfg.Login.
	shared, provider, login *jwt.Validator
	// state returns the current state, which holds the API tokens, revocations and role bindings.
	state func() *fsm.State
	// verified caches JWTs by their SHA-256 hash.
	verified *lru.Cache[[sha256.Size]byte, *verified]
	// uncheckedEmail logs its warning once.
	uncheckedEmail sync.Once
}

// verified is a JWT whose signature and claims have been checked. It is valid until it expires.
type verified struct {
	principal fsm.Principal
	groups    []string
	email     Email
	// ecdsa means that the signature has a second valid form.
	ecdsa bool
	// warning says why groups is incomplete.
	warning string
	// claimed holds the grants in the token itself. The principal's other grants come from the
	// bindings in access, and are recomputed when the state has a different access.
	claimed []*fsmpb.Grant
	access  *fsm.Access
}

// New returns an Authenticator. state must return the node's current state.
func New(cfg Config, state func() *fsm.State) (*Authenticator, error) {
	if slices.ContainsFunc(cfg.Secrets, func(s []byte) bool { return len(s) == 0 }) {
		return nil, errors.New("a JWT secret is empty, which would let anyone sign tokens")
	}
	cache, err := lru.New[[sha256.Size]byte, *verified](cacheSize)
	if err != nil {
		return nil, fmt.Errorf("create the token cache: %w", err)
	}
	return &Authenticator{
		cfg: cfg, state: state, verified: cache,
		shared: validator(cfg.Issuer, cfg.Audience), provider: validator(cfg.Provider.Issuer, cfg.Provider.Audience),
		login: validator("", cfg.Login.Audience), // isLogin compares the issuer
	}, nil
}

// validator returns a validator for a token's validity period and, unless they are empty, its
// issuer and audience.
func validator(issuer, audience string) *jwt.Validator {
	options := []jwt.ParserOption{jwt.WithExpirationRequired(), jwt.WithLeeway(ClockSkew)}
	if issuer != "" {
		options = append(options, jwt.WithIssuer(issuer))
	}
	if audience != "" {
		options = append(options, jwt.WithAudience(audience))
	}
	return jwt.NewValidator(options...)
}

// Authenticate verifies the token in the Authorization header. Its errors are shown to the client.
func (a *Authenticator) Authenticate(r *http.Request) (fsm.Principal, error) {
	token := bearerToken(r)
	if token == "" {
		return fsm.Principal{}, errors.New("the request has no bearer token")
	}
	access := a.state().Access()
	if strings.HasPrefix(token, apiPrefix) {
		return verifyAPIToken(access, token, time.Now())
	}
	sum := sha256.Sum256([]byte(token))
	cached, ok := a.verified.Get(sum)
	if ok && cached.access == access && time.Now().Before(cached.principal.Expires) {
		return cached.principal, nil
	}
	if !ok || !time.Now().Before(cached.principal.Expires) {
		var err error
		if cached, err = a.verify(token); err != nil {
			return fsm.Principal{}, fmt.Errorf("the token is invalid: %w", err)
		}
		if cached.principal.Credential == "" {
			cached.principal.Credential = fingerprint(sum)
		}
		if cached.principal.Name != "" { // display names can change, so include the subject
			cached.principal.Credential = cached.principal.ID + " " + cached.principal.Credential
		}
	}
	current := *cached
	current.access = access
	if current.isRevoked(access, token) {
		return fsm.Principal{}, errors.New("the token was revoked")
	}
	current.principal.Grants = append(slices.Clone(current.claimed), access.GrantsOf(current.principal.ID, current.groups)...)
	if current.email.Verified {
		current.principal.Grants = append(current.principal.Grants, access.GrantsOfEmail(current.email.Address)...)
	}
	a.verified.Add(sum, &current)
	return current.principal, nil
}

// Profile returns the groups and the email address in the token of a request that has just been
// authenticated. The warning, if any, says why the token lacks some of the user's groups.
func (a *Authenticator) Profile(r *http.Request) (groups []string, email Email, warning string) {
	if cached, ok := a.verified.Peek(sha256.Sum256([]byte(bearerToken(r)))); ok {
		return cached.groups, cached.email, cached.warning
	}
	return nil, Email{}, ""
}

func bearerToken(r *http.Request) string {
	scheme, token, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	if !strings.EqualFold(scheme, "Bearer") {
		return ""
	}
	return strings.TrimSpace(token)
}

// SameIssuer compares issuer URLs. It ignores a trailing slash, which some providers add: both forms
// have the same discovery document.
func SameIssuer(a, b string) bool { return strings.TrimSuffix(a, "/") == strings.TrimSuffix(b, "/") }

// isLogin reports whether a token claims to come from single sign-on. Providers also list a client
// in the audience of tokens that they issue to other clients; azp then names the recipient.
func (a *Authenticator) isLogin(claims jwt.MapClaims) bool {
	audience, _ := claims.GetAudience() // a malformed claim is empty
	l := a.cfg.Login
	return l.Keys != nil && SameIssuer(asString(claims["iss"]), l.Issuer) && slices.Contains(audience, l.Audience) &&
		cmp.Or(asString(claims["azp"]), l.Audience) == l.Audience
}

// fingerprint identifies a JWT that has no jti claim.
func fingerprint(sum [sha256.Size]byte) string {
	return wire.SignedToken + hex.EncodeToString(sum[:8])
}

// verify checks the signature and the claims of a token.
func (a *Authenticator) verify(token string) (*verified, error) {
	claims := jwt.MapClaims{}
	parsed, err := jwt.NewParser(jwt.WithoutClaimsValidation()).ParseWithClaims(token, claims,
		func(token *jwt.Token) (any, error) { return a.key(token, a.isLogin(claims)) })
	if err != nil {
		return nil, err
	}
	valid, read, names := a.shared, parseClaims, ClaimNames{}
	if _, secret := parsed.Method.(*jwt.SigningMethodHMAC); !secret {
		valid, read, names = a.provider, a.cfg.Provider.Claims.parseClaims, a.cfg.Provider.Claims
		if a.isLogin(claims) {
			valid, read, names = a.login, a.cfg.Login.Claims.parseLoginClaims, a.cfg.Login.Claims.trusted(claims)
		}
	} else if parsed.Header["typ"] == sessionType {
		if err := a.checkSession(claims); err != nil {
			return nil, err
		}
		names.Name = "name"
	}
	err = valid.Validate(claims)
	// This is the token that init prints, and its bearer may know of no other way to get one.
	if errors.Is(err, jwt.ErrTokenExpired) && valid == a.shared && claims["sub"] == "admin" && claims["tenant"] == AnyTenant {
		return nil, fmt.Errorf("%w; if init printed it, run `sudo envoy-control-plane init` on any node for a new one", err)
	} else if errors.Is(err, jwt.ErrTokenNotValidYet) {
		return nil, fmt.Errorf("%w; check the clocks of its issuer and of this node, where it is %s", err, time.Now().UTC().Format(time.RFC3339))
	} else if err != nil {
		return nil, err
	}
	v := &verified{warning: names.groupsWarning(claims)}
	_, v.ecdsa = parsed.Method.(*jwt.SigningMethodECDSA)
	if v.principal, err = principalOf(claims); err != nil {
		return nil, err
	}
	if time.Until(v.principal.Expires) > MaxTokenLife+ClockSkew {
		return nil, fmt.Errorf("the remaining lifetime exceeds the limit of %d days", MaxTokenLife/24/time.Hour)
	}
	v.principal.Name = names.displayName(claims)
	groups, g, err := read(claims)
	if g != nil {
		v.claimed = append(v.claimed, g)
	}
	v.groups, v.email = groups, emailOf(claims)
	a.warnOfUncheckedEmail(names, claims)
	return v, err
}

// key returns the key that verifies a token. HS256 is only accepted with the configured secrets,
// and other algorithms only with the provider's public keys. This prevents algorithm confusion,
// where a token is signed with HS256 and a public key as the secret.
func (a *Authenticator) key(token *jwt.Token, isLogin bool) (any, error) {
	if _, critical := token.Header["crit"]; critical {
		return nil, errors.New("the JWT header parameter \"crit\" is not supported")
	}
	if token.Method == jwt.SigningMethodHS256 && len(a.cfg.Secrets) > 0 {
		set := jwt.VerificationKeySet{}
		for _, secret := range a.cfg.Secrets {
			set.Keys = append(set.Keys, secret)
		}
		return set, nil
	}
	_, symmetric := token.Method.(*jwt.SigningMethodHMAC)
	keys := a.cfg.Provider.Keys
	if l := a.cfg.Login; isLogin {
		keys = a.loginKey
	} else if keys == nil && l.Keys != nil && !symmetric {
		return nil, fmt.Errorf("the issuer must be %s, and the audience and any azp claim %s", l.Issuer, l.Audience)
	}
	if symmetric || keys == nil || token.Method == jwt.SigningMethodNone {
		return nil, fmt.Errorf("no key is configured for the algorithm %s", token.Method.Alg())
	}
	key, err := keys(token)
	if _, secret := key.([]byte); secret {
		return nil, errors.New("the identity provider's key is not a public key")
	}
	return key, err
}

// loginKey falls back to the keys of cfg.Provider if that is the same provider. They may come from a
// file, and so be available during an outage.
func (a *Authenticator) loginKey(token *jwt.Token) (any, error) {
	key, err := a.cfg.Login.Keys(token)
	if p := a.cfg.Provider; err != nil && p.Keys != nil && SameIssuer(p.Issuer, a.cfg.Login.Issuer) {
		return p.Keys(token)
	}
	return key, err
}
