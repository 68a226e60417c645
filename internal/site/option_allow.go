package site

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

// allowOption admits only clients from some networks.
func allowOption() option {
	return option{
		fields: []string{"allow"}, kind: security, path: "authorization",
		normalize: func(patch *wire.SitePatch, fail failFunc) {
			for i, text := range patch.Allow {
				network, err := netip.ParsePrefix(strings.TrimSpace(text))
				if ip, notIP := netip.ParseAddr(strings.TrimSpace(text)); notIP == nil {
					network, err = ip.Unmap().Prefix(ip.Unmap().BitLen())
				}
				if err != nil {
					fail("allow", "must be an IP address or a range such as 203.0.113.0/24, not %.60q", text)
				}
				patch.Allow[i] = network.Masked().String()
			}
			slices.Sort(patch.Allow)
			patch.Allow = slices.Compact(patch.Allow)
		},
		read: func(_ site, from object, to *wire.SiteSpec) { to.Allow = allowedNetworks(from) },
		write: func(p *Plan, to object) error {
			rules := ownRules(to)
			if rules == nil {
				rules = []object{{"name": rulePrefix, "action": "Allow"}}
			}
			for _, r := range rules {
				if at(r, "principal")["clientCIDRs"] = p.patch.Allow; p.patch.Allow == nil {
					delete(at(r, "principal"), "clientCIDRs")
				}
			}
			setOwnRules(to, rules)
			return nil
		},
	}
}

// rulePrefix starts the names of the authorization rules that the options own. Each of these rules
// has all allowed networks, and at most one claim besides email_verified.
const rulePrefix = "expose"

func isOwnRule(r object) bool {
	name := get[string](r, "name")
	return name == rulePrefix || strings.HasPrefix(name, policyapi.SiteClaimRulePrefix)
}

func ownRules(policy object) (own []object) {
	for _, r := range list(get[object](policy, "authorization"), "rules") {
		if isOwnRule(r) {
			own = append(own, r)
		}
	}
	return own
}

func allowedNetworks(policy object) []string {
	if rules := ownRules(policy); rules != nil {
		return texts(get[object](rules[0], "principal"), "clientCIDRs")
	}
	return nil
}

// setOwnRules replaces the options' rules, and drops those without a condition. The first rule that
// matches a request wins, so the user's rules keep their positions.
func setOwnRules(policy object, own []object) {
	own = slices.DeleteFunc(own, func(r object) bool { return len(get[object](r, "principal")) == 0 })
	rules := list(get[object](policy, "authorization"), "rules")
	i := slices.IndexFunc(rules, isOwnRule)
	if i < 0 && len(own) == 0 {
		return
	}
	if i < 0 {
		i = len(rules)
	}
	rules = slices.Insert(slices.DeleteFunc(rules, isOwnRule), i, own...)
	authorization := at(policy, "authorization")
	switch authorization["rules"] = rules; {
	case len(rules) == 0:
		delete(policy, "authorization")
	case len(own) > 0:
		authorization["defaultAction"] = "Deny"
	case !slices.ContainsFunc(rules, func(r object) bool { return r["action"] == "Allow" }):
		authorization["defaultAction"] = "Allow" // otherwise, nobody would be admitted
	}
}
