package controller

import (
	"context"
	"sync"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/gateway/oidcdiscovery"
)

// rediscoverEvery is how often OIDC discovery is repeated, and rediscoverAfterError how soon after a failure.
const rediscoverEvery, rediscoverAfterError = time.Hour, 30 * time.Second

// discovery holds the endpoints of OIDC providers. It has its own queue, whose items are issuers, so
// that a slow provider delays no fleet.
type discovery struct {
	queue *queue
	// results has a discovered for each issuer.
	results sync.Map
}

type discovered struct {
	// provider is the result of the last success, at the time fetched.
	provider wire.OIDCProvider
	fetched  time.Time
	// problem is the error of the last attempt.
	problem string
}

func (d *discovery) result(issuer string) (_ discovered, tried bool) {
	value, tried := d.results.Load(issuer)
	result, _ := value.(discovered)
	return result, tried
}

func issuerID(issuer string) string { return "Issuer/" + issuer }

// discover fetches the endpoints of an issuer for as long as a fleet depends on it.
func (l *leader) discover(ctx context.Context, issuer string) error {
	ids, used := []string{issuerID(issuer)}, false
	for _, f := range l.allFleets() {
		used = used || f.dependsOn(ids)
	}
	if !used {
		l.discovery.results.Delete(issuer)
		return nil
	}
	result, _ := l.discovery.result(issuer)
	provider, err := oidcdiscovery.Client{Guard: true}.Fetch(ctx, issuer)
	next, after := discovered{provider: provider, fetched: time.Now()}, rediscoverEvery
	if err != nil {
		l.Log.Warn("cannot discover an OIDC provider; fleets keep any earlier endpoints", "error", err)
		next, after = result, rediscoverAfterError
		// The first error stays. Its successors may differ in a port, and each would create a revision.
		if next.problem == "" {
			next.problem = err.Error()
		}
	}
	l.discovery.results.Store(issuer, next)
	l.discovery.queue.AddAfter(issuer, after)
	for _, f := range l.allFleets() {
		if next != result && f.dependsOn(ids) {
			f.wake()
		}
	}
	return nil
}

// discoveryProblem says why a policy lacks usable endpoints, or returns "".
func (f *fleet) discoveryProblem(v *view, o *object) string {
	p := policyOf(o)
	if p.issuer == "" {
		return ""
	}
	v.seen[issuerID(p.issuer)] = nil // records the dependency
	result, tried := f.discovery.result(p.issuer)
	if !tried {
		f.discovery.queue.Add(p.issuer)
	}
	switch recorded := policyOf(f.base[o.id]); {
	case !result.fetched.IsZero():
		e := result.provider
		v.providers[p.issuer] = result
		if p.ownBackend {
			return ""
		}
		return f.ExternalHosts.checkURLs(e.AuthorizationEndpoint, e.TokenEndpoint, e.EndSessionEndpoint, e.JWKSURI)
	case recorded.issuer == p.issuer && recorded.ownBackend == p.ownBackend:
		return "" // the fleet has endpoints, and the provider may be behind this very fleet
	case tried:
		return result.problem
	case recorded.invalid != "":
		return recorded.invalid
	}
	return "OIDC discovery has not finished yet"
}

// unsentProviders returns the results of discovery that a write must include: those that are new,
// and those of the policies that differ from the stored ones.
func (f *fleet) unsentProviders(target documents) (providers map[string]wire.OIDCProvider) {
	for id := range f.plan.view.policies {
		issuer := policyOf(target[id]).issuer
		result, found := f.plan.view.providers[issuer]
		if !found || result.fetched.Equal(f.sentProviders[issuer]) && same(target[id], f.stored[id]) {
			continue
		}
		if providers == nil {
			providers = map[string]wire.OIDCProvider{}
		}
		providers[issuer] = result.provider
	}
	return providers
}

// markProvidersSent records the results of discovery that the fleet's plan was made with.
func (f *fleet) markProvidersSent() {
	f.sentProviders = map[string]time.Time{}
	for issuer, result := range f.plan.view.providers {
		f.sentProviders[issuer] = result.fetched
	}
}
