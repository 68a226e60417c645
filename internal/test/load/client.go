package load

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/test/history"
	"github.com/org/envoy-control-plane/internal/wait"
)

// Options configure a Client.
type Options struct {
	// ID distinguishes the clients in a history.
	ID   int
	Seed uint64
	// URLs returns the addresses of the nodes that are currently available.
	URLs    func() []string
	History *history.Recorder
	// Broken is called for a response that violates the API contract.
	Broken func(format string, args ...any)
	// Token, if set, is sent as a bearer token.
	Token string
	// AttemptTime is the timeout of each attempt, and Attempts is the maximum number of attempts
	// per request. They default to 3 s and 5.
	AttemptTime time.Duration
	Attempts    int
	// Obeys makes the client honour Retry-After before it retries.
	Obeys bool
}

// Client calls random nodes, one operation at a time. Unlike api/client, it records each attempt
// and sometimes resends acknowledged writes.
type Client struct {
	Options
	http *http.Client
	rand *rand.Rand
	// index is the newest index that this client saw acknowledged, revisions has the
	// newest revision of each fleet.
	index     uint64
	revisions map[string]uint64
}

// New returns a Client. It sends no request yet.
func New(o Options) *Client {
	o.AttemptTime, o.Attempts = cmp.Or(o.AttemptTime, 3*time.Second), cmp.Or(o.Attempts, 5)
	return &Client{
		Options: o, rand: rand.New(rand.NewPCG(o.Seed, uint64(o.ID))), revisions: map[string]uint64{},
		http: &http.Client{Timeout: o.AttemptTime, Transport: &http.Transport{DisableCompression: true, IdleConnTimeout: 5 * time.Second}},
	}
}

// As returns a copy of the client that uses only one node and has its own id and history.
func (c *Client) As(id int, url string, h *history.Recorder) *Client {
	o := c.Options
	o.ID, o.URLs, o.History = id, func() []string { return []string{url} }, h
	return New(o)
}

// Answer is the response from one node.
type Answer struct {
	Status int
	Header http.Header
	Body   []byte
}

// Into decodes the body of a successful response.
func (a *Answer) Into(v any) error { return json.Unmarshal(a.Body, v) }

func (a *Answer) index() uint64 {
	n, _ := strconv.ParseUint(a.Header.Get(wire.HeaderIndex), 10, 64)
	return n
}

// Code returns the error code in the body, or "".
func (a *Answer) Code() wire.Code {
	var p wire.Problem
	_ = json.Unmarshal(a.Body, &p) // without a problem there is no code
	return p.Code
}

// Send makes one attempt. The request has no GetBody, so net/http cannot retry it.
func (c *Client) Send(ctx context.Context, method, target, key string, body []byte) (*Answer, error) {
	req, err := http.NewRequestWithContext(ctx, method, target, io.NopCloser(bytes.NewReader(body)))
	if err != nil {
		return nil, err
	}
	if c.Token != "" {
		req.Header.Set("Authorization", "Bearer "+c.Token)
	}
	if method == http.MethodGet {
		req.Body = http.NoBody
	} else {
		req.ContentLength = int64(len(body))
		req.Header.Set("Content-Type", wire.MediaJSON)
		req.Header.Set(wire.HeaderIdempotencyKey, key)
	}
	resp, err := c.http.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	got, err := io.ReadAll(resp.Body)
	return &Answer{resp.StatusCode, resp.Header, got}, err
}

// KeyPrefix is the prefix of every idempotency key, so that tests can find a
// write in a file.
const KeyPrefix = "load-suite-"

// write sends one write until a node decides it, always with the same key.
func (c *Client) write(ctx context.Context, o *history.Operation, method, path string, body any) {
	encoded, err := json.Marshal(body)
	if err != nil {
		panic(err)
	}
	key := fmt.Sprintf("%s%d-%d", KeyPrefix, c.ID, o.ID)
	open := false
	last := ""
	for range c.Attempts {
		last = c.anyNode(last)
		target := last + path
		a, err := c.Send(ctx, method, target, key, encoded)
		note(o, target, a, err)
		switch verdict := judge(a, err); verdict {
		case history.Applied:
			c.took(o, a)
			c.History.End(o, history.Applied)
			if c.rand.IntN(5) == 0 {
				c.again(ctx, o, method, path, key, encoded, a)
			}
			return
		case history.Refused:
			c.History.End(o, history.Refused)
			return
		case history.Unknown:
			open = true
		case history.Nothing:
		default:
			c.Broken("operation %d: %s", o.ID, verdict)
			open = true
		}
		if !c.pauseAfter(ctx, a) {
			break
		}
	}
	if open {
		c.History.End(o, history.Unknown)
	} else {
		c.History.End(o, history.Nothing)
	}
}

// judge returns what the answer to a write means by the API's contract.
func judge(a *Answer, err error) string {
	var dial *net.OpError
	switch {
	case err != nil && errors.As(err, &dial) && dial.Op == "dial":
		return history.Nothing
	case err != nil:
		return history.Unknown
	case a.Status/100 == 2:
		return history.Applied
	case a.Code() == wire.CodeRevisionConflict:
		return history.Refused
	case a.Status == http.StatusTooManyRequests, a.Status == http.StatusServiceUnavailable, a.Status == http.StatusInsufficientStorage:
		return history.Nothing
	case a.Status >= http.StatusInternalServerError:
		return history.Unknown
	default:
		return fmt.Sprintf("%d is no answer to a good request: %s", a.Status, a.Body)
	}
}

func (c *Client) took(o *history.Operation, a *Answer) {
	var written struct{ Index, Revision uint64 }
	if err := a.Into(&written); err != nil || written.Index == 0 {
		c.Broken("operation %d: %s: %v", o.ID, a.Body, err)
	}
	o.Index, o.Revision = written.Index, written.Revision
	c.index = max(c.index, o.Index)
	c.revisions[o.Key] = max(c.revisions[o.Key], o.Revision)
}

// again repeats an acknowledged write. The answer must be the same as the first
// one.
func (c *Client) again(ctx context.Context, o *history.Operation, method, path, key string, body []byte, first *Answer) {
	a, err := c.Send(ctx, method, c.anyNode("")+path, key, body)
	if err != nil || judge(a, nil) == history.Nothing || judge(a, nil) == history.Unknown {
		return
	}
	if a.Status != first.Status || !bytes.Equal(a.Body, first.Body) || a.Header.Get(wire.HeaderReplayed) != "true" {
		c.Broken("operation %d was answered %d %s, and again %d %s (replayed: %q)",
			o.ID, first.Status, first.Body, a.Status, a.Body, a.Header.Get(wire.HeaderReplayed))
	}
}

// read reads from one node. Status 404 means that there is no data yet.
func (c *Client) read(ctx context.Context, o *history.Operation, path string, into any) bool {
	last := ""
	for range c.Attempts {
		last = c.anyNode(last)
		target := last + path
		a, err := c.Send(ctx, http.MethodGet, target, "", nil)
		note(o, target, a, err)
		switch {
		case err == nil && a.Status == http.StatusOK:
			if err := a.Into(into); err != nil {
				c.Broken("operation %d: %s: %v", o.ID, a.Body, err)
			}
			o.Index = a.index()
			return true
		case err == nil && a.Status == http.StatusNotFound:
			o.Index = a.index()
			return true
		}
		if !c.pauseAfter(ctx, a) {
			break
		}
	}
	return false
}

// anyNode returns a random node, if possible not the last one.
func (c *Client) anyNode(last string) string {
	urls := c.URLs()
	if len(urls) == 0 {
		return "http://0.0.0.0:1" // refuses connections, like a service without pods
	}
	if others := slices.DeleteFunc(slices.Clone(urls), func(u string) bool { return u == last }); len(others) > 0 {
		urls = others
	}
	return urls[c.rand.IntN(len(urls))]
}

// pauseAfter waits before the next attempt; a is nil if there was no answer.
func (c *Client) pauseAfter(ctx context.Context, a *Answer) bool {
	if a != nil && c.Obeys {
		seconds, _ := strconv.Atoi(a.Header.Get("Retry-After"))
		time.Sleep(time.Duration(seconds) * time.Second)
	}
	return c.pause(ctx, 300*time.Millisecond)
}

// pause waits for a random time up to d. It returns false if ctx ends first.
func (c *Client) pause(ctx context.Context, d time.Duration) bool {
	return wait.Sleep(ctx, time.Duration(c.rand.Int64N(int64(d))))
}

// note records the result of an attempt.
func note(o *history.Operation, target string, a *Answer, err error) {
	host := target
	if u, e := url.Parse(target); e == nil {
		host = u.Hostname()
	}
	switch {
	case err != nil:
		o.Attempts = append(o.Attempts, host+": "+err.Error())
	case a.Status/100 == 2:
		o.Attempts = append(o.Attempts, host+": "+strconv.Itoa(a.Status))
	default:
		o.Attempts = append(o.Attempts, fmt.Sprintf("%s: %d %s", host, a.Status, a.Code()))
	}
}
