//go:build full

package faults

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/org/envoy-control-plane/api"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/test/load"
	"github.com/org/envoy-control-plane/internal/test/testkit"
	"github.com/org/envoy-control-plane/internal/wait"
)

const (
	jwtSecret = "the secret of the fault tests, 32 bytes or more"
	// tokenLife exceeds the longest time for which faults delay a token's revocation and last use.
	tokenLife = 30 * time.Minute
	// keptTokens is the number of valid tokens in use, and of revoked ones. A node's outdated state
	// still has the most recently revoked ones.
	keptTokens = 4
	// rotateEvery is the pause between two new tokens, and useEvery that between two uses on one node.
	rotateEvery = 400 * time.Millisecond
	useEvery    = 50 * time.Millisecond
)

// Only revoked tokens write these objects.
const (
	stolenTenant      = "stolen"
	stolenFingerprint = "5701e05701e05701e05701e05701e05701e05701e05701e05701e05701e05701"
)

// signToken returns an administrator's token with a jti claim.
func (c *cluster) signToken(id string, expires time.Time) string {
	claims := api.Claims{Role: "admin", RegisteredClaims: jwt.RegisteredClaims{
		Subject: id, ID: id, ExpiresAt: jwt.NewNumericDate(expires),
	}}
	token, err := jwt.NewWithClaims(jwt.SigningMethodHS256, claims).SignedString([]byte(jwtSecret))
	if err != nil {
		c.t.Error(err)
	}
	return token
}

// requireTokens turns authentication on. It must precede boot.
func (c *cluster) requireTokens() {
	c.token = c.signToken("suite", time.Now().AddDate(0, 0, 30))
	c.http.Token, c.patient.Token = c.token, c.token
}

// withToken returns a URL that forwards to a node, for helpers that cannot send a token.
func (c *cluster) withToken(i int) (address string, stop func()) {
	relay := httptest.NewServer(&httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) {
		r.SetURL(&url.URL{Scheme: "http", Host: strings.TrimPrefix(c.url(i), "http://")})
		r.Out.Header.Set("Authorization", "Bearer "+c.token)
	}})
	return relay.URL, relay.Close
}

// token is an API token or a signed one.
type token struct {
	name, value string
	// expires is zero for an API token.
	expires time.Time
	// mayBeRevoked is set before the first attempt to revoke it.
	mayBeRevoked atomic.Bool
}

// tokenClient issues, uses and revokes tokens on all nodes. A valid token must never get 401, and a
// revoked one must never write.
type tokenClient struct {
	c     *cluster
	round int
	keys  atomic.Int64
	// accepted counts the writes of valid tokens, and rejected the 401 responses to revoked ones.
	accepted, rejected atomic.Int64

	mu sync.Mutex
	// valid has the tokens whose creation was acknowledged, and revoked those whose revocation was.
	valid, revoked []*token
}

// start runs the client. stop lets it use a revoked token first, so that a short round checks something.
func (tc *tokenClient) start(seed uint64) (stop func()) {
	ctx, cancel := context.WithCancel(tc.c.t.Context())
	var parts sync.WaitGroup
	parts.Go(func() { tc.rotate(ctx, rand.New(rand.NewPCG(seed, size))) })
	for i := range size {
		parts.Go(func() { tc.use(ctx, i, rand.New(rand.NewPCG(seed, uint64(i)))) })
	}
	return func() {
		defer parts.Wait()
		defer cancel()
		if !tc.c.t.Failed() {
			testkit.Until(tc.c.t, "a valid token has written, and a revoked one was rejected", func() bool {
				return tc.accepted.Load() > 0 && tc.rejected.Load() > 0
			})
		}
	}
}

// send makes one attempt. Its status is 0 if no response has arrived.
func (tc *tokenClient) send(ctx context.Context, client *load.Client, node int, method, path, body string) load.Answer {
	key := fmt.Sprintf("token-%d-%d", tc.round, tc.keys.Add(1))
	a, err := client.Send(ctx, method, tc.c.url(node)+wire.Prefix+path, key, []byte(body))
	if err != nil {
		return load.Answer{}
	}
	return *a
}

// rotate keeps replacing the oldest valid token.
func (tc *tokenClient) rotate(ctx context.Context, r *rand.Rand) {
	admin := load.New(load.Options{Token: tc.c.signToken("issuer", time.Now().AddDate(0, 0, 1))})
	for n := 0; wait.Sleep(ctx, rotateEvery); n++ {
		issued := tc.issue(ctx, admin, r, fmt.Sprintf("job-%d-%d", tc.round, n))
		if issued == nil {
			continue
		}
		tc.mu.Lock()
		tc.valid = append(tc.valid, issued)
		oldest, isSurplus := tc.valid[0], len(tc.valid) > keptTokens
		tc.mu.Unlock()
		if !isSurplus || !tc.revoke(ctx, admin, r, oldest) {
			continue
		}
		tc.mu.Lock()
		tc.valid = tc.valid[1:]
		tc.revoked = append(tc.revoked, oldest)
		tc.revoked = tc.revoked[max(0, len(tc.revoked)-keptTokens):]
		tc.mu.Unlock()
	}
}

// issue returns a new token of either kind, or nil if the cluster has not acknowledged it.
func (tc *tokenClient) issue(ctx context.Context, admin *load.Client, r *rand.Rand, name string) *token {
	if r.IntN(2) == 0 {
		expires := time.Now().Add(tokenLife)
		return &token{name: name, value: tc.c.signToken(name, expires), expires: expires}
	}
	a := tc.send(ctx, admin, r.IntN(size), http.MethodPut, "/tokens/"+name, `{"role":"admin"}`)
	var made wire.TokenMade
	if a.Status != http.StatusCreated || a.Into(&made) != nil {
		return nil
	}
	return &token{name: name, value: made.Token}
}

// revoke tries until the revocation is acknowledged. It returns false if ctx ends first.
func (tc *tokenClient) revoke(ctx context.Context, admin *load.Client, r *rand.Rand, k *token) bool {
	k.mayBeRevoked.Store(true)
	method, path, body := http.MethodDelete, "/tokens/"+k.name, ""
	if !k.expires.IsZero() {
		method, path = http.MethodPut, "/revoked-tokens/"+k.name
		body = fmt.Sprintf(`{"not_after":%q}`, k.expires.Add(time.Minute).Format(time.RFC3339))
	}
	for {
		a := tc.send(ctx, admin, r.IntN(size), method, path, body)
		if a.Status/100 == 2 || a.Code() == wire.CodeTokenNotFound { // an earlier attempt was applied
			return true
		}
		if !wait.Sleep(ctx, useEvery) {
			return false
		}
	}
}

// use writes with valid and revoked tokens on one node.
func (tc *tokenClient) use(ctx context.Context, node int, r *rand.Rand) {
	client := load.New(load.Options{})
	for wait.Sleep(ctx, useEvery) {
		if k := tc.pick(&tc.valid, r); k != nil {
			client.Token = k.value
			a := tc.send(ctx, client, node, http.MethodPut, "/tenants/jobs", `{}`)
			if a.Status/100 == 2 {
				tc.accepted.Add(1)
			} else if a.Status == http.StatusUnauthorized && !k.mayBeRevoked.Load() {
				tc.fail("%s rejected the valid token %s: %s", nodeID(node), k.name, a.Body)
			}
		}
		if k := tc.pick(&tc.revoked, r); k != nil {
			client.Token = k.value
			path := []string{"/tenants/" + stolenTenant, "/revoked-certificates/" + stolenFingerprint}[r.IntN(2)]
			a := tc.send(ctx, client, node, http.MethodPut, path, `{}`)
			if a.Status/100 == 2 {
				tc.fail("%s let the revoked token %s write %s", nodeID(node), k.name, path)
			} else if a.Status == http.StatusUnauthorized {
				tc.rejected.Add(1)
			}
		}
	}
}

// pick returns a random token of a list, or nil if that is empty.
func (tc *tokenClient) pick(list *[]*token, r *rand.Rand) *token {
	tc.mu.Lock()
	defer tc.mu.Unlock()
	if len(*list) == 0 {
		return nil
	}
	return (*list)[r.IntN(len(*list))]
}

func (tc *tokenClient) fail(format string, args ...any) {
	tc.c.t.Errorf(format, args...)
	tc.c.trace.Note(format, args...)
}

// check looks for the writes of revoked tokens whose responses were lost.
func (tc *tokenClient) check() {
	c := tc.c
	c.t.Logf("round %d: %d writes with valid tokens, %d rejected with revoked ones", tc.round, tc.accepted.Load(), tc.rejected.Load())
	for path, stolen := range map[string]string{"/tenants": stolenTenant, "/revoked-certificates": stolenFingerprint} {
		a := tc.send(c.t.Context(), c.patient, 0, http.MethodGet, path+"?consistency=strong", "")
		if a.Status != http.StatusOK || strings.Contains(string(a.Body), stolen) {
			c.t.Errorf("%s must not list %s; status %d: %s", path, stolen, a.Status, a.Body)
		}
	}
}
