package config

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/MicahParks/jwkset"
	"github.com/MicahParks/keyfunc/v3"
	"github.com/golang-jwt/jwt/v5"
	"github.com/spf13/pflag"
	"golang.org/x/time/rate"

	"github.com/org/envoy-control-plane/api"
	"github.com/org/envoy-control-plane/api/envoyfile"
)

// provider is an identity provider, whose tokens the API accepts.
type provider struct {
	url, file        string
	issuer, audience string
	claims           map[string]string
}

func (p *provider) register(flags *pflag.FlagSet) {
	flags.StringVar(&p.url, "jwks-url", "", "JWKS URL of an OIDC identity provider; tokens signed with its keys are also accepted")
	flags.StringVar(&p.file, "jwks-file", "", "file with the identity provider's JWKS, as an alternative to --jwks-url")
	flags.StringVar(&p.issuer, "jwks-issuer", "", "required issuer (iss) of the identity provider's tokens (default: --jwt-issuer)")
	flags.StringVar(&p.audience, "jwks-audience", "", "required audience (aud) of the identity provider's tokens: "+
		"the id under which this cluster is registered with the provider (default: --jwt-audience)")
	flags.StringToStringVar(&p.claims, "jwks-claims", nil, "claim mapping for the identity provider's tokens, such "+
		"as groups=roles,name=email; valid keys are groups, role, tenant, fleet and name; name is the user name shown in the "+
		"history (default: name uses the sub claim, and every other key uses the claim of the same name)")
}

func (p *provider) exists() bool { return p.url != "" || p.file != "" }

func (p *provider) check() []error {
	var wrong []error
	if p.url != "" && p.file != "" {
		wrong = append(wrong, errors.New("--jwks-url: cannot be combined with --jwks-file"))
	}
	return append(wrong, checkClaims("--jwks-claims", p.claims)...)
}

// checkClaims validates a claim mapping.
func checkClaims(flag string, claims map[string]string) []error {
	var wrong []error
	known := []string{"groups", "role", "tenant", "fleet", "name"}
	for _, name := range slices.Sorted(maps.Keys(claims)) {
		if !slices.Contains(known, name) || claims[name] == "" {
			wrong = append(wrong, fmt.Errorf("%s: must be KEY=CLAIM, where KEY is one of %s; got %s=%s", flag, strings.Join(known, ", "), name, claims[name]))
		}
	}
	return wrong
}

func claimNames(m map[string]string) api.ClaimNames {
	return api.ClaimNames{Groups: m["groups"], Role: m["role"], Tenant: m["tenant"], Fleet: m["fleet"], Name: m["name"]}
}

// noNewCluster says why a new cluster may not begin with these settings, empty if it may.
func (i *Identity) noNewCluster() string {
	p := &i.provider
	if !p.exists() || cmp.Or(p.issuer, p.audience, i.JWTIssuer, i.JWTAudience) != "" {
		return ""
	}
	return "tokens that the identity provider issues for other applications would be accepted, even with " +
		"administrator permissions; set --jwks-issuer and --jwks-audience"
}

// Signed says which signed tokens the API accepts.
func (i *Identity) Signed(ctx context.Context, log *slog.Logger) (api.Signed, error) {
	p := &i.provider
	keys, err := p.keys(ctx, log)
	return api.Signed{
		Secrets: i.JWTSecrets, Issuer: i.JWTIssuer, Audience: i.JWTAudience,
		Provider: api.Provider{
			Keys: keys, Issuer: cmp.Or(p.issuer, i.JWTIssuer), Audience: cmp.Or(p.audience, i.JWTAudience),
			Claims: claimNames(p.claims),
		},
		Login: i.singleSignOn(ctx, log),
	}, err
}

// keys returns how the provider's public keys are found, nil without a provider. One that does
// not answer does not keep the node from starting: keys that are known go on, others are refused.
func (p *provider) keys(ctx context.Context, log *slog.Logger) (jwt.Keyfunc, error) {
	switch {
	case p.file != "":
		raw, err := os.ReadFile(p.file)
		if err != nil {
			return nil, fmt.Errorf("--jwks-file: %w", err)
		}
		if err := envoyfile.CheckJSON(raw); err != nil {
			return nil, fmt.Errorf("--jwks-file: %w", err)
		}
		keys, err := keyfunc.NewJWKSetJSON(usableKeys(raw))
		if err != nil {
			return nil, fmt.Errorf("--jwks-file: %w", err)
		}
		return keys.Keyfunc, nil
	case p.url != "":
		keys, err := remoteKeys(ctx, log, p.url, http.DefaultTransport)
		if err != nil {
			return nil, fmt.Errorf("--jwks-url: %w", err)
		}
		return keys, nil
	}
	return nil, nil
}

// remoteKeys fetches a JWKS, and refreshes it until ctx ends. A failed fetch is only logged.
func remoteKeys(ctx context.Context, log *slog.Logger, jwksURL string, transport http.RoundTripper) (jwt.Keyfunc, error) {
	at, err := url.Parse(jwksURL)
	if err != nil {
		return nil, errors.New("not a valid URL") // err would repeat a password in it
	}
	keys, err := keyfunc.NewDefaultOverrideCtx(ctx, []string{jwksURL}, keyfunc.Override{
		Client: &http.Client{Transport: keyReader{transport}}, RefreshInterval: 10 * time.Minute,
		// A token that names an unknown key makes the node ask, but never wait for its turn.
		RefreshUnknownKID: rate.NewLimiter(rate.Every(10*time.Second), 1), RateLimitWaitMax: time.Millisecond,
		RefreshErrorHandlerFunc: func(string) func(context.Context, error) {
			return func(_ context.Context, err error) {
				log.Error("cannot fetch the identity provider's keys; cached keys remain valid", "url", at.Redacted(), "error", err)
			}
		},
	})
	if err != nil {
		return nil, err
	}
	return func(token *jwt.Token) (any, error) {
		// Some providers reuse a key ID for a new key. The library refetches only for an unknown ID, so
		// ask it for one, which also applies its rate limit.
		if _, err := jwt.Parse(token.Raw, keys.Keyfunc, jwt.WithoutClaimsValidation()); err != nil {
			_, _ = keys.Storage().KeyRead(ctx, rand.Text())
		}
		key, err := keys.Keyfunc(token)
		if err != nil && strings.Contains(err.Error(), "rate limiter") { // the library has no error value for this
			return nil, errKeyNotFetched
		}
		return key, err
	}, nil
}

var errKeyNotFetched = errors.New("its signing key is unknown; if the identity provider has just changed keys, try again in ten seconds")

const (
	// keysTimeout is how long the identity provider may take for an answer.
	keysTimeout = 5 * time.Second
	// maxKeysBytes is the longest answer that is read.
	maxKeysBytes = 4 << 20
)

// keyReader reads the provider's keys. A deadline of the request would not help: the library has only one for waiting
// until it may ask and for the answer, and the tokens of strangers could use it up.
type keyReader struct{ http.RoundTripper }

// RoundTrip implements http.RoundTripper.
func (k keyReader) RoundTrip(r *http.Request) (*http.Response, error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(r.Context()), keysTimeout)
	defer cancel()
	resp, err := k.RoundTripper.RoundTrip(r.WithContext(ctx))
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	raw, err := io.ReadAll(io.LimitReader(resp.Body, maxKeysBytes))
	if err != nil {
		return nil, err
	}
	resp.Body = io.NopCloser(bytes.NewReader(usableKeys(raw)))
	return resp, nil
}

// usableKeys leaves out the keys of a set that this node cannot use, as RFC 7517, section 5, wants it. The library
// refuses the whole set instead.
func usableKeys(set []byte) []byte {
	var all struct {
		Keys []json.RawMessage `json:"keys"`
	}
	if json.Unmarshal(set, &all) != nil {
		return set // the library says what is wrong with it
	}
	all.Keys = slices.DeleteFunc(all.Keys, func(key json.RawMessage) bool {
		_, err := jwkset.NewJWKFromRawJSON(key, jwkset.JWKMarshalOptions{Private: true}, jwkset.JWKValidateOptions{})
		return err != nil
	})
	if len(all.Keys) == 0 {
		return set
	}
	out, err := json.Marshal(all)
	if err != nil {
		return set
	}
	return out
}
