package certificates

import (
	"net/http"
	"testing"
	"time"

	"github.com/mholt/acmez/v3/acme"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// attempts returns the times of the attempts to renew a certificate that is valid from 0 to life,
// if all of them fail.
func attempts(life, from, until time.Duration) (all []time.Duration) {
	leaf := &fsmpb.Certificate{NotAfter: int64(life)}
	for at := from; at < until; at += retryIn(uint32(len(all)), leaf, 0, time.Unix(0, int64(at))) {
		all = append(all, at)
	}
	return all
}

func TestRetriesUntilExpiry(t *testing.T) {
	const day = 24 * time.Hour
	for life, margin := range map[time.Duration]time.Duration{
		15 * time.Minute: 10 * time.Second, day: 15 * time.Minute, 6 * day: 15 * time.Minute, 90 * day: 15 * time.Minute,
	} {
		if all := attempts(life, life/2, life); life-all[len(all)-1] > margin {
			t.Errorf("lifetime %v: the last attempt is %v before the expiry", life, life-all[len(all)-1])
		}
		if all := attempts(life, life/2, life+365*day); all[len(all)-1]-all[len(all)-2] != day {
			t.Errorf("lifetime %v: a long-expired certificate is not retried daily", life)
		}
	}
}

// TestRetriesWithinRateLimit: Let's Encrypt allows five failures, and one more every 12 minutes.
func TestRetriesWithinRateLimit(t *testing.T) {
	const life = 6 * 24 * time.Hour
	for _, from := range []time.Duration{life / 2, life - time.Hour, life} {
		tokens, last := 5.0, from
		for _, at := range attempts(life, from, 2*life) {
			tokens, last = min(tokens+(at-last).Minutes()/12, 5)-1, at
			if tokens < 0 {
				t.Fatalf("failing from %v: the attempt at %v exceeds the limit", from, at)
			}
		}
	}
}

func TestRetryAfterOverridesBackoff(t *testing.T) {
	now := time.Unix(1e9, 0)
	expiring := &fsmpb.Certificate{NotBefore: now.Add(-time.Hour).UnixNano(), NotAfter: now.UnixNano()}
	for _, c := range []struct {
		failures uint32
		leaf     *fsmpb.Certificate
		header   string
		want     time.Duration
	}{
		{1, nil, "7200", 2 * time.Hour},
		{1, expiring, now.Add(time.Hour).UTC().Format(http.TimeFormat), time.Hour},
		{9, nil, "120", 2 * time.Minute},
		{9, nil, "1", time.Minute},
		{1, nil, "99999999999999", maxRetryAfter},
		{2, nil, "soon", 2 * time.Minute},
	} {
		if got := retryIn(c.failures, c.leaf, parseRetryAfter(c.header, now), now); got != c.want {
			t.Errorf("%d failures, Retry-After %s: %v, want %v", c.failures, c.header, got, c.want)
		}
	}
}

func FuzzRetryAfter(f *testing.F) {
	f.Add("120")
	f.Add("Fri, 31 Dec 2027 23:59:59 GMT")
	f.Fuzz(func(t *testing.T, header string) {
		if d := parseRetryAfter(header, time.Unix(1e9, 0)); d < 0 || d > maxRetryAfter {
			t.Errorf("%q: %v", header, d)
		}
	})
}

func TestFailureOf(t *testing.T) {
	problem := &acme.Problem{Detail: "no such host"}
	for _, c := range []struct {
		authorization, challenge string
		problem                  *acme.Problem
		want                     string
	}{
		{"pending", "pending", nil, ""},
		{"pending", "processing", problem, ""}, // the CA retries
		{"valid", "valid", problem, ""},
		{"pending", "pending", problem, "a.test: no such host"},
		{"pending", "invalid", problem, "a.test: no such host"},
		{"invalid", "invalid", problem, "a.test: no such host"},
		{"pending", "invalid", nil, "a.test: the challenge failed, and the CA gave no reason"},
		{"expired", "pending", nil, "a.test: the authorization is expired"},
	} {
		got := ""
		if err := failureOf(acme.Authorization{
			Identifier: acme.Identifier{Value: "a.test"}, Status: c.authorization,
			Challenges: []acme.Challenge{{Status: c.challenge, Error: c.problem}},
		}); err != nil {
			got = err.Error()
		}
		if got != c.want {
			t.Errorf("%+v: %q", c, got)
		}
	}
}
