package blocking

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptrace"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"github.com/org/envoy-control-plane/cluster/sources/internal/connections"
	"github.com/org/envoy-control-plane/cluster/sources/internal/entries"
	"github.com/org/envoy-control-plane/cluster/sources/registry"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

const (
	// maxWait is how long a server may keep a query. After it was restored from a backup, it keeps one through real changes.
	maxWait = time.Minute
	// maxNameWait is the same for services with host names, whose addresses are looked up after each answer.
	maxNameWait = 10 * time.Second
	// maxRequest bounds how long a server takes for an answer, besides waiting.
	maxRequest = 10 * time.Second
	// retryAfter is the pause after a failure.
	retryAfter = 5 * time.Second
	// Without HTTP/2 each query that waits takes a connection, and servers reset those of a client that has more than 200 (Consul) or
	// 100 (Nomad). Services beyond the limit are asked every pollEvery.
	pollEvery = 10 * time.Second
	// maxStarts is how many services are asked at the same time by queries that do not wait. While there is no connection with room for
	// more, each would open its own, also with HTTP/2.
	maxStarts = 16
	// maxErrorBody is how many bytes of an error response are read.
	maxErrorBody = 256
)

// Kind is what differs between servers.
type Kind struct {
	// Name is also in the names of the headers.
	Name string
	// Path leads to a service when its name is appended.
	Path string
	// Namespaces: the name of a service may have one before a slash.
	Namespaces bool
	// MaxWaiting is how many queries may wait without HTTP/2, of all sources that use one server.
	MaxWaiting int64
	// Parse returns the instances in a response. placed holds their default priority, weight and locality.
	Parse func(answer []byte, placed registry.Endpoint) ([]Instance, error)
	// Query has parameters for every request. Empty ones are omitted.
	Query url.Values
	// Causes maps texts in the server's error responses to explanations. The responses are not shown.
	Causes map[string]string
	// Health is set if the list does not include health checks. It reads the state of one instance's
	// checks, using get to request a path.
	Health func(get func(path string) ([]byte, error), service string, x Instance) (Health, error)
}

// Instance is an endpoint whose address may be a host name.
type Instance struct {
	registry.Endpoint

	Host string
	Port int
	Tags []string
	// ID identifies the instance to Kind.Health.
	ID string
	// Excluded means that the instance was deliberately taken out of service.
	Excluded bool
	// Unhealthy means that the instance does not pass its checks.
	Unhealthy bool
	// Unverified means that the instance's checks have never been readable.
	Unverified bool
}

// Registry is a server with blocking queries.
type Registry struct {
	registry.Target

	kind   Kind
	client *http.Client
	starts connections.Semaphore // capacity maxStarts
	// server is shared with other sources. It is nil until Follow has learned the server's IP address.
	server *connections.Server
	http1  atomic.Bool // the latest response did not use HTTP/2
}

// Open makes a Registry. It connects to nothing yet.
func Open(t registry.Target, k Kind) (*Registry, error) {
	client, err := t.Client()
	if err != nil {
		return nil, err
	}
	return &Registry{Target: t, kind: k, client: client, starts: make(connections.Semaphore, maxStarts)}, nil
}

// Follow implements registry.Registry.
func (r *Registry) Follow(ctx context.Context, tell func(...registry.Answer)) error {
	defer r.client.CloseIdleConnections()
	// While the server cannot be reached, it would take long until each service has failed.
	address, err := r.probe(ctx)
	if _, ok := errors.AsType[unreachableError](err); ok {
		return fmt.Errorf("query %s: %w", r.kind.Name, err)
	}
	r.server = connections.FromContext(ctx).Join(address)
	defer r.server.Leave()
	return registry.Each(ctx, r.Spec, tell, r.follow)
}

// probe sends a request and returns the server's IP address and port, which identify the server even
// if sources use different names for it.
func (r *Registry) probe(ctx context.Context) (address string, err error) {
	ctx, cancel := context.WithTimeout(ctx, maxRequest)
	defer cancel()
	var remote atomic.Value
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(c httptrace.GotConnInfo) {
		remote.Store(c.Conn.RemoteAddr().String())
	}})
	_, query := r.scope(nil)
	_, _, err = r.request(ctx, r.kind.Path, query)
	address, _ = remote.Load().(string)
	return address, err
}

// admit waits until a non-blocking request may start. A source has fewer slots than the server, so
// its slow requests cannot take all of them.
func (r *Registry) admit(ctx context.Context) (release func(), err error) {
	if err := r.starts.Acquire(ctx); err != nil {
		return nil, err
	}
	if err := r.server.Requests.Acquire(ctx); err != nil {
		r.starts.Release()
		return nil, err
	}
	return func() {
		r.server.Requests.Release()
		r.starts.Release()
	}, nil
}

// isCrowded reports whether the server has no room for idle connections, of which each source would
// otherwise keep two.
func (r *Registry) isCrowded() bool {
	return r.server != nil && r.http1.Load() && r.server.Watches() >= r.kind.MaxWaiting
}

// watch is the state that the queries for one service share.
type watch struct {
	*fsmpb.SourceService

	resolver entries.Resolver
	checks   map[string]check // by Instance.ID
	tagged   map[socket]bool  // listed instances that have had the service's tag
}

// socket identifies an instance by the address in its registration.
type socket struct {
	host string
	port int
}

// withTag returns the instances that have the service's tag, and marks those that lost it as
// excluded, because removing a tag is deliberate. Instances that never had it are only omitted:
// otherwise a mistyped tag in the source would remove every endpoint.
func (w *watch) withTag(all []Instance) (out []Instance) {
	if w.GetTag() == "" {
		return all
	}
	tagged := map[socket]bool{}
	for _, x := range all {
		at, has := socket{x.Host, x.Port}, slices.Contains(x.Tags, w.GetTag())
		if has || w.tagged[at] {
			tagged[at], x.Excluded = true, x.Excluded || !has
			out = append(out, x)
		}
	}
	w.tagged = tagged
	return out
}

// follow queries a service until ctx ends.
func (r *Registry) follow(ctx context.Context, s *fsmpb.SourceService, tell func(registry.Answer)) {
	// The index also moves without a change, so allow one query per second, with a burst of two.
	pace := rate.NewLimiter(rate.Every(time.Second), 2)
	w := &watch{SourceService: s}
	var last answer
	reserved := false
	defer func() {
		if reserved {
			r.server.RemoveWatch()
		}
	}()
	for pace.Wait(ctx) == nil {
		now, told, err := r.ask(ctx, w, last)
		if err != nil && last.index > 0 { // connections break while they wait
			last = answer{}
			continue
		}
		if err != nil {
			told = registry.Answer{Service: s.GetName(), Err: err}
		} else if !reserved && !now.http2 {
			reserved = r.server.AddWatch(r.kind.MaxWaiting)
		}
		waits := reserved || now.http2 || err != nil // a failure is not a delay
		if !waits {
			told.Late = fmt.Sprintf("changes may be delayed by up to %s, because %s allows only %d concurrent blocking queries over plain HTTP", pollEvery, r.kind.Name, r.kind.MaxWaiting)
		}
		tell(told)
		switch {
		case err != nil:
			now.index = 0
			registry.Pause(ctx, retryAfter)
		case !waits:
			now.index = 0
			registry.Pause(ctx, pollEvery)
		case now.index < last.index: // the server has lost its data, or has older data from a backup
			now.index = 0
		}
		last = now
	}
}

// answer is what the next query needs to know about the previous response.
type answer struct {
	// index is that of the last change. A query with it waits for the next change; a query without it
	// returns immediately.
	index uint64
	first bool // the query had no index
	http2 bool
	// wait is how long the next query may block. Addresses of host names and separate health checks
	// change without moving the index.
	wait time.Duration
}

func (r *Registry) ask(ctx context.Context, w *watch, last answer) (now answer, out registry.Answer, err error) {
	raw, now, err := r.get(ctx, w.SourceService, last)
	if err != nil {
		return now, out, fmt.Errorf("query %s: %w", r.kind.Name, err)
	}
	instances, err := r.kind.Parse(raw, registry.Placed(r.Spec, w.SourceService))
	if err != nil { // its text may quote the response of a server that the user cannot reach
		return now, out, fmt.Errorf("the response from %s is not a list of instances", r.kind.Name)
	}
	instances, now.wait = w.withTag(instances), maxWait
	var notes []string
	if r.kind.Health != nil {
		notes, now.wait = r.markUnhealthy(ctx, w, instances)
	}
	all := make([]entries.Entry, len(instances))
	for i, x := range instances {
		port := cmp.Or(w.GetPort(), strconv.Itoa(x.Port))
		all[i] = entries.Entry{
			Endpoint: x.Endpoint, Host: x.Host, Port: port,
			Excluded: x.Excluded, Unhealthy: x.Unhealthy, Unverified: x.Unverified,
		}
		if _, err := netip.ParseAddr(x.Host); err != nil {
			now.wait = min(now.wait, maxNameWait)
		}
	}
	out = w.resolver.Resolve(w.GetName(), all, registry.LookUp(ctx, entries.Hosts(all)))
	out.Notes = append(out.Notes, notes...)
	return now, out, nil
}

// scope returns the server's name for a service, and the parameters of requests about it.
func (r *Registry) scope(s *fsmpb.SourceService) (service string, query url.Values) {
	service, query = cmp.Or(s.GetService(), s.GetName()), url.Values{}
	for key := range r.kind.Query {
		if value := r.kind.Query.Get(key); value != "" {
			query.Set(key, value)
		}
	}
	if namespace, name, ok := strings.Cut(service, "/"); ok && r.kind.Namespaces {
		query.Set("namespace", namespace)
		service = name
	}
	return service, query
}

// get queries the instances of a service.
func (r *Registry) get(ctx context.Context, s *fsmpb.SourceService, last answer) (raw []byte, now answer, err error) {
	if last.index == 0 {
		release, err := r.admit(ctx)
		if err != nil {
			return nil, now, err
		}
		defer release()
	}
	service, query := r.scope(s)
	timeout := maxRequest
	if s.GetFilter() != "" {
		query.Set("filter", s.GetFilter())
	}
	if last.index > 0 {
		wait := last.wait - rand.N(last.wait/4) // otherwise all queries would always end together
		timeout += wait * 17 / 16               // servers add a sixteenth at most
		query.Set("index", strconv.FormatUint(last.index, 10))
		query.Set("wait", wait.Round(time.Millisecond).String())
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if last.index > 0 {
		// A server that has lost its data would keep the query, and a new connection may lead to such a one. So the next query has no
		// index then. Go's client also sends a query again when its connection breaks.
		var connected atomic.Bool
		ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(c httptrace.GotConnInfo) {
			if connected.Swap(true) || !c.Reused && !last.first {
				cancel()
			}
		}})
	}
	raw, now, err = r.request(ctx, r.kind.Path+url.PathEscape(service), query)
	now.first = last.index == 0
	return raw, now, err
}

// request returns the body of a response and the content of its headers.
func (r *Registry) request(ctx context.Context, path string, query url.Values) (raw []byte, now answer, err error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, r.Spec.GetAddress()+path+"?"+query.Encode(), http.NoBody)
	if err != nil {
		return nil, now, err
	}
	header, value := "X-"+r.kind.Name+"-Token", r.Credential.GetToken()
	if r.Credential.GetScheme() != "" {
		header = "Authorization"
		if value, err = r.Authorization(); err != nil {
			return nil, now, err
		}
	}
	if value != "" {
		req.Header.Set(header, value)
	}
	req.Close = !query.Has("index") && r.isCrowded()
	resp, err := r.client.Do(req)
	if err != nil {
		return nil, now, unreachableError{registry.Steady(err)}
	}
	defer resp.Body.Close()
	r.http1.Store(resp.ProtoMajor == 1)
	switch {
	case resp.StatusCode != http.StatusOK:
		return nil, now, r.statusError(resp)
	case resp.Header.Get("X-"+r.kind.Name+"-Results-Filtered-By-ACLs") == "true":
		return nil, now, errors.New("the token does not have permission to read all instances")
	}
	now.http2 = resp.ProtoMajor > 1
	now.index, _ = strconv.ParseUint(resp.Header.Get("X-"+r.kind.Name+"-Index"), 10, 64) // without one, no query blocks
	raw, err = io.ReadAll(resp.Body)
	return raw, now, registry.Steady(err)
}

// statusError describes a response with a status other than 200, and its cause if that is known.
func (r *Registry) statusError(resp *http.Response) error {
	body, _ := io.ReadAll(io.LimitReader(resp.Body, maxErrorBody)) // the status is enough without it
	err := &StatusError{Code: resp.StatusCode, Status: resp.Status, Body: string(body)}
	for text, cause := range r.kind.Causes {
		if strings.Contains(err.Body, text) {
			return fmt.Errorf("%w: %s", err, cause)
		}
	}
	return err
}

// StatusError is a response with a status other than 200.
type StatusError struct {
	Code   int
	Status string
	// Body is the beginning of the body. It is not shown, because the user may have no access to the server.
	Body string
}

func (e *StatusError) Error() string { return "the server returned " + e.Status }

// unreachableError means that there was no answer at all.
type unreachableError struct{ error }
