package agentapi

import (
	"bufio"
	"bytes"
	"context"
	"crypto"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"sync"
	"time"
)

const (
	// requestTimeout limits one request to one node.
	requestTimeout = 15 * time.Second
	// SnapshotTimeout is the time that both sides allow for transferring a snapshot.
	SnapshotTimeout = 2 * time.Minute

	// HeaderCurrent asks a node that may be behind the cluster to refuse the request with CodeBehind.
	HeaderCurrent = "Ecp-Require-Current"
	// After maxBehind such refusals in one call, the quorum is probably lost, and the client accepts
	// any node for acceptBehindFor.
	maxBehind       = 5
	acceptBehindFor = 2 * time.Minute
	// A call with less than searchReserve left also accepts any node.
	searchReserve = 3 * time.Second

	maxResponseBytes = 1 << 20
	maxSnapshotBytes = 1 << 30
)

// Config is the initial state of a Client.
type Config struct {
	// Key is the machine's identity.
	Key crypto.Signer
	// Addresses are the token's addresses. The client also uses Cluster.Nodes.
	Addresses []string
	// Cluster comes from the latest response. Before joining, only its TrustDomain is known.
	Cluster Cluster
	// Pin verifies the nodes while Cluster.CA is empty.
	Pin []byte
}

// Client calls the nodes. It sends nothing to a server that it has not verified. A call moves on
// if a node is unreachable or cannot serve it, and prefers nodes that are not behind. The client adopts the
// addresses and CA bundle in responses; the caller persists them. It is safe for
// concurrent use and holds no connections between calls.
type Client struct {
	certificate tls.Certificate
	seeds       []string

	mu    sync.Mutex
	trust trust
	nodes []string
	last  target // the node that answered last
	// allBehindAt is when a call last found no current node.
	allBehindAt time.Time
}

// NewClient returns a client.
func NewClient(c Config) (*Client, error) {
	certificate, err := selfSigned(c.Key)
	if err != nil {
		return nil, err
	}
	return &Client{
		certificate: certificate, seeds: c.Addresses, nodes: c.Cluster.Nodes,
		trust: trust{domain: c.Cluster.TrustDomain, pin: c.Pin, ca: c.Cluster.CA},
	}, nil
}

// Client returns a client that trusts the cluster which issued the token.
func (t Token) Client(key crypto.Signer) (*Client, error) {
	return NewClient(Config{Key: key, Addresses: t.Addresses, Cluster: Cluster{TrustDomain: t.TrustDomain}, Pin: t.Pin})
}

// addresses requires c.mu.
func (c *Client) addresses() []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(c.seeds, c.nodes))))
}

// Probe returns the IP address and port of a node that completes a verified handshake. Such a node
// is serving xDS. Probe sends no request, so it works before joining and after removal.
func (c *Client) Probe(ctx context.Context) (string, error) {
	a, failures := c.connect(ctx, map[string]bool{})
	if a.conn == nil {
		return "", unreachable(failures)
	}
	_ = a.conn.Close()
	return a.resolved, nil
}

// Join redeems a join token.
func (c *Client) Join(ctx context.Context, r JoinRequest) (*JoinResponse, error) {
	out, chain, err := post[JoinResponse](ctx, c, PathJoin, r)
	if err == nil {
		c.adopt(&out.Cluster, chain)
	}
	return out, err
}

// JoinNode redeems an invitation.
func (c *Client) JoinNode(ctx context.Context, r JoinNodeRequest) (*JoinNodeResponse, error) {
	out, _, err := post[JoinNodeResponse](ctx, c, PathJoinNode, r)
	return out, err
}

// Certificate requests a certificate for Envoy's key.
func (c *Client) Certificate(ctx context.Context, key crypto.PublicKey) (*CertificateResponse, error) {
	der, err := x509.MarshalPKIXPublicKey(key)
	if err != nil {
		return nil, fmt.Errorf("encode Envoy's public key: %w", err)
	}
	out, _, err := post[CertificateResponse](ctx, c, PathCertificate, CertificateRequest{PublicKey: der})
	return out, err
}

// Sync reports the machine's state. Facts that exceed MaxRequestBytes are shortened.
func (c *Client) Sync(ctx context.Context, r SyncRequest) (*SyncResponse, error) {
	body, err := r.encode()
	if err != nil {
		return nil, fmt.Errorf("encode the facts: %w", err)
	}
	out, chain, err := post[SyncResponse](ctx, c, PathSync, json.RawMessage(body))
	if err == nil {
		c.adopt(&out.Cluster, chain)
	}
	return out, err
}

// Snapshot downloads and verifies the fleet's snapshot, and returns it in encoded form.
func (c *Client) Snapshot(ctx context.Context) (SnapshotInfo, []byte, error) {
	data, _, err := c.call(ctx, PathSnapshot, nil)
	if err != nil {
		return SnapshotInfo{}, nil, err
	}
	info, err := VerifySnapshot(data)
	return info, data, err
}

// Leave removes the machine's registration. It also succeeds if the machine is not enrolled.
func (c *Client) Leave(ctx context.Context) error {
	_, _, err := post[struct{}](ctx, c, PathLeave, struct{}{})
	if CodeOf(err) == CodeNotEnrolled {
		return nil
	}
	return err
}

// adopt updates the client from a response. A CA bundle that does not verify the node that sent it
// would lock the machine out, so the response gets the previous bundle instead.
func (c *Client) adopt(cluster *Cluster, chain []*x509.Certificate) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(cluster.Nodes) > 0 {
		c.nodes = slices.Clone(cluster.Nodes)
	}
	next := trust{domain: c.trust.domain, ca: cluster.CA}
	if next.ca != c.trust.ca && next.verify(chain, time.Now()) == nil {
		c.trust = next
	}
	*cluster = Cluster{TrustDomain: c.trust.domain, Nodes: slices.Clone(c.nodes), CA: c.trust.ca}
}

func post[T any](ctx context.Context, c *Client, path string, request any) (*T, []*x509.Certificate, error) {
	body, err := json.Marshal(request)
	if err != nil {
		return nil, nil, fmt.Errorf("encode the request: %w", err)
	}
	data, chain, err := c.call(ctx, path, body)
	if err != nil {
		return nil, nil, err
	}
	out := new(T)
	if err := json.Unmarshal(data, out); err != nil {
		return nil, nil, fmt.Errorf("decode the response: %w", err)
	}
	return out, chain, nil
}

// call returns the first successful response and the certificates of the node that sent it. All
// requests are idempotent, so one whose response is lost can go to the next node.
func (c *Client) call(ctx context.Context, path string, body []byte) ([]byte, []*x509.Certificate, error) {
	var failures []error
	refusalsLeft := c.refusalsAllowed()
	for tried := map[string]bool{}; ; {
		a, failed := c.connect(ctx, tried)
		if failures = append(failures, failed...); a.conn == nil {
			return nil, nil, unreachable(failures)
		}
		if deadline, limited := ctx.Deadline(); limited && time.Until(deadline) < searchReserve {
			refusalsLeft = 0
		}
		data, err := c.exchange(ctx, a, path, body, refusalsLeft > 0)
		if CodeOf(err) == CodeBehind && refusalsLeft > 0 {
			tried[a.resolved] = false // it may be a load balancer, or the only node left
			if refusalsLeft--; refusalsLeft == 0 {
				c.mu.Lock()
				c.allBehindAt = time.Now()
				c.mu.Unlock()
			}
			continue
		}
		switch CodeOf(err) {
		case "", CodeUnavailable, CodeRateLimited, CodeNotFound:
			if err != nil {
				failures = append(failures, fmt.Errorf("%s: %w", a.address, err))
				continue
			}
		}
		c.mu.Lock()
		c.last = a.target
		c.mu.Unlock()
		return data, a.conn.ConnectionState().PeerCertificates, err
	}
}

// refusalsAllowed returns how often a call may be refused with CodeBehind.
func (c *Client) refusalsAllowed() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	if time.Since(c.allBehindAt) < acceptBehindFor {
		return 0
	}
	return maxBehind
}

func unreachable(failures []error) error {
	if len(failures) == 0 {
		return errors.New("no node address is configured")
	}
	return errors.Join(failures...)
}

// exchange sends one request and closes the connection.
func (c *Client) exchange(ctx context.Context, a attempt, path string, body []byte, current bool) ([]byte, error) {
	method, timeout, limit := http.MethodPost, requestTimeout, int64(maxResponseBytes)
	if path == PathSnapshot {
		method, timeout, limit = http.MethodGet, SnapshotTimeout, maxSnapshotBytes
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	context.AfterFunc(ctx, func() { _ = a.conn.Close() })
	at := url.URL{Scheme: "https", Host: a.address, Path: path}
	request, err := http.NewRequestWithContext(ctx, method, at.String(), bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	request.Close = true
	request.Header.Set("Content-Type", "application/json")
	if current {
		request.Header.Set(HeaderCurrent, "true")
	}
	data, status, err := roundTrip(a.conn, request, limit)
	switch {
	case err != nil && ctx.Err() != nil:
		return nil, fmt.Errorf("no response: %w", ctx.Err())
	case err != nil:
		return nil, fmt.Errorf("no response: %w", err)
	case status == http.StatusOK:
		return data, nil
	}
	refusal := &Error{}
	if json.Unmarshal(data, refusal) != nil || refusal.Code == "" {
		return nil, fmt.Errorf("unexpected response with status %d", status)
	}
	return nil, refusal
}

func roundTrip(conn io.ReadWriter, request *http.Request, limit int64) (body []byte, status int, err error) {
	if err := request.Write(conn); err != nil {
		return nil, 0, err
	}
	response, err := http.ReadResponse(bufio.NewReader(io.LimitReader(conn, limit)), request)
	if err != nil {
		return nil, 0, err
	}
	defer response.Body.Close()
	body, err = io.ReadAll(response.Body)
	return body, response.StatusCode, err
}
