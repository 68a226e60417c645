package main

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	mathrand "math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
)

// Classes of requests, each with its own quantiles.
const (
	classHealth = "/health"
	classRead   = "GET routes"
	classWrite  = "writes"
	// These divide classRead, because a fleet's status waits for ACKs by design.
	classStatus     = "a fleet's status"
	classOtherReads = "other GET routes"
)

const (
	tenantPath = wire.Prefix + "/tenants/" + tenantName
	// readyEvery is the time between two readiness checks of a node.
	readyEvery = 250 * time.Millisecond
)

// apiRequest is a request that the api benchmark repeats.
type apiRequest struct {
	class, method, path string
	// body is a format for a port number, which makes each write a change.
	body string
}

// proxyReads returns the tenant's routes whose cost may grow with the number of proxies. Each has
// its own figures.
func proxyReads() []string {
	fleet := "/fleets/" + fleetName(0)
	return []string{
		"/fleets", fleet + "/status", fleet + "/rollout", fleet + "/traffic", "/traffic", "/sites",
		"/proxies", "/proxies?search=nothing", "/proxy-groups?by=zone", "/rejections", "/expiries", "/history",
	}
}

// apiRequests returns one round of requests. It omits streams, downloads, reports, and single objects
// of the kinds that the fixture lacks.
func apiRequests() (all []apiRequest) {
	get := func(prefix string, paths ...string) {
		for _, path := range paths {
			all = append(all, apiRequest{class: classRead, method: http.MethodGet, path: prefix + path})
		}
	}
	get(wire.Prefix, "/status", "/tenants", "/cluster", "/cluster/archive", "/cluster/keys", "/whoami", "/bindings", "/tokens")
	get(tenantPath, proxyReads()...)
	get(tenantPath, "", "/endpoints", "/endpoints/"+clusterName(0), "/certificates", "/issuers", "/sources", "/agents",
		"/stream-routes", "/audit", "/proxies/"+proxyName(0, 0), "/proxies/"+proxyName(0, 0)+"/config")
	get(tenantPath+"/fleets/"+fleetName(0), "", "/resources", "/documents", "/routes", "/revisions", "/rollouts", "/requests")
	// No proxy uses the written objects, so the writes cause no pushes.
	const endpoints = `{"cluster_name":"spare","endpoints":[{"lb_endpoints":[{"endpoint":` +
		`{"address":{"socket_address":{"address":"127.0.0.1","port_value":%d}}}}]}]}`
	for range 4 {
		all = append(all,
			apiRequest{classHealth, http.MethodGet, "/health", ""},
			apiRequest{classWrite, http.MethodPut, tenantPath + "/endpoints/spare", endpoints},
			apiRequest{classWrite, http.MethodPut, tenantPath + "/fleets/spare", `{"labels":{"port":"%d"}}`})
	}
	return all
}

// apiTiming is the outcome of one request.
type apiTiming struct {
	apiRequest
	server string
	took   time.Duration
	err    error
}

// errResponse marks the failures that a node reported itself.
var errResponse = errors.New("error response")

// errNoRoute is the errResponse of a node that does not have a request's route.
var errNoRoute = fmt.Errorf("%w (unknown route)", errResponse)

// balancer spreads requests over the ready nodes.
type balancer struct {
	web     *http.Client
	servers []string
	unready []atomic.Bool
}

func newBalancer(servers []string) *balancer {
	return &balancer{
		web:     &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 64}, Timeout: time.Minute},
		servers: servers, unready: make([]atomic.Bool, len(servers)),
	}
}

// offer sends requests at a fixed rate until ctx ends, and at least one round. It then waits for the
// remaining responses. A slow response delays no other request, which would hide a stall.
func (b *balancer) offer(ctx context.Context, round []apiRequest, rate int) (timings []apiTiming) {
	defer b.web.CloseIdleConnections()
	var (
		wg sync.WaitGroup
		mu sync.Mutex
	)
	for i, server := range b.servers {
		wg.Go(func() {
			for pause(ctx, readyEvery) == nil {
				b.unready[i].Store(discard(ctx, b.web, server+"/ready") != nil)
			}
		})
	}
	began := time.Now()
	for n := 0; ctx.Err() == nil || n < len(round); n++ {
		if n%len(round) == 0 { // so that no route always coincides with a periodic load
			mathrand.Shuffle(len(round), func(i, j int) { round[i], round[j] = round[j], round[i] })
		}
		t := apiTiming{apiRequest: round[n%len(round)]}
		due := began.Add(time.Duration(n) * time.Second / time.Duration(rate))
		time.Sleep(time.Until(due))
		wg.Go(func() {
			for _, t.server = range b.candidates() {
				t.err = b.send(context.WithoutCancel(ctx), t.server, t.apiRequest, n)
				if !errors.Is(t.err, syscall.ECONNREFUSED) {
					break
				}
			}
			t.took = time.Since(due)
			mu.Lock()
			defer mu.Unlock()
			timings = append(timings, t)
		})
	}
	wg.Wait()
	return timings
}

// candidates returns the nodes in random order, the ready ones first.
func (b *balancer) candidates() (servers []string) {
	for _, i := range mathrand.Perm(len(b.servers)) {
		if b.unready[i].Load() {
			servers = append(servers, b.servers[i])
		} else {
			servers = slices.Insert(servers, 0, b.servers[i])
		}
	}
	return servers
}

func (b *balancer) send(ctx context.Context, server string, r apiRequest, n int) error {
	body, header := "", http.Header{}
	if r.body != "" {
		body = fmt.Sprintf(r.body, 1+n%65535)
		header.Set("Content-Type", wire.MediaJSON)
		header.Set("Idempotency-Key", rand.Text())
	}
	req, err := http.NewRequestWithContext(ctx, r.method, server+r.path, strings.NewReader(body))
	if err != nil {
		return err
	}
	req.Header = header
	resp, err := b.web.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if resp.StatusCode >= http.StatusMultipleChoices {
		cause := errResponse
		var problem wire.Problem
		if json.Unmarshal(text, &problem) == nil && problem.Code == wire.CodeUnknownPath {
			cause = errNoRoute
		}
		return fmt.Errorf("%s %s: %w: %s", r.method, r.path, cause, strings.TrimSpace(string(text)))
	}
	return err
}
