//go:build full

package certificates

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/mholt/acmez/v3/acme"
)

// limitedCA is a leader whose issuer is behind a gateway, and has issued the certificate "shop".
type limitedCA struct {
	*lone

	renewer *Renewer
	gateway *gateway
	elapsed time.Duration
}

func startLimitedCA(t *testing.T) *limitedCA {
	t.Helper()
	authority := startPebble(t, "")
	webhook := httptest.NewServer(authority)
	t.Cleanup(webhook.Close)
	proof := startWebhook(t, authority).proof()
	proof.Url = webhook.URL
	c := &limitedCA{gateway: startGateway(t, authority)}
	c.renewer, c.lone = start(t, &c.gateway.Pebble, proof, specOf("example.com"))
	c.renewer.Now = func() time.Time { return time.Now().Add(c.elapsed) }
	c.workAfter(0)
	c.issued()
	return c
}

// workAfter advances the clock, and makes all attempts that are then due.
func (c *limitedCA) workAfter(d time.Duration) {
	c.elapsed += d
	for look(c.t.Context(), c.renewer); len(c.renewer.lanes) > 0; {
		look(c.t.Context(), c.renewer)
	}
}

func (c *limitedCA) refuse(decide func(path string, order *acme.Order) *acme.Problem) {
	c.gateway.mu.Lock()
	defer c.gateway.mu.Unlock()
	c.gateway.refuse = decide
}

func (c *limitedCA) has(name string) bool {
	_, ok := c.State().Secret("default", name)
	return ok
}

func rateLimit(detail string) *acme.Problem {
	return &acme.Problem{Status: http.StatusTooManyRequests, Type: acme.ProblemTypeRateLimited, Detail: detail}
}

func TestAccountLimitPausesFirstOrders(t *testing.T) {
	t.Parallel()
	const sites, detail = 30, "this account has placed too many new orders"
	c := startLimitedCA(t)
	var refused, registrations int
	c.refuse(func(path string, order *acme.Order) *acme.Problem {
		if path == "/sign-me-up" {
			registrations++
		}
		if order == nil || order.Replaces != "" {
			return nil
		}
		refused++
		return rateLimit(detail)
	})
	for i := range sites {
		c.putCertificate(fmt.Sprint(i), specOf(fmt.Sprintf("%d.example.org", i)))
	}
	if c.workAfter(0); refused > 2*maxOrders || registrations > 0 {
		t.Errorf("%d refused orders and %d registrations", refused, registrations)
	}
	refused = 0
	index := c.State().Index()
	c.workAfter(121 * time.Minute)
	if writes := c.State().Index() - index; refused != 1 || writes > 2*maxOrders {
		t.Errorf("after the pause, %d refused orders and %d writes", refused, writes)
	}
	for i := range sites {
		row, _ := c.State().Certificate("default", fmt.Sprint(i))
		if p := row.GetProgress(); p.GetFailures() != 1 || p.GetDetail() != detail {
			t.Fatalf("certificate %d: %v", i, p)
		}
	}

	first := c.issued()
	c.renew()
	if c.workAfter(0); c.issued().Equal(first) {
		t.Errorf("the renewal waits: %v", c.progress())
	}
	c.refuse(nil)
	c.workAfter(121 * time.Minute)
	for i := range sites {
		if !c.has(fmt.Sprint(i)) {
			t.Errorf("certificate %d was not issued", i)
		}
	}
}

// refuseWithoutRetryAfter refuses all orders, and returns their counter.
func (c *limitedCA) refuseWithoutRetryAfter() *atomic.Int32 {
	refused := &atomic.Int32{}
	c.refuse(func(_ string, order *acme.Order) *acme.Problem {
		if order == nil {
			return nil
		}
		refused.Add(1)
		return &acme.Problem{Status: http.StatusTooManyRequests, Type: "about:blank", Detail: "slow down"}
	})
	return refused
}

func TestRepeatedRefusalsLengthenThePause(t *testing.T) {
	t.Parallel()
	for name, order := range map[string]func(c *limitedCA, round int){
		"renewal": func(c *limitedCA, _ int) { c.renew() },
		"first orders": func(c *limitedCA, round int) {
			for i := range 3 {
				c.putCertificate(fmt.Sprintf("%d-%d", round, i), specOf(fmt.Sprintf("%d-%d.example.org", round, i)))
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := startLimitedCA(t)
			start := time.Now()
			c.renewer.Now = func() time.Time { return start.Add(c.elapsed) }
			for round := range 2 { // a success resets the backoff
				refused := c.refuseWithoutRetryAfter()
				order(c, round)
				c.workAfter(0)
				for _, pause := range []time.Duration{time.Minute, 2 * time.Minute, 4 * time.Minute, time.Hour} {
					refused.Store(0)
					c.workAfter(pause - time.Second)
					early := refused.Swap(0)
					c.workAfter(2 * time.Second)
					if early != 0 || refused.Load() != 1 {
						t.Fatalf("round %d: %d orders within the pause of %v, and %d after it", round, early, pause, refused.Load())
					}
				}
				c.refuse(nil)
				c.workAfter(maxSharedPause)
			}
		})
	}
}

func TestRefusedRenewalGoesFirst(t *testing.T) {
	t.Parallel()
	c := startLimitedCA(t)
	first := c.issued()
	c.gateway.status.Store(http.StatusTooManyRequests)
	c.putCertificate("new", specOf("example.org"))
	c.workAfter(0)
	c.renew()
	c.workAfter(0)
	c.gateway.status.Store(0)
	if c.lookWhenDue(c.renewer); c.issued().Equal(first) || c.has("new") {
		t.Errorf("the renewal has %v, and the first order has succeeded: %v", c.progress(), c.has("new"))
	}
}

func TestDomainLimitHoldsNoOtherDomain(t *testing.T) {
	t.Parallel()
	c := startLimitedCA(t)
	for i, detail := range []string{`the limit for "example.org" is reached`, "too many certificates with these names"} {
		c.refuse(func(_ string, order *acme.Order) *acme.Problem {
			if order != nil && order.Identifiers[0].Value == "www.example.org" {
				return rateLimit(detail)
			}
			return nil
		})
		c.putCertificate(fmt.Sprint("limited", i), specOf("www.example.org"))
		c.workAfter(0)
		c.putCertificate(fmt.Sprint(i), specOf("example.net"))
		if c.workAfter(0); !c.has(fmt.Sprint(i)) {
			t.Errorf("%q holds another domain", detail)
		}
	}
}

// A CA's replicas lag behind, and it has lost the cached account.
func TestBriefRefusalsFailNoAttempt(t *testing.T) {
	t.Parallel()
	c := startLimitedCA(t)
	seen := map[string]bool{}
	c.refuse(func(path string, order *acme.Order) *acme.Problem {
		isNewObject := strings.Count(path, "/") == 2 && !seen[path]
		seen[path] = true
		switch {
		case order != nil && !seen["/sign-me-up"]:
			return &acme.Problem{Status: http.StatusBadRequest, Type: acme.ProblemTypeAccountDoesNotExist}
		case isNewObject:
			return &acme.Problem{Status: http.StatusNotFound, Type: acme.ProblemTypeMalformed}
		}
		return nil
	})
	c.putCertificate("new", specOf("example.org"))
	if c.workAfter(0); !c.has("new") {
		row, _ := c.State().Certificate("default", "new")
		t.Errorf("%v, after requests for %v", row.GetProgress(), seen)
	}
}
