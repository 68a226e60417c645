package site

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"

	"github.com/org/envoy-control-plane/api/wire"
)

var rate = regexp.MustCompile(`^([1-9][0-9]{0,8})/([smh])$`)

// rateLimitOption limits the requests of each client address, with one rule for each IP version.
func rateLimitOption() option {
	units, networks := map[string]string{"s": "Second", "m": "Minute", "h": "Hour"}, []string{"0.0.0.0/0", "::/0"}
	isPerClient := func(r object) bool { return slices.Contains(networks, distinctNetwork(r)) }
	return option{
		fields: []string{"rate_limit"}, kind: traffic, path: "rateLimit",
		normalize: func(patch *wire.SitePatch, fail failFunc) {
			if patch.RateLimit != "" && !rate.MatchString(patch.RateLimit) {
				fail("rate_limit", "must be a positive number of requests per second, minute or hour, such as 100/s, 600/m or 5000/h, not %.40q",
					patch.RateLimit)
			}
		},
		read: func(_ site, from object, to *wire.SiteSpec) {
			rules := list(get[object](from, "rateLimit", "local"), "rules")
			i := slices.IndexFunc(rules, isPerClient)
			for letter, unit := range units {
				if i >= 0 && get[string](rules[i], "limit", "unit") == unit {
					to.RateLimit = fmt.Sprintf("%.0f/%s", get[float64](rules[i], "limit", "requests"), letter)
				}
			}
		},
		write: func(p *Plan, to object) error {
			limit := at(to, "rateLimit")
			rules := list(at(limit, "local"), "rules")
			if m := rate.FindStringSubmatch(p.patch.RateLimit); m == nil {
				rules = slices.DeleteFunc(rules, isPerClient)
				delete(get[object](to, settingsField), "rateLimit")
			} else {
				countLoginsAndNetworks(to)
				requests, _ := strconv.Atoi(m[1]) // it has at most nine digits
				for _, network := range networks {
					i := slices.IndexFunc(rules, func(r object) bool { return distinctNetwork(r) == network })
					if i < 0 {
						selector := object{"sourceCIDR": object{"type": "Distinct", "value": network}}
						i, rules = len(rules), append(rules, object{"clientSelectors": []object{selector}})
					}
					rules[i]["limit"] = object{"requests": requests, "unit": units[m[2]]}
				}
			}
			if limit["type"], at(limit, "local")["rules"] = "Local", rules; len(rules) == 0 {
				delete(to, "rateLimit")
			}
			return nil
		},
	}
}

// countLoginsAndNetworks makes a limit slow down password guessing, also from the many addresses that one
// IPv6 client has. It keeps settings that the user has edited.
func countLoginsAndNetworks(spec object) {
	_, unreadable := spec[settingsField].(string)
	if !unreadable && at(spec, settingsField)["rateLimit"] == nil {
		at(spec, settingsField)["rateLimit"] = object{"beforeLogin": true, "ipv6Prefix": 64}
	}
}

// distinctNetwork returns the network of a rule that only counts each address separately, or "".
func distinctNetwork(r object) string {
	selectors := list(r, "clientSelectors")
	if len(selectors) != 1 || len(selectors[0]) != 1 || get[string](selectors[0], "sourceCIDR", "type") != "Distinct" {
		return ""
	}
	return get[string](selectors[0], "sourceCIDR", "value")
}
