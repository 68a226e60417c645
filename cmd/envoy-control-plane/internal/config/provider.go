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
			set = &jwks.Set{}
		} else if err != nil {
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
	if at.Scheme == "http" && !isLoopbackHTTP(at) {
		log.Warn("the identity provider's keys are fetched over plain HTTP, so anybody on the network path "+
			"can replace them and sign tokens; use https", "url", at.Redacted())
	}
	remote := jwks.NewRemote(at, transport, log)
	remote.Refresh(ctx)
	go remote.Run(ctx)
	return func(token *jwt.Token) (any, error) { return remote.Key(ctx, token) }, nil
}
