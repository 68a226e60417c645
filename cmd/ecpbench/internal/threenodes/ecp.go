package threenodes

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/org/envoy-control-plane/internal/launch"
)

// ecp are clusters of envoy-control-plane.
type ecp struct {
	// secret signs the writers' tokens. It is empty without authentication.
	secret string
}

func newECP(authenticate bool) ecp {
	if !authenticate {
		return ecp{}
	}
	return ecp{secret: rand.Text() + rand.Text()}
}

func (e ecp) start(c *Cluster, i int, under []string) (*launch.Process, error) {
	var join []string
	for _, p := range c.ports {
		join = append(join, launch.Loopback(p.Gossip))
	}
	n, err := launch.StartNode(launch.NodeOptions{
		Bin: c.o.Bin, ID: c.id(i), Dir: c.dir(i), Ports: c.ports[i], Join: join, Expect: Members,
		// The caller's environment must not influence the result.
		Env:  []string{"LOG_LEVEL=warn", "JWT_SECRET=" + e.secret, "JWT_SECRET_FILE="},
		Args: append([]string{"--advertise", "127.0.0.1"}, c.o.Args...), Under: under,
	})
	if err != nil {
		return nil, err
	}
	return n.Process, nil
}

func (ecp) address(c *Cluster, i int) string { return launch.Loopback(c.ports[i].HTTP) }

func (ecp) metrics(c *Cluster, i int) string {
	return "http://" + launch.Loopback(c.ports[i].Metrics) + "/metrics"
}

func (ecp) leaderMetric() string    { return "ecp_raft_leader" }
func (ecp) electionsMetric() string { return "ecp_raft_term" }

func (e ecp) ready(ctx context.Context, c *Cluster, i int) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+e.address(c, i)+"/ready", http.NoBody)
	if err != nil {
		return err
	}
	return do(http.DefaultClient, req)
}

func (e ecp) writer(key string, addresses [Members]string) Writer {
	w := newRESTWriter(addresses, http.MethodPut, "/api/v1/tenants/default/endpoints/"+key)
	if e.secret != "" {
		claims := jwt.MapClaims{"sub": key, "role": "operator", "tenant": "default", "exp": time.Now().AddDate(0, 0, 30).Unix()}
		token, _ := jwt.NewWithClaims(jwt.SigningMethodHS256, claims).SignedString([]byte(e.secret)) // HMAC cannot fail
		w.authorization = "Bearer " + token
	}
	return w
}

func newRESTWriter(addresses [Members]string, method, path string) *restWriter {
	return &restWriter{
		client:    &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 1, DisableCompression: true}},
		addresses: addresses, method: method, path: path,
	}
}

// restWriter sends JSON values to one path.
type restWriter struct {
	client    *http.Client
	addresses [Members]string
	method    string
	path      string
	// authorization is the header's value, or empty.
	authorization string
}

func (w *restWriter) Put(ctx context.Context, member int, value []byte) error {
	req, err := http.NewRequestWithContext(ctx, w.method, "http://"+w.addresses[member]+w.path, bytes.NewReader(value))
	if err != nil {
		return err
	}
	req.Header.Set("Content-Type", "application/json")
	if w.authorization != "" {
		req.Header.Set("Authorization", w.authorization)
	}
	return do(w.client, req)
}

func (w *restWriter) Close() { w.client.CloseIdleConnections() }

// do sends a request. Any status but 2xx is an error.
func do(client *http.Client, req *http.Request) error {
	resp, err := client.Do(req)
	if err != nil {
		return err
	}
	body, err := io.ReadAll(io.LimitReader(resp.Body, 1<<20))
	err = errors.Join(err, resp.Body.Close())
	if resp.StatusCode/100 != 2 {
		return fmt.Errorf("%s: %s", resp.Status, strings.TrimSpace(string(body)))
	}
	return err
}

// Endpoints returns a ClusterLoadAssignment as JSON with about size bytes. Its
// content depends on n.
func Endpoints(key string, size, n int) []byte {
	const form = `{"cluster_name":"%s","endpoints":[{"lb_endpoints":[{"endpoint":{"address":{"socket_address":` +
		`{"address":"10.0.0.1","port_value":%d}},"hostname":"%s"}}]}]}`
	port := 1 + n%65535
	spare := size - len(fmt.Sprintf(form, key, port, ""))
	return fmt.Appendf(nil, form, key, port, strings.Repeat("h", max(1, spare)))
}
