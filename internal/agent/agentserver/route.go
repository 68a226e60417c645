package agentserver

import (
	"cmp"
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/agent/agentapi"
)

// caller is an authenticated agent.
type caller struct {
	*fsmpb.Agent

	state *fsm.State // in which the record was found
	local *agent
}

// routes lists the routes for enrolled agents. cost counts against agentRate.
var routes = map[string]struct {
	method string
	cost   int
	handle func(*Server, context.Context, caller, *request) (*response, error)
}{
	agentapi.PathSync:        {http.MethodPost, 1, (*Server).sync},
	agentapi.PathCertificate: {http.MethodPost, 5, (*Server).certificate},
	agentapi.PathSnapshot:    {http.MethodGet, 5, (*Server).snapshot},
	agentapi.PathLeave:       {http.MethodPost, 5, (*Server).leave},
}

// route handles a request. If it comes from an enrolled agent, release is not nil, and the caller
// must call it after sending the response.
func (s *Server) route(ctx context.Context, r *request) (out *response, release func(), err error) {
	switch route, known := routes[r.path]; {
	case len(r.body) > agentapi.MaxRequestBytes:
		err = refusal(agentapi.CodeInvalid, "the request exceeds the limit of %d bytes", agentapi.MaxRequestBytes)
	case r.path == agentapi.PathJoin && r.method == http.MethodPost:
		out, err = s.join(ctx, r)
	case r.path == agentapi.PathJoinNode && r.method == http.MethodPost && s.deps.JoinNode != nil:
		out, err = s.joinNode(ctx, r)
	case known && r.wantsCurrent && s.deps.Behind != nil && s.deps.Behind():
		err = refusal(agentapi.CodeBehind, "this node may be behind the cluster; try another node")
	case known && r.method == route.method:
		var c caller
		if c, err = s.authenticate(ctx, r); err != nil {
			break
		}
		if release, err = c.local.admit(route.cost); err == nil {
			out, err = route.handle(s, ctx, c, r)
		}
		if r.path != agentapi.PathLeave && !s.isEnrolled(c) { // the handler may have read a newer state
			err = errNotEnrolled()
		}
	default:
		err = refusal(agentapi.CodeNotFound, "this node does not serve %.10s %.80q", r.method, r.path)
	}
	return out, release, err
}

// authenticate finds the agent with the client's key.
func (s *Server) authenticate(ctx context.Context, r *request) (caller, error) {
	st := s.deps.Cluster.State()
	record, ok := st.Access().AgentByKey(r.keyHash)
	if !ok {
		err := s.admitHost(r)
		if err == nil {
			st, err = s.confirmedState(ctx)
		}
		if err != nil {
			return caller{}, err
		}
		if record, ok = st.Access().AgentByKey(r.keyHash); !ok {
			return caller{}, errNotEnrolled()
		}
	}
	r.tenant, r.fleet, r.by = record.Tenant, record.Fleet, "agent:"+record.Id
	return caller{Agent: record, state: st, local: s.agentOf(record)}, nil
}

// isEnrolled reports whether the node's current state still has a caller.
func (s *Server) isEnrolled(c caller) bool {
	return s.deps.Cluster.State().Access().Enrolled(c.Tenant, c.Fleet, c.Id, c.Enrolment)
}

func errNotEnrolled() error {
	return refusal(agentapi.CodeNotEnrolled, "this machine is not enrolled: it was removed or replaced, "+
		"or the cluster was restored from an older backup; run `ecp-agent join` with a new token")
}

// quorumTimeout limits a read or write that needs a quorum, leaving time to send the error.
const quorumTimeout = connTimeout / 2

// confirmedState returns a state that includes every acknowledged write.
func (s *Server) confirmedState(ctx context.Context) (*fsm.State, error) {
	ctx, cancel := context.WithTimeout(ctx, quorumTimeout)
	defer cancel()
	index, err := s.deps.Cluster.ReadIndex(ctx)
	var st *fsm.State
	if err == nil {
		st, err = s.deps.Cluster.WaitApplied(ctx, index)
	}
	if err != nil {
		return nil, refusal(agentapi.CodeUnavailable,
			"this node cannot reach a quorum to verify the request; nothing was written, so try again later")
	}
	return st, nil
}

// DryRun returns the result that a command would have now. Callers use it to keep rejected and
// redundant commands out of the log.
func DryRun(st *fsm.State, c *fsmpb.Command) *fsmpb.Result {
	_, results, _ := st.Apply(st.Index()+1, &fsmpb.Entry{Stamp: time.Now().UnixNano(), Commands: []*fsmpb.Command{c}})
	return results[0]
}

// propose writes a command, and returns its rejection as an error.
func (s *Server) propose(ctx context.Context, c *fsmpb.Command) (*fsmpb.Result, error) {
	ctx, cancel := context.WithTimeout(ctx, quorumTimeout)
	defer cancel()
	result, err := s.deps.Cluster.Propose(ctx, c)
	if err != nil {
		return nil, err
	}
	return result, fsm.ResultError(result)
}

// credential names the client's key in the audit log.
func (r *request) credential() string { return "key:" + hex.EncodeToString(r.keyHash[:8]) }

// command returns an empty command on behalf of the caller.
func (r *request) command() *fsmpb.Command {
	return &fsmpb.Command{By: r.by, Origin: &fsmpb.Origin{Address: r.host, Credential: r.credential()}}
}

// decode never quotes the body in its error, since the body may contain a secret.
func decode[T any](body []byte) (T, error) {
	var v T
	if json.Unmarshal(body, &v) != nil {
		return v, refusal(agentapi.CodeInvalid, "the request body is not the expected JSON object")
	}
	return v, nil
}

func refusal(code agentapi.Code, format string, args ...any) *agentapi.Error {
	return &agentapi.Error{Code: code, Message: fmt.Sprintf(format, args...)}
}

// finish counts a request, audits it if it was denied, and returns the error for the client.
func (s *Server) finish(r *request, err error) *agentapi.Error {
	if err == nil {
		s.metrics.count(r.path, "ok")
		return nil
	}
	e := s.publicError(err)
	s.metrics.count(r.path, string(e.Code))
	if e.Status() == http.StatusForbidden || e.Code == agentapi.CodeIDTaken || e.Code == agentapi.CodeRefused {
		s.refusalLog.Do(func() {
			s.deps.Log.Warn("rejected a machine (this message is rate-limited; see ecp_agent_requests_total)",
				"path", r.path, "peer", r.host, "error", e)
		})
		s.deps.Refused(wire.AuditEntry{
			At: time.Now().UTC(), Outcome: wire.OutcomeRefused, What: r.method + " " + r.path, Tenant: r.tenant, Fleet: r.fleet,
			By: r.by, Address: r.host, Credential: r.credential(), Detail: e.Error(),
		})
	}
	return e
}

// codes translates the state machine's codes. Any other rejection is agentapi.CodeRefused.
var codes = map[fsm.Code]agentapi.Code{
	fsm.CodeInvalid:       agentapi.CodeInvalid,
	fsm.CodeTokenNotFound: agentapi.CodeTokenUnknown,
	fsm.CodeTokenExpired:  agentapi.CodeTokenExpired,
	fsm.CodeTokenUsed:     agentapi.CodeTokenUsed,
	fsm.CodeIDTaken:       agentapi.CodeIDTaken,
	fsm.CodeNoLeader:      agentapi.CodeUnavailable,
	fsm.CodeNotLeader:     agentapi.CodeUnavailable,
	fsm.CodeUnavailable:   agentapi.CodeUnavailable,
	fsm.CodeStorageFull:   agentapi.CodeUnavailable,
	fsm.CodeTimeout:       agentapi.CodeUnavailable,
}

func (s *Server) publicError(err error) *agentapi.Error {
	if e, ok := errors.AsType[*agentapi.Error](err); ok {
		return e
	}
	switch e, ok := errors.AsType[*fsm.Error](err); {
	case !ok:
		s.refusalLog.Do(func() { s.deps.Log.Error("cannot serve an agent", "error", err) })
		return refusal(agentapi.CodeUnavailable, "the node failed to handle the request; see its log")
	case e.Code == fsm.CodeOutcomeUnknown:
		return refusal(agentapi.CodeUnavailable, "the cluster did not confirm the write in time; it is safe to try again")
	default:
		return &agentapi.Error{Code: cmp.Or(codes[e.Code], agentapi.CodeRefused), Message: e.Detail}
	}
}
