package config

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/netip"
	"net/url"
	"strings"

	"github.com/golang-jwt/jwt/v5"
	"github.com/spf13/pflag"

	"github.com/org/envoy-control-plane/api"
	"github.com/org/envoy-control-plane/cmd/internal/inputfile"
)

// login holds the settings for single sign-on.
type login struct {
	issuer, clientID     string
	secretFile, caFile   string
	scopes, redirectURIs []string
	claims               map[string]string

	// Set by readLogin.
	secret string
	roots  *x509.CertPool // nil for the system roots
}

func (l *login) register(flags *pflag.FlagSet) {
	flags.StringVar(&l.issuer, "oidc-issuer", "", "issuer URL of the OIDC provider with which users sign in to the "+
		"console and ecpctl (default: no single sign-on)")
	flags.StringVar(&l.clientID, "oidc-client-id", "", "client ID under which this cluster is registered with --oidc-issuer")
	flags.StringVar(&l.secretFile, "oidc-client-secret-file", "", "file with the client secret, if the provider "+
		"requires one; alternatively, set OIDC_CLIENT_SECRET (default: a public client)")
	flags.StringVar(&l.caFile, "oidc-ca", "", "CA bundle for verifying --oidc-issuer, in addition to the system trust store")
	flags.StringSliceVar(&l.scopes, "oidc-scopes", nil, "scopes to request in addition to openid, comma-separated "+
		"(default: those of profile, email, groups and offline_access that the provider supports)")
	flags.StringToStringVar(&l.claims, "oidc-claims", nil, "claim mapping for the ID tokens of --oidc-issuer, in the "+
		"format of --jwks-claims; no claim grants a role unless role is mapped (default: name=email, and --jwks-claims "+
		"if --jwks-issuer is the same)")
	flags.StringSliceVar(&l.redirectURIs, "oidc-cli-redirect-uris", []string{"http://localhost:8085/callback"},
		"loopback redirect URIs that are registered for ecpctl login, comma-separated; ecpctl uses the first one "+
			"whose port is free, and port 0 means any port")
}

// readLogin validates the settings for single sign-on and reads their files.
func (i *Identity) readLogin(getenv func(string) string) []error {
	l := &i.login
	if l.issuer == "" {
		if l.clientID+l.secretFile+l.caFile != "" {
			return []error{errors.New("--oidc-issuer: required by the other --oidc settings")}
		}
		return nil
	}
	wrong := checkClaims("--oidc-claims", l.claims)
	if u, err := url.Parse(l.issuer); err != nil || u.Hostname() == "" || u.User != nil || u.RawQuery+u.Fragment != "" ||
		u.Scheme != "https" && !isLoopbackHTTP(u) {
		wrong = append(wrong, errors.New("--oidc-issuer: must be an https URL without credentials or a query; "+
			"http is allowed only for loopback addresses"))
	} else if issuer, _, found := strings.Cut(l.issuer, "/.well-known/"); found {
		wrong = append(wrong, fmt.Errorf("--oidc-issuer: must be the issuer, not its discovery document; use %s", issuer))
	}
	if l.clientID == "" {
		wrong = append(wrong, errors.New("--oidc-client-id: required with --oidc-issuer"))
	}
	for _, uri := range l.redirectURIs {
		if u, err := url.Parse(uri); err != nil || !isLoopbackHTTP(u) || u.Port() == "" {
			wrong = append(wrong, fmt.Errorf("--oidc-cli-redirect-uris: %q must be an http URL with a loopback host and a port", uri))
		}
	}
	l.secret = strings.TrimSpace(getenv("OIDC_CLIENT_SECRET"))
	if l.secretFile != "" {
		raw, err := i.readPrivate("--oidc-client-secret-file", l.secretFile)
		if err == nil {
			raw, err = inputfile.Decode(raw)
		}
		if l.secret = strings.TrimSpace(string(raw)); err == nil && l.secret == "" {
			err = fmt.Errorf("%s is empty", l.secretFile)
		}
		if err != nil {
			wrong = append(wrong, fmt.Errorf("--oidc-client-secret-file: %w", err))
		}
	}
	if err := l.readCA(); err != nil {
		wrong = append(wrong, fmt.Errorf("--oidc-ca: %w", err))
	}
	return wrong
}

func isLoopbackHTTP(u *url.URL) bool {
	address, _ := netip.ParseAddr(u.Hostname()) // the zero address is not loopback
	return u.Scheme == "http" && (u.Hostname() == "localhost" || address.IsLoopback())
}

func (l *login) readCA() error {
	if l.caFile == "" {
		return nil
	}
	raw, err := inputfile.ReadDocuments(l.caFile)
	if err != nil {
		return err
	}
	if l.roots, err = x509.SystemCertPool(); err != nil {
		l.roots = x509.NewCertPool()
	}
	if !l.roots.AppendCertsFromPEM(raw) {
		return fmt.Errorf("%s contains no PEM certificate", l.caFile)
	}
	return nil
}

// singleSignOn returns the API's settings. The provider's keys are refreshed until ctx ends.
func (i *Identity) singleSignOn(ctx context.Context, log *slog.Logger) api.Login {
	l := &i.login
	if l.issuer == "" {
		return api.Login{}
	}
	transport := http.DefaultTransport.(*http.Transport).Clone() //nolint:forcetypeassert // as net/http documents
	transport.TLSClientConfig = &tls.Config{RootCAs: l.roots, MinVersion: tls.VersionTLS12}
	claims := claimNames(l.claims)
	// Tokens that --jwks-url or --jwks-file already accepts from this provider keep their meaning.
	issuer := i.providerIssuer()
	if len(l.claims) == 0 && i.provider.exists() && strings.TrimSuffix(issuer, "/") == strings.TrimSuffix(l.issuer, "/") {
		claims = claimNames(i.provider.claims)
		claims.Role = cmp.Or(claims.Role, "role")
	}
	claims.Name = cmp.Or(claims.Name, "email")
	return api.Login{
		Issuer: l.issuer, ClientID: l.clientID, ClientSecret: l.secret, RedirectURIs: l.redirectURIs, Claims: claims,
		Scopes: strings.Fields(strings.Join(l.scopes, " ")), Transport: transport,
		Keys: func(jwksURL string) (jwt.Keyfunc, error) { return remoteKeys(ctx, log, jwksURL, transport) },
	}
}
