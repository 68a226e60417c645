package history

import (
	"context"
	"errors"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/org/envoy-control-plane/api/internal/feed"
	"github.com/org/envoy-control-plane/api/internal/problem"
	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/internal/stream"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
)

// tenantEvents streams a tenant's events as server-sent events.
func (s *Service) tenantEvents(c *rest.Call) (*rest.Response, error) {
	return s.serverSent(c, c.Param("tenant"))
}

// clusterEvents streams the events of the cluster itself, which belong to no tenant. They are about
// members, leaders, restores, the read-only mode, the feature level and the archive.
func (s *Service) clusterEvents(c *rest.Call) (*rest.Response, error) { return s.serverSent(c, "") }

// serverSent responds with a stream of server-sent events.
func (s *Service) serverSent(c *rest.Call, tenant string) (*rest.Response, error) {
	st, err := s.subscribe(c, tenant)
	if err != nil {
		return nil, err
	}
	c.Writer.Header().Set("Content-Type", wire.MediaEvents)
	if c.Request.Method == http.MethodHead {
		st.Close()
		return &rest.Response{}, nil
	}
	return &rest.Response{Stream: func(io.Writer) error {
		c.ClearTimeout()
		return st.ServeSSE(c.Ctx, c.Writer)
	}}, nil
}

// eventSocket streams a tenant's events, or without one the cluster's own, over
// a WebSocket.
func (s *Service) eventSocket(c *rest.Call) (*rest.Response, error) {
	tenant := c.Query.Get("tenant")
	if detail := rest.CheckStrictName(tenant); c.Query.Has("tenant") && detail != "" {
		return nil, problem.InvalidParameter("tenant", "%s", detail)
	}
	if err := authorizeSocket(c, tenant); err != nil {
		return nil, err
	}
	if err := stream.CheckUpgrade(c.Request); err != nil {
		return nil, err
	}
	st, err := s.subscribe(c, tenant)
	if err != nil {
		return nil, err
	}
	return &rest.Response{Hijack: func(w http.ResponseWriter) int { return st.ServeWebSocket(c.Ctx, w, c.Request) }}, nil
}

// authorizeSocket checks the caller's rights as the routes of server-sent events do.
func authorizeSocket(c *rest.Call, tenant string) error {
	same := *c.Route
	same.Scope = rest.ScopeFleet
	if tenant == "" {
		same.Role, same.Scope = rest.Admin, rest.ScopeCluster
	}
	c.Route, c.Params = &same, map[string]string{"tenant": tenant}
	return c.Authorize()
}

// streamStart reads where a stream begins. Last-Event-ID wins over the URL: a client that
// reconnects sends both.
func streamStart(c *rest.Call) (stream.Start, error) {
	last := c.Request.Header.Get(wire.HeaderLastEventID)
	since, sinceIndex := c.Query.Has("since"), c.Query.Has("since_index")
	const not = "must be a sequence number or an event ID of the form epoch/number, not %q"
	switch {
	case since && sinceIndex:
		return stream.Start{}, problem.InvalidParameter("since_index", "cannot be combined with since")
	case last != "":
		p, ok := stream.ParsePosition(last)
		if !ok {
			refusal := problem.New(wire.CodeInvalidParameter, "the header %s is invalid", wire.HeaderLastEventID)
			refusal.Errors = []wire.FieldError{{Path: "header." + wire.HeaderLastEventID, Detail: strconv.Quote(last) + " is not an event ID"}}
			return stream.Start{}, refusal
		}
		return stream.Start{Position: p}, nil
	case since || sinceIndex:
		name := "since"
		if sinceIndex {
			name = "since_index"
		}
		p, ok := stream.ParsePosition(c.Query.Get(name))
		if !ok {
			return stream.Start{}, problem.InvalidParameter(name, not, c.Query.Get(name))
		}
		return stream.Start{Position: p, ByIndex: sinceIndex}, nil
	}
	return stream.Start{}, nil
}

// eventKinds reads the kinds of events that are asked for, nil for all.
func eventKinds(c *rest.Call) ([]string, error) {
	var kinds []string
	for _, value := range c.Query["kind"] {
		for kind := range strings.SplitSeq(value, ",") {
			if !slices.Contains(fsm.EventKinds(), kind) {
				return nil, problem.InvalidParameter("kind", "unknown event kind %q", kind)
			}
			kinds = append(kinds, kind)
		}
	}
	return kinds, nil
}

// subscribe opens a stream of a tenant's events at the position in the request. The caller must
// serve or close it.
func (s *Service) subscribe(c *rest.Call, tenant string) (*stream.Stream, error) {
	begin, err := streamStart(c)
	if err != nil {
		return nil, err
	}
	req := stream.Request{
		Tenant: tenant, Fleet: c.Query.Get("fleet"), Start: begin, Follow: true, Expires: c.Principal.Expires,
	}
	if req.Kinds, err = eventKinds(c); err != nil {
		return nil, err
	}
	if c.Query.Has("follow") {
		if req.Follow, err = c.QueryBool("follow"); err != nil {
			return nil, err
		}
	}
	state, err := s.stateAt(c, tenant, begin)
	if err != nil {
		return nil, err
	}
	reader, err := s.hub.Open(tenant, s.caller(c))
	switch {
	case errors.Is(err, feed.ErrFull):
		return nil, problem.New(wire.CodeTooManyStreams, "this control plane node has reached its limit of %d event streams; try another node", s.deps.EventStreams)
	case errors.Is(err, feed.ErrShare):
		return nil, problem.New(wire.CodeTooManyStreams, "%s has reached the per-client limit of event streams on this node; try another node", c.Principal.ID)
	case err != nil:
		return nil, err
	}
	c.Index = state.Index()
	return s.streams.Open(c.Ctx, state, reader, req, &subscriber{s: s, c: c})
}

// subscriber implements [stream.Subscriber] for a request.
type subscriber struct {
	s *Service
	c *rest.Call
}

// Reauthorize fails if the caller's token is no longer valid, or no longer has the required role. The
// state does not tell, because an identity provider may have withdrawn the token's key.
func (sub *subscriber) Reauthorize() error {
	who, err := sub.s.deps.Authenticate(sub.c.Request)
	if err != nil {
		return problem.New(wire.CodeUnauthenticated, "%v", err)
	}
	sub.c.Principal = who
	return sub.c.Authorize()
}

func (sub *subscriber) ArchiveError(ctx context.Context, err error) error {
	return sub.s.node.ArchiveErrorFor(ctx, sub.c.ID, err)
}

func (sub *subscriber) Problem(err error) *wire.Problem { return sub.s.deps.ProblemFor(sub.c, err) }

func (sub *subscriber) RequestID() string { return sub.c.ID }

// caller names who opens a stream, "" without authentication: all are the same one then.
func (s *Service) caller(c *rest.Call) string {
	if s.deps.Anonymous {
		return ""
	}
	return c.Principal.ID
}

// stateAt returns a state that has the event or log entry before a start. If this node
// lacks it, it makes sure first that it does not lag.
func (s *Service) stateAt(c *rest.Call, tenant string, begin stream.Start) (*fsm.State, error) {
	state := s.node.State()
	var err error
	if begin.ByIndex {
		if state, err = s.node.WaitForIndex(c.Ctx, begin.Position.Number); err != nil {
			return nil, err
		}
	}
	refusal := begin.Check(state, tenant)
	if refusal == nil {
		return state, nil
	}
	if state, err = s.node.ConfirmedState(c.Ctx); err != nil {
		return nil, err
	}
	if refusal = begin.Check(state, tenant); refusal != nil {
		return nil, refusal
	}
	return state, nil
}
