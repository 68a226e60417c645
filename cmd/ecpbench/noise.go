package main

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpbench/internal/threenodes"
)

const (
	// noisyTenant is the path of the tenant that causes the load.
	noisyTenant = wire.Prefix + "/tenants/noisy"
	// variable marks the places in a body that differ in every request. It becomes a port number.
	variable = "#####"
)

// noise is one way for a tenant to load a cluster within its limits.
type noise struct {
	clients int
	// setup is sent once, and request repeatedly. Each client has its own service or fleet.
	setup, request func(client int) noisyRequest
}

// noisyRequest is a request of the noisy tenant; its path is relative to noisyTenant.
type noisyRequest struct {
	method, path string
	body         []byte
}

func noiseNames() []string {
	return []string{"small", "medium", "endpoints", "resources", "documents", "reads"}
}

// newNoise returns a load whose large requests or responses have about size bytes.
func newNoise(name string, size int) noise {
	service := func(method string, body []byte) func(int) noisyRequest {
		return func(i int) noisyRequest { return noisyRequest{method, "/endpoints/" + clientKey(i), body} }
	}
	fleet := func(method, path string, body []byte) func(int) noisyRequest {
		return func(i int) noisyRequest { return noisyRequest{method, "/fleets/" + fleetName(i) + path, body} }
	}
	endpoints := func(size int) func(int) noisyRequest {
		list := repeatJSON(size, func(i int) string {
			return fmt.Sprintf(rawEndpoint, fmt.Sprintf("10.%d.%d.%d", i>>16&255, i>>8&255, i&255), variable)
		})
		return func(i int) noisyRequest {
			return service(http.MethodPut, fmt.Appendf(nil, `{"cluster_name":%q,"endpoints":[{"lb_endpoints":[%s]}]}`, clientKey(i), list))(i)
		}
	}
	changes := func(body []byte) noise {
		return noise{threenodes.Members, fleet(http.MethodPut, "", nil), fleet(http.MethodPost, "/changes", body)}
	}
	switch name {
	case "small":
		return noise{clients: 64, request: endpoints(400)}
	case "medium":
		return noise{clients: 8 * threenodes.Members, request: endpoints(size / 10)}
	case "endpoints":
		return noise{clients: 2 * threenodes.Members, request: endpoints(size)}
	case "resources":
		return changes(fmt.Appendf(nil, `{"upsert":[%s]}`, repeatJSON(size, func(i int) string {
			return fmt.Sprintf(noisyCluster, i, fmt.Sprintf(rawEndpoint, "10.0.0.1", variable))
		})))
	case "documents":
		// A node validates about a thousand new documents per second, so a full body would time out.
		filter := `{"type":"ResponseHeaderModifier","responseHeaderModifier":{"set":[{"name":"x-version","value":"` + variable + `"}]}}`
		routes := repeatJSON(size/20, func(i int) string { return fmt.Sprintf(routeDocument, siteName(i), filter) })
		return changes(fmt.Appendf(nil, `{"documents":[%s,%s,%s]}`,
			fmt.Sprintf(gatewayDocument, true, 8080), fmt.Sprintf(serviceDocument, "10.0.0.1:80"), routes))
	default:
		return noise{4 * threenodes.Members, endpoints(size), service(http.MethodGet, nil)}
	}
}

const noisyCluster = `{"@type":"type.googleapis.com/envoy.config.cluster.v3.Cluster","name":"cluster-%[1]d","connect_timeout":"1s",
	"load_assignment":{"cluster_name":"cluster-%[1]d","endpoints":[{"lb_endpoints":[%[2]s]}]}}`

// repeatJSON returns the elements of a JSON array of about size bytes.
func repeatJSON(size int, element func(i int) string) string {
	var list strings.Builder
	list.WriteString(element(0))
	for i := 1; list.Len() < size; i++ {
		list.WriteString("," + element(i))
	}
	return list.String()
}

// noisyClients are the running clients of the noisy tenant.
type noisyClients struct {
	cluster            *threenodes.Cluster
	http               *http.Client
	accepted, rejected atomic.Int64
	// stop ends the clients. It returns an error if a request failed for any reason but a limit.
	stop func() error
}

// start returns once the cluster has accepted a request of the load.
func (n noise) start(ctx context.Context, cluster *threenodes.Cluster) (*noisyClients, error) {
	c := &noisyClients{cluster: cluster, http: &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: n.clients, DisableCompression: true}}}
	err := c.send(ctx, 0, 0, noisyRequest{method: http.MethodPut})
	for i := 0; n.setup != nil && i < threenodes.Members && err == nil; i++ {
		err = c.send(ctx, i, 0, n.setup(i))
	}
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	var wg sync.WaitGroup
	for i := range n.clients {
		own := i
		if n.setup != nil {
			own %= threenodes.Members
		}
		wg.Go(func() { cancel(c.repeat(ctx, i, n.request(own))) })
	}
	c.stop = sync.OnceValue(func() error {
		err := context.Cause(ctx)
		cancel(nil)
		wg.Wait()
		c.http.CloseIdleConnections()
		return err
	})
	for c.accepted.Load() == 0 {
		if pause(ctx, 10*time.Millisecond) != nil {
			return nil, c.stop()
		}
	}
	return c, nil
}

// errLimited is a response by which a cluster protects itself.
var errLimited = errors.New("the request exceeded a limit")

// repeat sends a request again as soon as it has the response.
func (c *noisyClients) repeat(ctx context.Context, client int, r noisyRequest) error {
	for n := 1; ; n++ {
		switch err := c.send(ctx, client, n, r); {
		case err == nil:
			c.accepted.Add(1)
		case errors.Is(err, errLimited):
			c.rejected.Add(1)
		default:
			return err
		}
	}
}

// send sends version n of a request, with an Idempotency-Key as the Go client does. It discards the
// response, so that the load costs this process little.
func (c *noisyClients) send(ctx context.Context, client, n int, r noisyRequest) error {
	body := bytes.ReplaceAll(r.body, []byte(variable), []byte(strconv.Itoa(10_000+n%50_000)))
	req, err := http.NewRequestWithContext(ctx, r.method, c.cluster.URL(client%threenodes.Members)+noisyTenant+r.path, bytes.NewReader(body))
	if err != nil {
		return err
	}
	req.Header.Set("Content-Type", wire.MediaJSON)
	req.Header.Set(wire.HeaderIdempotencyKey, rand.Text())
	resp, err := c.http.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode < http.StatusMultipleChoices {
		_, err = io.Copy(io.Discard, resp.Body)
		return err
	}
	problem, _ := io.ReadAll(io.LimitReader(resp.Body, 1024)) // the status is enough
	err = fmt.Errorf("%s %s: %s: %s", r.method, req.URL.Path, resp.Status, bytes.TrimSpace(problem))
	if resp.Header.Get("Retry-After") != "" || resp.StatusCode == http.StatusGatewayTimeout || bytes.Contains(problem, []byte(wire.CodeQuotaExceeded)) {
		return fmt.Errorf("%w: %w", errLimited, err)
	}
	return err
}
