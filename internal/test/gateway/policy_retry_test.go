//go:build full

package gateway

import (
	"strings"
)

// withRule adds fields to the rule in the result of [routeWith].
func withRule(fields, documents string) string {
	return strings.Replace(documents, "{to: a}", "{to: a, "+fields+"}", 1)
}

func (policies) Timeout() []scenario {
	const short = "timeout: {http: {requestTimeout: 50ms}}"
	hang := headers{"Test-Hang: 1"}
	return []scenario{{
		name: "requests",
		documents: httpGateway + trafficTo("a", "total", short) + withRule("timeouts: {request: 1m}", trafficTo("a", "own", short)) +
			trafficTo("a", "idle", "timeout: {http: {streamIdleTimeout: 50ms}}"),
		calls: []call{
			{url: "http://total.test/", header: hang, want: "504"},
			{url: "http://own.test/", header: headers{"Test-Delay: 150ms"}, want: "a"},
			{url: "http://idle.test/", header: hang, want: "504", gotBody: "stream timeout"},
		},
	}}
}

func (policies) Retry() []scenario {
	fail := func(host, how, want string) call {
		return call{url: "http://" + host + ".test/", header: headers{"Test-Fail: " + how}, want: want}
	}
	const listed = "retry: {numRetries: 1, retryOn: {triggers: [retriable-status-codes], httpStatusCodes: [500]}}"
	return []scenario{{
		name: "triggers",
		documents: httpGateway + trafficTo("a", "default", "retry: {}") + trafficTo("a", "listed", listed) +
			withRule("retry: {codes: [502]}", trafficTo("a", "own", listed)) +
			trafficTo("a", "slow", "retry: {numRetries: 200, retryOn: {triggers: [5xx], httpStatusCodes: [409]}, "+
				"perRetry: {timeout: 100ms, backOff: {baseInterval: 1ms, maxInterval: 2ms}}}") +
			withRule("timeouts: {backendRequest: 100ms}", trafficTo("a", "attempt", "retry: {numRetries: 200, retryOn: {triggers: [5xx]}}")),
		warnings: []string{"only if triggers has retriable-status-codes"},
		calls: []call{
			fail("default", "503 2", "a"), fail("default", "503 3", "503"), fail("default", "500 1", "500"),
			fail("listed", "500 1", "a"), fail("listed", "500 2", "500"), fail("listed", "503 1", "503"),
			fail("own", "502 1", "a"), fail("own", "500 1", "500"),
			{url: "http://slow.test/", header: headers{"Test-Hang: 1"}, want: "a"},
			{url: "http://attempt.test/", header: headers{"Test-Hang: 1"}, want: "a"},
		},
		refused: []refusal{{trafficTo("a", "bad", "retry: {perRetry: {backOff: {maxInterval: 1ms}}}"), "at least baseInterval"}},
	}}
}
