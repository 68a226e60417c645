package impact

import routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"

// RuleName returns the name that a rule with this match has in a [Change].
func RuleName(match *routev3.RouteMatch) string { return (&rule{match: match}).name() }
