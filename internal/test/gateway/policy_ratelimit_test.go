//go:build full

package gateway

import (
	"fmt"
	"testing"
)

const trafficKind = "BackendTrafficPolicy"

func (policies) RateLimit() []scenario {
	limited := func(name, rules string) string {
		return routeWith(trafficKind, name, "rateLimit: {type: Local, local: {rules: ["+rules+"]}}")
	}
	once := func(selector string) string {
		return "{limit: {requests: 1, unit: Hour}, clientSelectors: [{" + selector + "}]}"
	}
	const all = "{limit: {requests: 1, unit: Day}}"
	get := func(host, from, want string, header ...string) call {
		return call{url: "http://" + host + ".test/", from: from, header: header, want: want}
	}
	return []scenario{{
		name: "selectors",
		documents: httpGateway + limited("all", all) +
			limited("each", once(`sourceCIDR: {type: Distinct, value: 0.0.0.0/0}`)+","+once(`sourceCIDR: {type: Distinct, value: "::/0"}`)) +
			limited("range", once("sourceCIDR: {value: 127.0.1.9/24}")+","+once("sourceCIDR: {value: 127.0.1.0/24}")+","+all) +
			limited("user", once("headers: [{name: X-User, type: Distinct}, {name: X-Plan, value: paid, invert: true}]")) +
			limited("bot", once(`headers: [{name: X-Agent, type: RegularExpression, value: ".*bot"}]`)),
		calls: []call{
			{url: "http://all.test/", want: "a", gotHeader: headers{"X-Ratelimit-Remaining: 0"}},
			get("all", "127.0.0.2", "429"),
			get("each", "127.0.0.2", "a"), get("each", "127.0.0.2", "429"), get("each", "127.0.0.3", "a"),
			// Only the requests that match no selector count towards the rule without any.
			get("range", "127.0.1.1", "a"), get("range", "127.0.1.2", "429"), get("range", "127.0.2.1", "a"), get("range", "127.0.2.2", "429"),
			get("user", "", "a", "X-User: ann"), get("user", "", "429", "X-User: ann"), get("user", "", "a", "X-User: bob"),
			get("user", "", "a", "X-User: ann", "X-Plan: paid"), get("user", "", "a"), get("user", "", "a"),
			get("bot", "", "a", "X-Agent: abot"), get("bot", "", "429", "X-Agent: bbot"), get("bot", "", "a", "X-Agent: bots"),
		},
		refused: []refusal{
			{limited("bad", all+","+all), "only one rule"},
			{limited("bad", once("sourceCIDR: {value: 10.0.0.1}")), "not an address range"},
			{limited("bad", once(`headers: [{name: a, type: RegularExpression, value: "("}]`)), "RE2"},
		},
		then: func(t *testing.T, f *fleet) { // more clients than Envoy remembers by default
			for i := range 50 {
				f.check(t, get("each", fmt.Sprint("127.0.3.", i+1), "a"))
			}
			f.check(t, get("each", "127.0.0.2", "429"))
		},
	}, {
		name: "IPv6",
		documents: httpGateway + `metadata: {annotations: {ecp.internal/trusted-hops: "1"}}` +
			limited("each", once(`sourceCIDR: {type: Distinct, value: "::/0"}`)) + limited("range", once(`sourceCIDR: {value: "2001:DB8:0::/32"}`)),
		await: []call{get("each", "", "429", "X-Forwarded-For: 2001:db8::1")},
		calls: []call{
			get("each", "", "a", "X-Forwarded-For: 2001:db8::2"), get("each", "", "a"), get("each", "", "a"),
			get("range", "", "a", "X-Forwarded-For: 2001:db8:1::1"), get("range", "", "429", "X-Forwarded-For: 2001:db8:2::1"),
			get("range", "", "a", "X-Forwarded-For: 2001:db9::1"),
		},
	}}
}
