package probe

import (
	"context"
	"errors"
	"fmt"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/probe/probepb"
)

const (
	// findTimeout is how long the search for a proxy waits for nodes that do not respond.
	findTimeout = 3 * time.Second
	// returnTime is how long before the caller's deadline a node answers with partial results.
	returnTime = 100 * time.Millisecond

	// MaxTime is the time that a proxy takes for a probe. Unfinished requests then have no result.
	MaxTime = 8 * time.Second
)

// Gather sends a query to all nodes. It returns the answers, and the errors by node. It should
// return as soon as one answer has a probe field.
type Gather func(context.Context, *fsmpb.Query) ([]*fsmpb.Answer, map[string]error)

// Ask sends a question to all nodes. It returns the first answer, or nil if there is none.
func (gather Gather) Ask(ctx context.Context, q *probepb.Question) (*probepb.Answer, map[string]error) {
	encoded, err := proto.Marshal(q)
	if err != nil {
		return nil, map[string]error{"": err}
	}
	answers, failed := gather(ctx, &fsmpb.Query{Query: &fsmpb.Query_Probe{Probe: encoded}})
	for _, a := range answers {
		var answer probepb.Answer
		if len(a.GetProbe()) > 0 && proto.Unmarshal(a.GetProbe(), &answer) == nil {
			return &answer, nil
		}
	}
	return nil, failed
}

// NewSender returns a Sender that reaches the proxies of all nodes.
func NewSender(gather Gather) Sender { return sender{gather} }

type sender struct{ gather Gather }

// Send implements Sender.
func (s sender) Send(ctx context.Context, p Probe) (*Report, error) {
	if len(p.Requests) == 0 {
		return &Report{}, nil
	}
	requests, err := encodeRequests(p.Requests)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrNoResult, err)
	}
	stream := s.find(ctx, p)
	if stream == nil {
		return nil, fmt.Errorf("%w: no proxy of the fleet is connected and suitable", ErrNoResult)
	}
	// No other proxy is tried after a failure, because the copied cluster may have crashed Envoy.
	answer := s.run(ctx, p, &probepb.Run{Stream: stream, Requests: requests, Optional: p.Optional})
	report := &Report{Proxy: stream.GetProxy(), Results: make([]Result, len(requests))}
	switch {
	case answer == nil && ctx.Err() != nil:
		return report, nil //nolint:nilerr // the caller's time is up, so every request is unfinished
	case answer.GetFailure() != "":
		return nil, fmt.Errorf("%w: proxy %s %s", ErrNoResult, report.Proxy, answer.GetFailure())
	case len(answer.GetResults()) != len(requests):
		return nil, fmt.Errorf("%w: node %s did not respond", ErrNoResult, stream.GetNode())
	}
	s.explainRefusals(ctx, p, stream, answer.GetResults())
	for i, r := range answer.GetResults() {
		report.Results[i] = Result{Outcome: Outcome(r.GetOutcome()), Status: int(r.GetStatus()), Reason: r.GetReason()}
	}
	return report, nil
}

// find returns the stream of a suitable proxy, or nil.
func (s sender) find(ctx context.Context, p Probe) *probepb.Stream {
	ctx, cancel := context.WithTimeout(ctx, findTimeout)
	defer cancel()
	answer, _ := s.gather.Ask(ctx, &probepb.Question{
		Tenant: p.Tenant, Fleet: p.Fleet, Question: &probepb.Question_Find{Find: &probepb.Find{Optional: p.Optional}},
	})
	return answer.GetStream()
}

// run returns nil if the stream's node does not respond.
func (s sender) run(ctx context.Context, p Probe, run *probepb.Run) *probepb.Report {
	limit := 2 * MaxTime // it may first wait for the proxy's rate
	if deadline, ok := ctx.Deadline(); ok {
		left := min(time.Until(deadline), limit)
		run.WaitMs = uint32(max(left-returnTime, left/2, time.Millisecond).Milliseconds())
	}
	ctx, cancel := context.WithTimeout(ctx, limit+time.Second)
	defer cancel()
	answer, _ := s.gather.Ask(ctx, &probepb.Question{
		Tenant: p.Tenant, Fleet: p.Fleet, Question: &probepb.Question_Run{Run: run},
	})
	return answer.GetReport()
}

func encodeRequests(requests []Request) ([]*probepb.Request, error) {
	out := make([]*probepb.Request, len(requests))
	for i, r := range requests {
		route, routeErr := proto.Marshal(r.Route)
		cluster, clusterErr := proto.Marshal(r.Cluster)
		if err := errors.Join(routeErr, clusterErr); err != nil {
			return nil, fmt.Errorf("encode the request for %s: %w", r.Host, err)
		}
		out[i] = &probepb.Request{Get: r.UseGet, Host: r.Host, Path: r.Path, Route: route, Cluster: cluster}
	}
	return out, nil
}
