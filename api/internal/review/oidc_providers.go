package review

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"iter"
	"maps"
	"net"
	"net/url"
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/api/internal/fleetstate"
	"github.com/org/envoy-control-plane/api/internal/revert"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/gateway"
	"github.com/org/envoy-control-plane/internal/gateway/oidcdiscovery"
	"github.com/org/envoy-control-plane/internal/site"
)

// movedProviders finds the OIDC providers whose endpoints move to another host. A fleet records a provider
// once, so a write for one site also decides where the other sites send their users and client secrets.
func (r *Review) movedProviders(context.Context) ([]wire.FieldError, error) {
	var details []string
	for issuer, moves := range r.providerMoves() {
		details = append(details, fmt.Sprintf("the OIDC provider %s moves %s; this affects the logins and client secrets of %s; "+
			"unless the provider has really moved, restore its endpoints and replace any secret that was sent there",
			issuer, moves, sitesOfIssuer(r.to, issuer, nil)))
	}
	return list(wire.CodeProviderMoved, details, "further OIDC providers move"), nil
}

// providersMovedForOthers is like movedProviders, for the sites that the write does not mention.
func (r *Review) providersMovedForOthers(context.Context) ([]wire.FieldError, error) {
	named := r.change.Named
	var details []string
	for issuer, moves := range r.providerMoves() {
		if sites := sitesOfIssuer(r.to, issuer, slices.Concat(named.Written, named.Listed)); sites != "" {
			details = append(details, fmt.Sprintf("the OIDC provider %s would move %s, which also redirects the logins and "+
				"client secrets of %s; correct its endpoints, or if it has really moved, use force", issuer, moves, sites))
		}
	}
	return list(wire.CodeProviderMoved, details, "further OIDC providers would move"), nil
}

// providerMoves yields the issuers whose endpoints move, each with the result of describeMoves.
func (r *Review) providerMoves() iter.Seq2[string, string] {
	return func(yield func(issuer, moves string) bool) {
		if r.from == r.to {
			return
		}
		before := gateway.OIDCProviders(revert.Inputs(r.from), nil)
		after := gateway.OIDCProviders(revert.Inputs(r.to), nil)
		for _, issuer := range slices.Sorted(maps.Keys(after)) {
			moves := describeMoves(before[issuer], after[issuer])
			if moves != "" && !yield(issuer, moves) {
				return
			}
		}
	}
}

// describeMoves names the old and new hosts of the endpoints that both versions have, or returns "".
func describeMoves(before, after wire.OIDCProvider) string {
	var moves []string
	endpoints := map[string][]string{}
	for _, e := range []struct{ name, from, to string }{
		{"authorization_endpoint", before.AuthorizationEndpoint, after.AuthorizationEndpoint},
		{"token_endpoint", before.TokenEndpoint, after.TokenEndpoint},
		{"end_session_endpoint", before.EndSessionEndpoint, after.EndSessionEndpoint},
		{"jwks_uri", before.JWKSURI, after.JWKSURI},
	} {
		from, to := serverOf(e.from), serverOf(e.to)
		if from == "" || to == "" || from == to {
			continue
		}
		move := "from " + from + " to " + to
		if endpoints[move] == nil {
			moves = append(moves, move)
		}
		endpoints[move] = append(endpoints[move], e.name)
	}
	for i, move := range moves {
		moves[i] = fmt.Sprintf("%s (%s)", move, strings.Join(endpoints[move], ", "))
	}
	return strings.Join(moves, " and ")
}

// serverOf returns the host of a URL, or "". It includes any port but 443, which may be another server.
func serverOf(endpoint string) string {
	u, err := url.Parse(endpoint)
	if err != nil || u.Host == "" {
		return ""
	}
	host := strings.TrimSuffix(strings.ToLower(u.Hostname()), ".")
	port := u.Port()
	if u.Scheme == "http" {
		port = cmp.Or(port, "80")
	}
	if port == "" || port == "443" {
		return host
	}
	return net.JoinHostPort(host, port)
}

// sitesOfIssuer lists the sites whose policies use an issuer's recorded endpoints, or returns "". It skips
// the policies whose IDs are in except.
func sitesOfIssuer(rev *fsm.Revision, issuer string, except []string) string {
	var sites []string
	documents := fleetstate.Documents(rev)
	for res := range rev.Resources(fsm.TypeDocument) {
		id := res.GetName()
		if !strings.HasPrefix(id, "SecurityPolicy/") || slices.Contains(except, id) {
			continue
		}
		if slices.Contains(oidcdiscovery.Issuers([]json.RawMessage{documents(id)}), issuer) {
			sites = append(sites, site.PolicySites(id, documents)...)
		}
	}
	slices.Sort(sites)
	sites = slices.Compact(sites)
	if more := len(sites) - maxFindings; more > 0 {
		sites = append(sites[:maxFindings], fmt.Sprintf("and %d more", more))
	}
	return strings.Join(sites, ", ")
}
