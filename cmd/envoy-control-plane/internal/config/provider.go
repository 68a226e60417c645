package config

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/golang-jwt/jwt/v5"
	"github.com/spf13/pflag"

	"github.com/org/envoy-control-plane/api"
	"github.com/org/envoy-control-plane/cmd/envoy-control-plane/internal/jwks"
	"github.com/org/envoy-control-plane/cmd/internal/inputfile"
	"github.com/org/envoy-control-plane/internal/envoy/envoyfile"
)

// anyAudience is the --jwks-audience for a provider whose tokens have no audience.
const anyAudience = "*"

// provider is an identity provider, whose tokens the API accepts.
type provider struct {
	url, file        string
	issuer, audience string
	claims           map[string]string
}

func (p *provider) register(flags *pflag.FlagSet) {
	flags.StringVar(&p.url, "jwks-url", "", "JWKS URL of an OIDC identity provider, whose tokens are also accepted; "+
		"must be HTTPS except on loopback, and requires an issuer and an audience")
	flags.StringVar(&p.file, "jwks-file", "", "file with the identity provider's JWKS, as an alternative to --jwks-url")
	flags.StringVar(&p.issuer, "jwks-issuer", "", "required issuer (iss) of the identity provider's tokens (default: --jwt-issuer)")
	flags.StringVar(&p.audience, "jwks-audience", "", "required audience (aud) of the identity provider's tokens: "+
		"the id under which this cluster is registered with the provider, or '*' to accept any (default: --jwt-audience)")
	flags.StringToStringVar(&p.claims, "jwks-claims", nil, "claim mapping for the identity provider's tokens, such "+
		"as groups=roles,name=email; valid keys are groups, role, tenant, fleet and name; name is the user name shown in the "+
		"history (default: name uses the sub claim, and every other key uses the claim of the same name)")
}

func (p *provider) exists() bool { return p.url != "" || p.file != "" }

// providerIssuer and providerAudience return the settings for the provider's tokens, with their defaults.
func (i *Identity) providerIssuer() string   { return cmp.Or(i.provider.issuer, i.JWTIssuer) }
func (i *Identity) providerAudience() string { return cmp.Or(i.provider.audience, i.JWTAudience) }

// checkProvider validates the provider's settings. A provider signs the tokens of all its applications,
// and often of all its customers, with the same keys.
func (i *Identity) checkProvider() []error {
	p := &i.provider
	wrong := checkClaims("--jwks-claims", p.claims)
	if !p.exists() {
		return wrong
	}
	if p.url != "" && p.file != "" {
		wrong = append(wrong, errors.New("--jwks-url: cannot be combined with --jwks-file"))
	}
	if p.url != "" && !isSecureURL(p.url) { // the error omits the URL, which may contain a password
		wrong = append(wrong, errors.New("--jwks-url: must be an https URL, or anybody on the network path could replace "+
			"the keys; http is allowed only for loopback addresses; for a provider without TLS, use --jwks-file"))
	}
	if i.providerIssuer() == "" || p.issuer == "*" {
		wrong = append(wrong, errors.New("--jwks-issuer: required with --jwks-url or --jwks-file, or tokens of other issuers "+
			"with the same keys would be accepted; set it (JWKS_ISSUER) to the exact iss claim of the provider's tokens"))
	}
	if i.providerAudience() == "" {
		wrong = append(wrong, errors.New("--jwks-audience: required with --jwks-url or --jwks-file, or tokens for other "+
			"applications would be accepted; set it (JWKS_AUDIENCE) to the aud claim of the provider's tokens, or to '*' if they have none"))
	}
	return wrong
}

func isSecureURL(text string) bool {
	u, err := url.Parse(text)
	return err == nil && (u.Scheme == "https" || isLoopbackHTTP(u))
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

// Signed says which signed tokens the API accepts.
func (i *Identity) Signed(ctx context.Context, log *slog.Logger) (api.Signed, error) {
	p := &i.provider
	audience := i.providerAudience()
	if p.audience == anyAudience {
		audience = ""
	}
	keys, err := p.keys(ctx, log)
	return api.Signed{
		Secrets: i.JWTSecrets, Issuer: i.JWTIssuer, Audience: i.JWTAudience,
		Provider: api.Provider{Keys: keys, Issuer: i.providerIssuer(), Audience: audience, Claims: claimNames(p.claims)},
		Login:    i.singleSignOn(ctx, log),
	}, err
}

// keys returns how the provider's public keys are found, nil without a provider. The node starts
// even if the provider is down.
func (p *provider) keys(ctx context.Context, log *slog.Logger) (jwt.Keyfunc, error) {
	switch {
	case p.file != "":
		raw, err := inputfile.ReadDocuments(p.file)
		if err != nil {
			return nil, fmt.Errorf("--jwks-file: %w", err)
		}
		if err := envoyfile.CheckJSON(raw); err != nil {
			return nil, fmt.Errorf("--jwks-file: %w", err)
		}
		set, err := jwks.Parse(raw)
		if errors.Is(err, jwks.ErrNoKeys) {
			log.Error("--jwks-file is not a key set, so no token of the identity provider is accepted", "error", err)
			return func(*jwt.Token) (any, error) { return nil, api.ErrKeysUnavailable }, nil
		}
		if err != nil {
			return nil, fmt.Errorf("--jwks-file: %w", err)
		}
		set.LogDropped(log.With("file", p.file), &jwks.Set{})
		return set.Key, nil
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
	if err != nil || !at.IsAbs() {
		return nil, errors.New("not a valid URL") // err would repeat a password in it
	}
	remote := jwks.NewRemote(at, transport, log)
	remote.Refresh(ctx)
	go remote.Run(ctx)
	return func(token *jwt.Token) (any, error) {
		key, err := remote.Key(ctx, token)
		if errors.Is(err, jwks.ErrNotFetched) {
			return nil, api.ErrKeysUnavailable
		}
		return key, err
	}, nil
}
