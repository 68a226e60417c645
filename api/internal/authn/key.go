package authn

import (
	"cmp"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/golang-jwt/jwt/v5"
)

// ErrKeysUnavailable is documented at api.ErrKeysUnavailable.
var ErrKeysUnavailable = errors.New("this node has not been able to fetch the identity provider's keys")

// LacksKeys reports whether a source of keys, which may be nil, cannot check any token yet. It causes no fetch.
func LacksKeys(source jwt.Keyfunc) bool {
	if source == nil {
		return false
	}
	_, err := source(&jwt.Token{Valid: true})
	return errors.Is(err, ErrKeysUnavailable)
}

// providerKey is the key of an identity provider on which a verified token depends. The token is valid
// only while the provider publishes that key.
type providerKey struct {
	// source has supplied the key for token, which is marked as valid and has no signature.
	source jwt.Keyfunc
	token  *jwt.Token
	// fingerprint identifies the key, because a provider may reuse its ID for another one.
	fingerprint string
}

var errKeyWithdrawn = errors.New("the identity provider's key is withdrawn")

// checkPublished fails unless the source still returns the key.
func (k *providerKey) checkPublished() error {
	found, err := k.source(k.token)
	if err != nil {
		return err
	}
	isSame := func(key jwt.VerificationKey) bool { return keyFingerprint(key) == k.fingerprint }
	if k.fingerprint == "" || !slices.ContainsFunc(keysIn(found), isSame) {
		return errKeyWithdrawn
	}
	return nil
}

// keysIn returns the keys in the result of a [jwt.Keyfunc].
func keysIn(found any) []jwt.VerificationKey {
	if set, isSet := found.(jwt.VerificationKeySet); isSet {
		return set.Keys
	}
	return []jwt.VerificationKey{found}
}

// keyFingerprint returns a hash of a public key, or "" if its type is unknown.
func keyFingerprint(key jwt.VerificationKey) string {
	der, err := x509.MarshalPKIXPublicKey(key)
	if err != nil {
		return ""
	}
	sum := sha256.Sum256(der)
	return base64.RawURLEncoding.EncodeToString(sum[:16])
}

// newProviderKey returns the key that has verified a token, among those that a source has found.
func newProviderKey(token *jwt.Token, source jwt.Keyfunc, found any) *providerKey {
	k := &providerKey{source: source, token: &jwt.Token{Method: token.Method, Header: token.Header, Claims: token.Claims, Valid: true}}
	signed := token.Raw[:strings.LastIndexByte(token.Raw, '.')]
	keys := keysIn(found)
	for _, key := range keys {
		if len(keys) == 1 || token.Method.Verify(signed, token.Signature, key) == nil {
			k.fingerprint = keyFingerprint(key)
			break
		}
	}
	return k
}

// parse checks the signature of a token and reads its claims. The key is nil for a shared secret.
func (a *Authenticator) parse(text string, claims jwt.MapClaims) (*jwt.Token, *providerKey, error) {
	var source jwt.Keyfunc
	var found any
	token, err := jwt.NewParser(jwt.WithoutClaimsValidation()).ParseWithClaims(text, claims, func(token *jwt.Token) (_ any, err error) {
		found, source, err = a.findKeys(token, claims)
		return found, err
	})
	if err != nil || source == nil {
		return token, nil, err
	}
	return token, newProviderKey(token, source, found), nil
}

// findKeys returns the keys that may verify a token, and their source unless they are shared secrets.
// HS256 is only accepted with the configured secrets, and other algorithms only with the provider's public
// keys. This prevents algorithm confusion, where a token is signed with HS256 and a public key as the secret.
func (a *Authenticator) findKeys(token *jwt.Token, claims jwt.MapClaims) (found any, source jwt.Keyfunc, err error) {
	if _, critical := token.Header["crit"]; critical {
		return nil, nil, errors.New("the JWT header parameter \"crit\" is not supported")
	}
	if token.Method == jwt.SigningMethodHS256 && len(a.cfg.Secrets) > 0 {
		set := jwt.VerificationKeySet{}
		for _, secret := range a.cfg.Secrets {
			set.Keys = append(set.Keys, secret)
		}
		return set, nil, nil
	}
	_, symmetric := token.Method.(*jwt.SigningMethodHMAC)
	var sources []jwt.Keyfunc
	switch l := a.cfg.Login; {
	case a.isLogin(claims):
		sources = a.loginSources()
	case a.cfg.Provider.Keys != nil:
		sources = append(sources, a.cfg.Provider.Keys)
	case l.Keys != nil && !symmetric:
		return nil, nil, fmt.Errorf("the issuer must be %s, and the audience and any azp claim %s; the token's issuer is %.200q",
			l.Issuer, l.Audience, asString(claims["iss"]))
	}
	if symmetric || len(sources) == 0 || token.Method == jwt.SigningMethodNone {
		return nil, nil, fmt.Errorf("no key is configured for the algorithm %s", token.Method.Alg())
	}
	lacksKeys := false
	for _, source = range sources {
		if found, err = source(token); err == nil {
			break
		}
		lacksKeys = lacksKeys || errors.Is(err, ErrKeysUnavailable)
	}
	if err != nil && lacksKeys {
		return nil, nil, a.errWithoutKeys(claims)
	}
	if _, secret := found.([]byte); secret {
		return nil, nil, errors.New("the identity provider's key is not a public key")
	}
	return found, source, err
}

// errWithoutKeys returns the error for a token whose keys are unavailable. The keys would not help a token
// of another issuer.
func (a *Authenticator) errWithoutKeys(claims jwt.MapClaims) error {
	if a.isLogin(claims) {
		return ErrKeysUnavailable
	}
	return cmp.Or(checkIssuer(claims, a.cfg.Provider.Issuer), ErrKeysUnavailable)
}

// loginSources returns the sources of the keys for single sign-on. Those of cfg.Provider are a fallback
// if that is the same provider. They may come from a file, and so be available during an outage.
func (a *Authenticator) loginSources() []jwt.Keyfunc {
	sources := []jwt.Keyfunc{a.cfg.Login.Keys}
	if p := a.cfg.Provider; p.Keys != nil && SameIssuer(p.Issuer, a.cfg.Login.Issuer) {
		sources = append(sources, p.Keys)
	}
	return sources
}

// keyClaim names the provider's key in a session token: the key that signed the ID token.
const keyClaim = "idp_key"

// claim returns the value of keyClaim, which has the parts of the header that select the key.
func (k *providerKey) claim() map[string]any {
	claim := map[string]any{"alg": k.token.Method.Alg(), "fingerprint": k.fingerprint}
	if id, named := k.token.Header["kid"]; named {
		claim["kid"] = id
	}
	return claim
}

// sessionKey returns the key on which a session token depends, or nil if it names none.
func (a *Authenticator) sessionKey(claims jwt.MapClaims) (*providerKey, error) {
	claim, named := claims[keyClaim].(map[string]any)
	if !named {
		return nil, nil
	}
	method := jwt.GetSigningMethod(asString(claim["alg"]))
	if method == nil {
		return nil, fmt.Errorf("the claim %s is malformed", keyClaim)
	}
	token := jwt.NewWithClaims(method, jwt.MapClaims{"iss": claims["idp"], "aud": claims["azp"]})
	if id, named := claim["kid"]; named {
		token.Header["kid"] = id
	}
	// Another node may have seen a new key first. For a token that is not marked as valid, a source
	// fetches the keys again.
	var lacksKeys bool
	for _, token.Valid = range []bool{true, false} {
		lacksKeys = false
		for _, source := range a.loginSources() {
			k := &providerKey{source: source, token: token, fingerprint: asString(claim["fingerprint"])}
			err := k.checkPublished()
			if err == nil {
				token.Valid = true
				return k, nil
			}
			lacksKeys = lacksKeys || errors.Is(err, ErrKeysUnavailable)
		}
	}
	if lacksKeys {
		return nil, ErrKeysUnavailable
	}
	return nil, errors.New("the identity provider's key for this session is withdrawn or unknown; sign in again")
}
