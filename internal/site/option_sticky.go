package site

import "github.com/org/envoy-control-plane/api/wire"

// stickyTargetOption keeps each client on its target when others are added or removed. Together with
// stickyOption, it keeps the target that a client already has.
func stickyTargetOption() option {
	const setting = "stickyEndpoint"
	return option{
		fields: []string{"sticky_target"}, kind: traffic, path: setting,
		read: func(_ site, from object, to *wire.SiteSpec) {
			to.StickyTarget = get[bool](from, settingsField, setting)
		},
		write: func(p *Plan, to object) error {
			if p.patch.StickyTarget && !get[bool](to, settingsField, setting) {
				p.notice("sticky_target", "the cookie reveals the IP address and port of a target to its clients")
			}
			return writeTrafficSetting(to, "sticky_target", setting, p.patch.StickyTarget)
		},
	}
}

func isSticky(policy object) bool {
	return get[string](policy, "loadBalancer", "consistentHash", "type") == "Cookie"
}

// stickyOption keeps each client on one target, by a session cookie that the proxies set.
func stickyOption() option {
	return option{
		fields: []string{"sticky"}, kind: traffic, path: "loadBalancer",
		read: func(_ site, from object, to *wire.SiteSpec) { to.Sticky = isSticky(from) },
		write: func(p *Plan, to object) error {
			switch {
			case p.patch.Sticky == isSticky(to):
			case !p.patch.Sticky:
				delete(to, "loadBalancer")
			case to["loadBalancer"] != nil && !p.change.Force:
				return p.edited("sticky", "%s has another load balancer", p.after.id(traffic))
			default:
				cookie := object{"name": "ecp-sticky", "ttl": "0s", "attributes": object{"Path": "/", "SameSite": "Lax"}}
				to["loadBalancer"] = object{"type": "ConsistentHash", "consistentHash": object{"type": "Cookie", "cookie": cookie}}
			}
			return nil
		},
	}
}
