package site

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

// idTokenProvider is the name of the JWT provider that verifies the ID token.
const idTokenProvider = "expose"

// EveryAccount is the item of oidc_allow that admits every account of the provider. It is stored as the
// absence of a check.
const EveryAccount = "*"

// oidcAllowOption admits only the accounts whose ID token has one of some claims. Its JWT provider
// repeats the settings of oidcOption, so it is also written when those change.
func oidcAllowOption() option {
	return option{
		fields: []string{"oidc_allow", "oidc_issuer", "oidc_client_id", "oidc_providers"}, kind: security, path: "jwt",
		normalize: func(patch *wire.SitePatch, fail failFunc) {
			slices.Sort(patch.OIDCAllow)
			patch.OIDCAllow = slices.Compact(patch.OIDCAllow)
			if AllowsEveryAccount(patch.OIDCAllow) {
				return
			}
			for _, item := range patch.OIDCAllow {
				if item == EveryAccount {
					fail("oidc_allow", "cannot combine *, which admits every account, with other items")
				} else if claim, value, _ := strings.Cut(item, "="); claim == "" || value == "" {
					fail("oidc_allow", "must have the form CLAIM=VALUE, such as email=ann@example.com, not %.60q", item)
				} else if strings.HasPrefix(value, "*") {
					fail("oidc_allow", "compares whole values, so %.60q cannot have a wildcard; for a domain, use email=@example.com", item)
				} else if domain, ok := strings.CutPrefix(item, "email=@"); ok && (domain == "" || domain[0] == '.' || strings.ContainsAny(domain, "*@, ")) {
					fail("oidc_allow", "needs exactly one domain, as in email=@example.com, not %.60q", item)
				}
			}
		},
		read: func(_ site, from object, to *wire.SiteSpec) {
			to.OIDCAllow = allowedClaims(from)
			if to.OIDCAllow == nil && checksNoAccount(from) {
				to.OIDCAllow = []string{EveryAccount}
			}
		},
		write: (*Plan).writeOIDCAllow,
	}
}

// AllowsEveryAccount reports whether a value of oidc_allow is [EveryAccount].
func AllowsEveryAccount(items []string) bool { return slices.Equal(items, []string{EveryAccount}) }

// checksNoAccount reports whether a policy has an OIDC login, and no provider that could check claims.
func checksNoAccount(policy object) bool { return policy["oidc"] != nil && policy["jwt"] == nil }

// checkEveryAccountIsMeant refuses a new issuer whose accounts would all be admitted, unless the patch says so.
// At a public provider, anybody can create an account.
func (p *Plan) checkEveryAccountIsMeant(policy object) error {
	issuer := get[string](policy, "oidc", "provider", "issuer")
	isNewIssuer := issuer != Issuer(p.before.host, p.before.Lookup)
	if !isNewIssuer || !checksNoAccount(policy) || AllowsEveryAccount(p.patch.OIDCAllow) {
		return nil
	}
	return invalid("oidc_allow", "every account of the provider %s could sign in; list the allowed accounts, "+
		"as in email=@example.com, or allow '*' to admit all of them", issuer)
}

func allowedClaims(policy object) (items []string) {
	for _, r := range ownRules(policy) {
		for _, claim := range list(get[object](r, "principal", "jwt"), "claims") {
			for _, value := range texts(claim, "values") {
				items = append(items, get[string](claim, "name")+"="+value)
			}
		}
	}
	slices.Sort(items)
	return slices.Compact(items)
}

func (p *Plan) writeOIDCAllow(to object) error {
	old, oidc := allowedClaims(to), get[object](to, "oidc")
	items := p.patch.OIDCAllow
	if items == nil && !p.resets("oidc_allow") && !p.resets("oidc_issuer") {
		items = old
	}
	if oidc == nil && items != nil {
		return invalid("oidc_issuer", "only a site with OIDC can check claims")
	}
	if AllowsEveryAccount(items) {
		items = nil
	}
	// Stored rules must not start to admit more accounts because another option changes.
	if !slices.Equal(items, old) || slices.ContainsFunc(p.patch.OIDCAllow, needsAccountSettings) {
		writeClaimRules(to, items)
	}
	providers := list(get[object](to, "jwt"), "providers")
	i := slices.IndexFunc(providers, func(x object) bool { return x["name"] == idTokenProvider })
	if items == nil {
		if i >= 0 {
			at(to, "jwt")["providers"] = slices.Delete(providers, i, i+1)
		}
		if i >= 0 && len(providers) == 1 {
			delete(to, "jwt")
		}
		return p.checkEveryAccountIsMeant(to)
	}
	if i < 0 {
		i, providers = len(providers), append(providers, object{"name": idTokenProvider})
		at(to, "jwt")["providers"] = providers
	}
	if slices.ContainsFunc(items, isGroup) {
		p.requestGroups(oidc, providers[i], !slices.ContainsFunc(old, isGroup))
	}
	return p.verifyIDToken(oidc, providers[i])
}

func isGroup(item string) bool { return strings.HasPrefix(item, "groups=") }

// requestGroups decides on the scope for a site's first group, and for a new issuer. Many providers omit the
// claim without it, and others refuse the sign-in with it. The user may have edited the scopes since.
func (p *Plan) requestGroups(oidc, provider object, first bool) {
	issuer, scopes := get[string](oidc, "provider", "issuer"), texts(oidc, "scopes")
	moved, i := provider["issuer"] != nil && provider["issuer"] != issuer, slices.Index(scopes, "groups")
	switch unlisted := p.patch.OIDCProviders[issuer].NoGroupsScope; {
	case unlisted && i >= 0 && !moved:
		p.notice("oidc_allow", "the provider does not list the scope groups; if it refuses sign-ins, remove that from spec.oidc.scopes of %s",
			p.after.id(security))
	case !first && !moved:
	case unlisted:
		if i >= 0 {
			oidc["scopes"] = slices.Delete(scopes, i, i+1)
		}
		p.notice("oidc_allow", "the provider does not list the scope groups, so it is not requested; make sure that ID tokens have that claim")
	case i < 0:
		oidc["scopes"] = append(scopes, "groups")
	}
}

// needsAccountSettings reports whether [policyapi.AccountSettings] can change what a CLAIM=VALUE matches.
func needsAccountSettings(item string) bool {
	claim, value, isClaim := strings.Cut(item, "=")
	if !isClaim {
		return false
	}
	return claim == policyapi.EmailClaim || strings.Contains(claim, ".") || value == "true" || value == "false" || strings.Trim(value, "-0123456789") == ""
}

// writeClaimRules uses the annotation only if necessary, so that other policies stay portable.
func writeClaimRules(to object, items []string) {
	provider := idTokenProvider
	_, unreadable := to[settingsField].(string)
	if !unreadable && slices.ContainsFunc(items, needsAccountSettings) {
		provider, at(to, settingsField)["accounts"] = policyapi.SettingsMarker, object{"provider": idTokenProvider}
	}
	setOwnRules(to, claimRules(provider, items, allowedNetworks(to)))
	marked := func(r object) bool { return get[string](r, "principal", "jwt", "provider") == policyapi.SettingsMarker }
	if !slices.ContainsFunc(list(get[object](to, "authorization"), "rules"), marked) {
		delete(get[object](to, settingsField), "accounts")
	}
}

// claimRules returns the rules that admit a client from the networks with any of the claims.
// email_verified names nobody, so beside other claims it is a further condition of each rule.
func claimRules(provider string, items, networks []string) (rules []object) {
	add := func(name string, principal object) {
		if networks != nil {
			principal["clientCIDRs"] = networks
		}
		rules = append(rules, object{"name": name, "action": "Allow", "principal": principal})
	}
	claims := map[string][]string{}
	for _, item := range items {
		claim, value, _ := strings.Cut(item, "=")
		claims[claim] = append(claims[claim], value)
	}
	var conditions []object
	// Without the account settings, the condition would deny every token in which the claim is a boolean.
	// The claim then gets its own rules, which the translator turns into a condition.
	if values := claims[policyapi.EmailVerifiedClaim]; values != nil && provider == policyapi.SettingsMarker {
		conditions = []object{{"name": policyapi.EmailVerifiedClaim, "valueType": "String", "values": values}}
		delete(claims, policyapi.EmailVerifiedClaim)
	}
	addClaims := func(required []object) {
		add(fmt.Sprintf("%s%d", policyapi.SiteClaimRulePrefix, len(rules)), object{"jwt": object{"provider": provider, "claims": required}})
	}
	if conditions != nil && len(claims) == 0 {
		addClaims(conditions)
	}
	for _, name := range slices.Sorted(maps.Keys(claims)) {
		for _, valueType := range []string{"String", "StringArray"} { // only the provider knows which it is
			claim := object{"name": name, "valueType": valueType, "values": claims[name]}
			addClaims(append([]object{claim}, conditions...))
		}
	}
	if rules == nil {
		add(rulePrefix, object{})
	}
	return rules
}

// verifyIDToken makes a JWT provider check the cookie in which the OIDC filter keeps the ID token.
func (p *Plan) verifyIDToken(oidc, provider object) error {
	issuer := get[string](oidc, "provider", "issuer")
	keys := p.patch.OIDCProviders[issuer].JWKSURI
	if provider["issuer"] == issuer {
		keys = cmp.Or(keys, get[string](provider, "remoteJWKS", "uri"))
	}
	if keys = cmp.Or(keys, p.change.KnownKeys[issuer]); keys == "" {
		return invalid("oidc_providers", "checking claims needs the jwks_uri of %s", issuer)
	}
	cookie := cmp.Or(get[string](oidc, "cookieNames", "idToken"), "IdToken")
	at(oidc, "cookieNames")["idToken"], at(provider, "extractFrom")["cookies"] = cookie, []string{cookie}
	provider["issuer"], at(provider, "remoteJWKS")["uri"] = issuer, keys
	if id := get[string](oidc, "clientID"); id != "" {
		provider["audiences"] = []string{id}
	}
	return nil
}
