//go:build full

package gateway

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// LogEntries checks that policies do not let false or secret text into the request log.
func (policies) LogEntries() (all []scenario) {
	for i, detection := range []string{"xForwardedFor: {trustedCIDRs: [10.0.0.0/8]}", "customHeader: {name: Real-Ip}"} {
		host := fmt.Sprintf("true%d.test", i)
		forged := call{url: "http://" + host + "/true", want: "404", header: headers{
			"Test-Fail: 404 1", "X-Envoy-Original-Host: false.test", "X-Envoy-Original-Path: /false",
		}}
		all = append(all, scenario{
			name: detection, thenOnOldest: true,
			documents: httpGateway + "--- HTTPRoute app\nrules: [{to: a}]\n--- ClientTrafficPolicy all\nclientIPDetection: {" + detection + "}",
			then: func(t *testing.T, f *fleet) {
				if e := f.entriesOf(t, forged)[0]; e.Host != host || e.Path != "/true" {
					t.Errorf("the log has %+v", e)
				}
			},
		})
	}
	const page = "responseOverride: [{match: {statusCodes: [{type: Range, range: {start: 400, end: 599}}]}, response: {statusCode: 418}}]\n"
	return append(all, scenario{
		name: "error pages", thenOnOldest: true,
		documents: httpGateway + trafficTo("a", "answers", page) + trafficTo("empty", "empty", page) +
			trafficTo("a", "busy", page+"circuitBreaker: {maxParallelRequests: 0}") +
			trafficTo("a", "limited", page+"rateLimit: {local: {rules: [{limit: {requests: 1, unit: Day}}]}}") +
			withBoth("denied", "authorization: {}", strings.Replace(page, "418", "403", 1)),
		await: []call{{url: "http://limited.test/", want: "418"}},
		then: func(t *testing.T, f *fleet) {
			want := []string{wire.CauseBackendStatus, wire.CauseNoHealthyBackend, wire.CauseBackendReset, wire.CauseRateLimited, wire.CauseDenied}
			for i, e := range f.entriesOf(t,
				call{url: "http://answers.test/", header: headers{"Test-Fail: 500 1"}, want: "418"}, call{url: "http://empty.test/", want: "418"},
				call{url: "http://busy.test/", want: "418"}, call{url: "http://limited.test/", want: "418"}, call{url: "http://denied.test/", want: "403"},
			) {
				if e.Cause != want[i] || e.Details != "" {
					t.Errorf("want %s without details, got %+v", want[i], e)
				}
			}
		},
	}, scenario{
		name: "error page for a sign-in", newEnvoy: true, setup: serveTokens,
		documents: webGateway + withBoth("paged", "oidc: {"+statedProvider+"}, "+oidcClient+"}", page),
		await:     []call{{url: "https://paged.test/", want: "302"}},
		then: func(t *testing.T, f *fleet) {
			if e := f.entriesOf(t, call{url: "https://paged.test/oauth2/callback?code=s3cret", want: "418"}); strings.Contains(fmt.Sprint(e), "s3cret") {
				t.Errorf("the log has %+v", e)
			}
		},
	})
}

// entriesOf sends calls, and waits for their entries in the request log.
func (f *fleet) entriesOf(t *testing.T, calls ...call) (entries []wire.LoggedRequest) {
	t.Helper()
	ids := make([]string, len(calls))
	for i, c := range calls {
		testkit.Eventually(t, c.url, func() error {
			r := f.send(t.Context(), c)
			ids[i] = r.header.Get("X-Request-Id")
			return c.compare(r)
		})
	}
	for _, id := range ids {
		testkit.Eventually(t, "request "+id+" is logged", func() error {
			for _, e := range must(api.RequestLog(t.Context(), f.name, client.RequestLogOptions{})).Items {
				if e.RequestID == id {
					entries = append(entries, e)
					return nil
				}
			}
			return errors.New("it is missing")
		})
	}
	return entries
}
