package api

import (
	"context"
	"errors"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/org/envoy-control-plane/api/feed"
	"github.com/org/envoy-control-plane/api/internal/stream"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
)

// tenantEvents streams a tenant's events as server-sent events.
func (s *Server) tenantEvents(c *call) (*answer, error) { return s.serverSent(c, c.param("tenant")) }

// clusterEvents streams the events of the cluster itself, which belong to no tenant. They are about
// members, leaders, restores, the read-only mode, the feature level and the archive.
func (s *Server) clusterEvents(c *call) (*answer, error) { return s.serverSent(c, "") }

// serverSent responds with a stream of server-sent events.
func (s *Server) serverSent(c *call, tenant string) (*answer, error) {
	st, err := s.subscribe(c, tenant)
	if err != nil {
		return nil, err
	}
	c.w.Header().Set("Content-Type", wire.MediaEvents)
	if c.r.Method == http.MethodHead {
		st.Close()
		return &answer{}, nil
	}
	return &answer{stream: func(io.Writer) error {
		c.unlimitTime()
		return st.ServeSSE(c.ctx, c.w)
	}}, nil
}

// eventSocket streams a tenant's events, or without one the cluster's own, over
// a WebSocket.
func (s *Server) eventSocket(c *call) (*answer, error) {
	tenant := c.query.Get("tenant")
	if detail := checkOwnName(tenant); c.query.Has("tenant") && detail != "" {
		return nil, refuseParameter("tenant", "%s", detail)
	}
	if err := c.authorizeSocket(tenant); err != nil {
		return nil, err
	}
	if err := stream.CheckUpgrade(c.r); err != nil {
		return nil, err
	}
	st, err := s.subscribe(c, tenant)
	if err != nil {
		return nil, err
	}
	return &answer{hijack: func(w http.ResponseWriter) int { return st.ServeWebSocket(c.ctx, w, c.r) }}, nil
}

// authorizeSocket checks the caller's rights as the routes of server-sent events do.
func (c *call) authorizeSocket(tenant string) error {
	same := *c.route
	same.Scope = ScopeFleet
	if tenant == "" {
		same.Role, same.Scope = admin, ScopeCluster
	}
	c.route, c.params = &same, map[string]string{"tenant": tenant}
	return c.authorize()
}

// start reads where a stream begins. Last-Event-ID wins over the URL: a client that
// reconnects sends both.
func (c *call) start() (stream.Start, error) {
	last := c.r.Header.Get(wire.HeaderLastEventID)
	since, sinceIndex := c.query.Has("since"), c.query.Has("since_index")
	const not = "must be a sequence number or an event ID of the form epoch/number, not %q"
	switch {
	case since && sinceIndex:
		return stream.Start{}, refuseParameter("since_index", "cannot be combined with since")
	case last != "":
		p, ok := stream.ParsePosition(last)
		if !ok {
			refusal := refuse(wire.CodeInvalidParameter, "the header %s is invalid", wire.HeaderLastEventID)
			refusal.Errors = []wire.FieldError{{Path: "header." + wire.HeaderLastEventID, Detail: strconv.Quote(last) + " is not an event ID"}}
			return stream.Start{}, refusal
		}
		return stream.Start{Position: p}, nil
	case since || sinceIndex:
		name := "since"
		if sinceIndex {
			name = "since_index"
		}
		p, ok := stream.ParsePosition(c.query.Get(name))
		if !ok {
			return stream.Start{}, refuseParameter(name, not, c.query.Get(name))
		}
		return stream.Start{Position: p, ByIndex: sinceIndex}, nil
	}
	return stream.Start{}, nil
}

// kinds reads the kinds of events that are asked for, nil for all.
func (c *call) kinds() ([]string, error) {
	var kinds []string
	for _, value := range c.query["kind"] {
		for kind := range strings.SplitSeq(value, ",") {
			if !slices.Contains(fsm.EventKinds(), kind) {
				return nil, refuseParameter("kind", "unknown event kind %q", kind)
			}
			kinds = append(kinds, kind)
		}
	}
	return kinds, nil
}

// subscribe opens a stream of a tenant's events at the position in the request. The caller must
// serve or close it.
func (s *Server) subscribe(c *call, tenant string) (*stream.Stream, error) {
	begin, err := c.start()
	if err != nil {
		return nil, err
	}
	req := stream.Request{
		Tenant: tenant, Fleet: c.query.Get("fleet"), Start: begin, Follow: true, Expires: c.principal.Expires,
	}
	if req.Kinds, err = c.kinds(); err != nil {
		return nil, err
	}
	if c.query.Has("follow") {
		if req.Follow, err = c.flag("follow"); err != nil {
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
		return nil, refuse(wire.CodeTooManyStreams, "this control plane node has reached its limit of %d event streams; try another node", s.cfg.EventStreams)
	case errors.Is(err, feed.ErrShare):
		return nil, refuse(wire.CodeTooManyStreams, "%s has reached the per-client limit of event streams on this node; try another node", c.principal.ID)
	case err != nil:
		return nil, err
	}
	c.index = state.Index()
	return s.streams.Open(c.ctx, state, reader, req, &subscriber{s: s, c: c, access: state.Access()})
}

// subscriber implements [stream.Subscriber] for a request.
type subscriber struct {
	s *Server
	c *call
	// access is the snapshot of tokens and bindings that the caller was last checked against.
	access *fsm.Access
}

// Reauthorize fails if the caller's token was revoked or no longer has the required role.
func (sub *subscriber) Reauthorize() error {
	current := sub.s.deps.Cluster.State().Access()
	if current == sub.access {
		return nil
	}
	sub.access = current
	who, err := sub.s.auth.Authenticate(sub.c.r)
	if err != nil {
		return refuse(wire.CodeUnauthenticated, "%v", err)
	}
	sub.c.principal = who
	return sub.c.authorize()
}

func (sub *subscriber) ArchiveError(ctx context.Context, err error) error {
	return sub.s.archiveError(ctx, sub.c.id, err)
}

func (sub *subscriber) Problem(err error) *wire.Problem { return sub.s.problemFor(sub.c, err) }

func (sub *subscriber) RequestID() string { return sub.c.id }

// caller names who opens a stream, "" without authentication: all are the same one then.
func (s *Server) caller(c *call) string {
	if s.open() {
		return ""
	}
	return c.principal.ID
}

// stateAt returns a state that has the event or log entry before a start. If this node
// lacks it, it makes sure first that it does not lag.
func (s *Server) stateAt(c *call, tenant string, begin stream.Start) (*fsm.State, error) {
	state := s.deps.Cluster.State()
	var err error
	if begin.ByIndex {
		if state, err = s.reached(c.ctx, begin.Position.Number); err != nil {
			return nil, err
		}
	}
	refusal := begin.Check(state, tenant)
	if refusal == nil {
		return state, nil
	}
	if state, err = s.confirmed(c.ctx); err != nil {
		return nil, err
	}
	if refusal = begin.Check(state, tenant); refusal != nil {
		return nil, refusal
	}
	return state, nil
}
