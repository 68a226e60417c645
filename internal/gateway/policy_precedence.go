package gateway

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

// listenerPolicies are the effective policies of a listener. Each may be nil.
type listenerPolicies struct {
	security, traffic, client *policy
	// skipLogin is set only for a rule.
	skipLogin *policy
}

// policySet has the policies that apply to a rule on a listener: the ClientTrafficPolicy, and for
// the other kinds the most specific policy, followed by the one that it inherits from. Each may be nil.
type policySet [6]*policy

// skipLoginSlot is the position in a [policySet] of the policy that removes the logins of the others.
const skipLoginSlot = 5

// inheritPolicies gives each listener and rule its most specific policy of each kind.
func (b *builder) inheritPolicies() {
	for _, doc := range slices.Concat(b.byKind["Gateway"], b.byKind["ListenerSet"]) {
		for _, l := range b.parents[doc.ID].listeners {
			of := func(kind string) *policy {
				return b.mostSpecific(l.parent.gateway, l.scopes(kind)...)
			}
			l.listenerPolicies = listenerPolicies{
				security: of(policyapi.KindSecurityPolicy), traffic: of(policyapi.KindBackendTrafficPolicy), client: of(policyapi.KindClientTrafficPolicy),
			}
			b.warnOpenListener(l)
			b.validateClients(l)
		}
	}
	for _, p := range b.ports {
		for _, l := range p.serving {
			if own := firstValid(b.clientPolicies(l)); own != nil {
				l.clients, l.clientSettings = clientSpecOf(own), own.extended.client
			}
		}
	}
	b.attachInvalidRoutes()
	for _, r := range b.routeOrder {
		if len(r.listeners) == 0 {
			continue
		}
		for i, name := range r.ruleNames() {
			of := func(kind string) *policy {
				return b.mostSpecific(r.listeners[0].parent.gateway, scope{kind, r.key, name}, scope{kind, r.key, ""})
			}
			own := listenerPolicies{security: of(policyapi.KindSecurityPolicy), traffic: of(policyapi.KindBackendTrafficPolicy)}
			if own.security.exemptsRedirect() && (i >= len(r.rules) || r.rules[i].filters.redirect == nil) {
				own.security = nil
			}
			if p := b.claims[scope{policyapi.KindSecurityPolicy, r.key, name}]; p.skipsLogin() {
				own.skipLogin = p
			}
			r.policies = append(r.policies, own)
			for _, l := range r.listeners {
				b.inherit(r, l, own.security, l.security)
				b.inherit(r, l, own.traffic, l.traffic)
			}
		}
		b.closeOnForeignListeners(r)
	}
}

// scopes returns where the policies of a listener can be, with the most specific first. The listener for an
// Ingress's host replaces the Gateway's HTTPS listener there, and so must not escape its policies. Nor must an
// alias escape those of the main name, or a site :PORT those of the listener that it has joined.
func (l *listener) scopes(kind string) []scope {
	p, gw := l.parent, l.parent.gateway
	scopes := append(make([]scope, 0, 4), scope{kind, p.key, string(l.Name)})
	if main := l.aliasOf(); main != nil {
		scopes = append(scopes, scope{kind, p.key, string(main.Name)})
	}
	scopes = append(scopes, scope{kind, p.key, ""})
	if shared := cmp.Or(l.standsInFor(), l.joined()); shared != nil {
		scopes = append(scopes, scope{kind, gw.key, string(shared.Name)})
	}
	return append(scopes, scope{kind, gw.key, ""})
}

// belongsToSite reports whether a policy holds the options of "ecpctl expose".
func (p *policy) belongsToSite() bool { return p.object.GetLabels()[policyapi.LabelExposePolicy] != "" }

// exemptsRedirect reports whether a policy, which may be nil, is the empty one that a site has for its
// redirect to HTTPS. The user has not chosen to opt out, so it must not open a rule that they add there.
func (p *policy) exemptsRedirect() bool {
	return p != nil && p.belongsToSite() && len(p.settings) == 0 && p.invalid == ""
}

// mostSpecific returns the first policy that is in force in the scopes, or nil.
func (b *builder) mostSpecific(gw *gateway, scopes ...scope) (winner *policy) {
	for _, s := range scopes {
		switch p := b.claims[s]; {
		case !p.inForce() || p == winner || p.skipsLogin() || p.inheritsClients():
		case winner == nil:
			winner = p
		default:
			b.override(gw, winner, p)
			return winner
		}
	}
	return winner
}

// inherit relates the policy of a rule to that of a listener. Both may be nil.
func (b *builder) inherit(r *route, l *listener, own, inherited *policy) {
	switch {
	case own == nil || inherited == nil || own == inherited:
	case own.merges:
		b.checkMerge(own, inherited)
	default:
		b.override(l.parent.gateway, own, inherited)
		inherited = nil
	}
	if own != nil && own.merges {
		b.checkInheritedProviders(own, inherited)
	}
	for _, p := range []*policy{own, inherited} {
		if p != nil && (len(p.routes) == 0 || p.routes[len(p.routes)-1] != r) {
			p.routes = append(p.routes, r)
		}
	}
}

// override records that a more specific policy replaces another one for some of its traffic.
func (b *builder) override(gw *gateway, winner, loser *policy) {
	loser.noteOverride(gw.id, winner.id)
	if len(winner.settings) == 0 && !winner.merges || winner.invalid != "" { // an empty policy opts out on purpose
		return
	}
	// The user may not know that the options of a site are a policy, so the loss of any of them counts.
	ofSite := loser.belongsToSite()
	var dropped []string
	for _, s := range loser.settings {
		if (s.restricts() || ofSite) && winner.setting(s.name) == nil && (!s.isLogin() || !slices.ContainsFunc(winner.settings, (*setting).isLogin)) {
			dropped = append(dropped, s.field)
		}
	}
	if dropped == nil || !winner.once(loser.id) {
		return
	}
	advice := "or set mergeType if it targets routes"
	if winner.merges {
		advice = "since mergeType inherits only from the policies of listeners"
	}
	detail := fmt.Sprintf("%s replaces %s on its targets, which lose its %s; repeat that in the more specific policy, %s",
		winner.id, loser.id, strings.Join(dropped, " and "), advice)
	b.problems = append(b.problems, Problem{
		Location: specOf(winner.id), Severity: Warning, Detail: detail,
		Converse: &Problem{Location: specOf(loser.id), Severity: Warning, Detail: detail},
	})
}

func (s *setting) isLogin() bool { return s.restricts() && s.name != policyapi.FeatureAuthorization }

// checkMerge rejects a policy with a setting that cannot be combined with an inherited one.
func (b *builder) checkMerge(own, inherited *policy) {
	if !own.once("merge with " + inherited.id) {
		return
	}
	for _, s := range own.settings {
		for _, other := range inherited.settings {
			if s.name == other.name || s.excludes(other) || other.excludes(s) {
				b.rejectField(own, s.location(),
					"%s cannot be merged with the %s of %s; remove one of them, or mergeType", s.field, other.field, inherited.id)
			}
		}
	}
}

// excludes repeats the rule of the schema for the settings of different policies.
func (s *setting) excludes(other *setting) bool {
	if s.prefersNearest() {
		return other.hashes
	}
	return (s.name == policyapi.FeatureBasicAuth || s.name == policyapi.FeatureAPIKey) &&
		(other.credentials != nil || other.name == policyapi.FeatureOIDC)
}

// policiesOf returns the policies of a route's rule on a listener.
func policiesOf(l *listener, r *route, rule int) (set policySet) {
	if p := r.closedBy[l]; p != nil {
		return policySet{p}
	}
	var own listenerPolicies
	if rule < len(r.policies) {
		own = r.policies[rule]
	}
	choose := func(own, inherited *policy) (*policy, *policy) {
		if !own.inForce() {
			return inherited, nil
		}
		if !own.merges {
			return own, nil
		}
		return own, inherited
	}
	set[0], set[1] = choose(own.security, l.security)
	set[2], set[3] = choose(own.traffic, l.traffic)
	set[4] = l.client
	if own.skipLogin != nil && (set[0].hasLogin() || set[1].hasLogin()) {
		set[skipLoginSlot] = own.skipLogin
	}
	return set
}

// protector returns a SecurityPolicy in the set that keeps clients out, or nil.
func (set policySet) protector() *policy {
	for _, p := range set[:2] {
		if p != nil && (p.invalid != "" || slices.ContainsFunc(p.settings, (*setting).restricts)) {
			return p
		}
	}
	return nil
}

// httpOnly returns the first setting of a SecurityPolicy that cannot protect a TCP connection, or nil.
func (p *policy) httpOnly() *setting {
	if i := slices.IndexFunc(p.settings, (*setting).isLogin); i >= 0 {
		return p.settings[i]
	}
	return nil
}

// warnOpenListener warns about a listener that its SecurityPolicy cannot protect.
func (b *builder) warnOpenListener(l *listener) {
	p := l.security
	if p == nil || l.Protocol == gatewayv1.HTTPProtocolType || l.Protocol == gatewayv1.HTTPSProtocolType {
		return
	}
	s, reason := p.httpOnly(), "only authorization rules with clientCIDRs apply"
	if l.Protocol == gatewayv1.UDPProtocolType {
		s, reason = cmp.Or(s, p.setting(policyapi.FeatureAuthorization)), "no SecurityPolicy applies"
	}
	if s != nil && p.once(string(l.Protocol)) {
		detail := fmt.Sprintf("the %s of %s does not protect listener %s of %s: with the protocol %s, %s",
			s.field, p.id, l.Name, l.parent.id, l.Protocol, reason)
		b.problems = append(b.problems, Problem{
			Location: specOf(p.id).field(s.field), Severity: Warning, Detail: detail,
			Converse: &Problem{Location: l.at, Severity: Warning, Detail: detail},
		})
	}
}
