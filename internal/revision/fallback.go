package revision

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"iter"
	"slices"
	"strings"
	"sync"
	"weak"

	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	matcherv3 "github.com/envoyproxy/go-control-plane/envoy/type/matcher/v3"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/envoy/encoded"
	"github.com/org/envoy-control-plane/internal/gateway/generated"
	"github.com/org/envoy-control-plane/internal/gateway/kinds"
	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

// The prefixes of document IDs.
const (
	securityPolicies = policyapi.KindSecurityPolicy + "/"
	clientPolicies   = policyapi.KindClientTrafficPolicy + "/"
	trafficPolicies  = policyapi.KindBackendTrafficPolicy + "/"
)

// maxComparisons covers the revisions that a fleet serves at one time.
const maxComparisons = 4

// Fallbacks compares the revisions of one fleet. It keeps the latest results, because a comparison
// decodes the routes and listeners that differ. The zero value is ready for concurrent use.
type Fallbacks struct {
	mu      sync.Mutex
	results map[comparison]bool
}

// comparison does not keep its revisions in memory.
type comparison struct{ r, fallback weak.Pointer[fsm.Revision] }

// HasNewAccessRules reports whether a revision's policies or fixed responses may refuse requests that
// a fallback admits. A proxy that is assigned such a revision must not start from the fallback. Any
// other change keeps the fallback, which protects against a revision that breaks proxies. It reports
// false if either is nil.
func (f *Fallbacks) HasNewAccessRules(r, fallback *fsm.Revision) bool {
	if r == nil || fallback == nil || r.SameType(fallback, fsm.TypeDocument) {
		return false
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	pair := comparison{weak.Make(r), weak.Make(fallback)}
	result, known := f.results[pair]
	if !known {
		if f.results == nil || len(f.results) == maxComparisons {
			f.results = map[comparison]bool{}
		}
		result = hasNewPolicies(r, fallback) || hasNewBlocks(r, fallback)
		f.results[pair] = result
	}
	return result
}

func hasNewPolicies(r, fallback *fsm.Revision) bool {
	hasPolicies := false
	for _, kind := range []string{securityPolicies, clientPolicies} {
		for policy, old := range pairs(r, fallback, fsm.TypeDocument, kind) {
			hasPolicies = true
			if differ(policy, old) && (kind == securityPolicies || identifiesClients(policy) || identifiesClients(old)) {
				return true
			}
		}
	}
	// The annotations of an Ingress, and their defaults on its Gateway, stand for policies.
	for _, kind := range []string{kinds.Ingress + "/", "Gateway/"} {
		for doc, old := range pairs(r, fallback, fsm.TypeDocument, kind) {
			hasPolicies = hasPolicies || kind != "Gateway/"
			if differ(doc, old) && generated.StoredAccessRules(doc.GetBody()) != "" {
				return true
			}
		}
	}
	// Labels, parents and more specific policies decide where a policy applies. Their combined effect
	// shows only in the generated resources.
	return hasPolicies && (protectsMore(r, fallback, fsm.TypeRoute, encoded.TableHosts, protectedHosts) ||
		protectsMore(r, fallback, fsm.TypeListener, encoded.ListenerChains, protectedChains))
}

// pairs yields the resources whose names have a prefix, each with its version in the fallback or nil.
func pairs(r, fallback *fsm.Revision, url, prefix string) iter.Seq2[*fsmpb.Resource, *fsmpb.Resource] {
	return func(yield func(res, old *fsmpb.Resource) bool) {
		for res := range r.ResourcesAfter(url, prefix) {
			old, _ := fallback.Resource(url, res.GetName())
			if !strings.HasPrefix(res.GetName(), prefix) || !yield(res, old) {
				return
			}
		}
	}
}

func differ(a, b *fsmpb.Resource) bool { return !bytes.Equal(a.GetHash(), b.GetHash()) }

// identifiesClients reports whether a ClientTrafficPolicy, which may be nil, asks for certificates, or
// sets the source of the address that rules check.
func identifiesClients(policy *fsmpb.Resource) bool {
	fields := []string{`"clientIPDetection"`, `"proxyProtocol"`, `"enableProxyProtocol"`, `"clientValidation"`}
	return slices.ContainsFunc(fields, func(field string) bool {
		return bytes.Contains(policy.GetBody(), []byte(field))
	})
}

// digests identifies the protected parts of a resource.
type digests map[[sha256.Size]byte]bool

// protectsMore reports whether a generated resource has a protected part that the fallback lacks. The parts
// are the items of a repeated field.
func protectsMore(r, fallback *fsm.Revision, url string, field protowire.Number, protected func(items [][]byte) digests) bool {
	for res, old := range pairs(r, fallback, url, fsm.GeneratedPrefix) {
		if !differ(res, old) {
			continue
		}
		// The fallback has the unchanged items, so only the others are decoded.
		oldItems := encoded.All(old.GetBody(), field)
		_, added := ChangedItems(oldItems, encoded.All(res.GetBody(), field))
		candidates := protected(added)
		if len(candidates) == 0 {
			continue
		}
		before := protected(oldItems)
		for part := range candidates {
			if !before[part] {
				return true
			}
		}
	}
	return false
}

// protectedHosts identifies each virtual host that has a protected route by the matches and policies of
// all its routes, since narrowing an open route passes requests to a protected one.
func protectedHosts(hosts [][]byte) digests {
	out := digests{}
	for _, body := range hosts {
		var host routev3.VirtualHost
		_ = proto.Unmarshal(body, &host) // the translator has encoded it
		if !slices.ContainsFunc(host.GetRoutes(), isProtected) {
			continue
		}
		text := fmt.Appendf(nil, "%q", host.GetDomains())
		for _, route := range host.GetRoutes() {
			d := generated.PoliciesOf(route.GetMetadata())
			ids := slices.DeleteFunc(d.Policies, func(id string) bool { return strings.HasPrefix(id, trafficPolicies) })
			text = fmt.Appendf(text, "%q %q %q", encoded.Marshal(route.GetMatch()), ids, d.Invalid)
		}
		out[sha256.Sum256(text)] = true
	}
	return out
}

func isProtected(route *routev3.Route) bool {
	isGuard := func(m *matcherv3.FilterStateMatcher) bool { return m.GetKey() == policyapi.PolicyFiltersState }
	return slices.ContainsFunc(route.GetMatch().GetFilterState(), isGuard) || generated.PoliciesOf(route.GetMetadata()).Invalid != ""
}

// protectedChains identifies the filter chains for TCP and TLS that have address rules, or that have no
// filters, as with an invalid policy.
func protectedChains(chains [][]byte) digests {
	out := digests{}
	for _, body := range chains {
		var chain listenerv3.FilterChain
		_ = proto.Unmarshal(body, &chain) // the translator has encoded it
		first := chain.GetFilters()[:min(len(chain.GetFilters()), 1)]
		if len(first) == 0 || first[0].GetName() == generated.AuthorizationFilter {
			protection := &listenerv3.FilterChain{FilterChainMatch: chain.GetFilterChainMatch(), Filters: first}
			out[sha256.Sum256(encoded.Marshal(protection))] = true
		}
	}
	return out
}
