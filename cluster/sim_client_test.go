package cluster

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"time"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/test/history"
)

const (
	// simAttempt is how long a client waits for one answer, simAttempts how often it
	// sends a request.
	simAttempt  = 3 * time.Second
	simAttempts = 5
	// simKeys is the number of services, and of fleets. There are few, so that the
	// clients conflict.
	simKeys = 2
)

// simClient calls random nodes, one operation at a time, as a client of REST would. It
// ignores the answer of a node that has crashed meanwhile.
type simClient struct {
	sim  *simulation
	id   int
	rand *rand.Rand
	// index is the newest one that this client saw acknowledged, revisions has the newest
	// one of each fleet.
	index     uint64
	revisions map[string]uint64
	// reverts is the number of reverts of all disks when the current operation began.
	reverts int
}

func newSimClient(s *simulation, id int) *simClient {
	return &simClient{sim: s, id: id, rand: rand.New(rand.NewPCG(s.seed, uint64(100+id))), revisions: map[string]uint64{}}
}

func (c *simClient) note(o *history.Operation, how string) {
	c.sim.history.End(o, how)
	c.sim.trace.note(fmt.Sprintf("c%d", c.id), "%+v", *o)
}

// run calls operate until ctx ends.
func (c *simClient) run(ctx context.Context) {
	for ctx.Err() == nil {
		c.operate(context.WithoutCancel(ctx))
		c.pause(ctx, 600*time.Millisecond)
	}
}

func (c *simClient) pause(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(time.Duration(c.rand.Int64N(int64(d)))):
		return true
	}
}

// operate does a random operation.
func (c *simClient) operate(ctx context.Context) {
	if reverts := c.sim.reverts.count(); reverts != c.reverts {
		c.reverts = reverts
		c.index = 0
		clear(c.revisions)
	}
	service, fleet := simService(c.rand.IntN(simKeys)), simFleet(c.rand.IntN(simKeys))
	switch n := c.rand.IntN(10); {
	case n < 3:
		c.put(ctx, service)
	case n < 5:
		c.get(ctx, service)
	case n < 6:
		c.change(ctx, fleet, nil)
	case n < 8:
		// If another client has changed the fleet meanwhile, this is a conflict.
		if last := c.last(ctx, fleet); last.End == history.Applied {
			c.change(ctx, fleet, &last.Revision)
		}
	case n < 9:
		c.last(ctx, fleet)
	default:
		c.readBack(ctx, fleet)
	}
}

func simService(i int) string { return "service-" + strconv.Itoa(i) }
func simFleet(i int) string   { return "fleet-" + strconv.Itoa(i) }

// The content of a write contains the id of its operation.
func textOf(operation int) string { return "op " + strconv.Itoa(operation) }

func operationOf(text string) int {
	id, _ := strconv.Atoi(strings.TrimPrefix(text, "op "))
	return id
}

func (c *simClient) put(ctx context.Context, service string) {
	o := c.sim.history.Begin(c.id, history.Put, service)
	body := []byte(textOf(o.ID))
	c.write(ctx, o, &fsmpb.Command{Op: &fsmpb.Command_PutEndpoints{PutEndpoints: &fsmpb.PutEndpoints{
		Tenant: fsm.DefaultTenant, Service: service, Body: body, Hash: fsm.ResourceHash(body, nil, 0),
	}}})
}

func (c *simClient) change(ctx context.Context, fleet string, expect *uint64) {
	kind := history.Append
	if expect != nil {
		kind = history.CAS
	}
	o := c.sim.history.Begin(c.id, kind, fleet)
	if expect != nil {
		o.Expect = *expect
	}
	body := []byte(textOf(o.ID))
	c.write(ctx, o, &fsmpb.Command{Op: &fsmpb.Command_ChangeFleet{ChangeFleet: &fsmpb.ChangeFleet{
		Tenant: fsm.DefaultTenant, Fleet: fleet, ExpectRevision: expect, Force: true, Message: textOf(o.ID),
		Upsert: []*fsmpb.Resource{{TypeUrl: fsm.TypeRuntime, Name: "r", Body: body, Hash: fsm.ResourceHash(body, nil, 0)}},
	}}})
}

// write repeats a write, with one idempotency key, until a node decides it.
func (c *simClient) write(ctx context.Context, o *history.Operation, command *fsmpb.Command) {
	open := false
	for attempt := range simAttempts {
		key := fmt.Sprintf("%d-%d", c.id, o.ID)
		if c.sim.plan.freshKeys {
			key += "-" + strconv.Itoa(attempt)
		}
		command.Idempotency = &fsmpb.IdempotencyKey{Key: key, RequestHash: []byte(key)}
		command.Origin = &fsmpb.Origin{RequestId: key} // as from the API; it tells events apart after a revert
		result, how := c.propose(ctx, o, command)
		switch how {
		case history.Applied:
			o.Index, o.Revision = result.GetIndex(), result.GetRevision()
			c.index = max(c.index, o.Index)
			c.revisions[o.Key] = max(c.revisions[o.Key], o.Revision)
			c.note(o, how)
			return
		case history.Refused:
			c.note(o, how)
			return
		case history.Unknown:
			open = true
		}
		c.pause(ctx, 300*time.Millisecond)
	}
	if open {
		c.note(o, history.Unknown)
	} else {
		c.note(o, history.Nothing)
	}
}

// propose makes one attempt at a write.
func (c *simClient) propose(ctx context.Context, o *history.Operation, command *fsmpb.Command) (*fsmpb.Result, string) {
	x := c.anyNode()
	if x == nil {
		o.Attempts = append(o.Attempts, "nobody listens")
		return nil, history.Nothing
	}
	ctx, cancel := context.WithTimeout(ctx, simAttempt)
	defer cancel()
	result, err := x.node.Propose(ctx, command)
	if err == nil {
		err = fsm.ResultError(result)
	}
	o.Attempts = append(o.Attempts, fmt.Sprintf("%s: %v", x.host.id, err))
	switch code := fsm.CodeOf(err); {
	case x.crashed() || x.abandoned():
		o.Attempts = append(o.Attempts, "which crashed")
		return nil, history.Unknown
	case err == nil:
		return result, history.Applied
	case code == fsm.CodeRevisionConflict:
		return nil, history.Refused
	case code == fsm.CodeOutcomeUnknown:
		return nil, history.Unknown
	case code == fsm.CodeNoLeader, code == fsm.CodeUnavailable, code == fsm.CodeStorageFull, code == fsm.CodeTimeout:
		return nil, history.Nothing
	}
	c.sim.checks.broken("%v is no answer to a good request", err)
	return nil, history.Unknown
}

// read waits until a node has the state at an index: that of a strong read, or a given
// one.
func (c *simClient) read(ctx context.Context, o *history.Operation, index *uint64) *fsm.State {
	for range 2 {
		if st := c.readOnce(ctx, o, index); st != nil {
			o.Index = st.Index()
			return st
		}
		c.pause(ctx, 300*time.Millisecond)
	}
	return nil
}

func (c *simClient) readOnce(ctx context.Context, o *history.Operation, index *uint64) *fsm.State {
	x := c.anyNode()
	if x == nil {
		o.Attempts = append(o.Attempts, "nobody listens")
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, simAttempt)
	defer cancel()
	var err error
	if index == nil {
		index = new(uint64)
		*index, err = x.node.ReadIndex(ctx)
	}
	var st *fsm.State
	if err == nil {
		st, err = x.node.WaitApplied(ctx, *index)
	}
	o.Attempts = append(o.Attempts, fmt.Sprintf("%s: %v", x.host.id, err))
	gone := x.crashed() || x.abandoned()
	if err != nil || gone {
		return nil
	}
	return st
}

// get reads the endpoints of a service.
func (c *simClient) get(ctx context.Context, service string) {
	o := c.sim.history.Begin(c.id, history.Get, service)
	st := c.read(ctx, o, nil)
	if st == nil {
		c.note(o, history.Unknown)
		return
	}
	e, _ := st.Endpoints(fsm.DefaultTenant, service)
	o.Value = operationOf(string(e.GetBody()))
	c.note(o, history.Applied)
}

// last reads the newest revision of a fleet.
func (c *simClient) last(ctx context.Context, fleet string) *history.Operation {
	o := c.sim.history.Begin(c.id, history.Last, fleet)
	st := c.read(ctx, o, nil)
	if st == nil {
		c.note(o, history.Unknown)
		return o
	}
	newestOf(st, o)
	c.note(o, history.Applied)
	return o
}

func newestOf(st *fsm.State, o *history.Operation) {
	if r, ok := st.Revision(fsm.DefaultTenant, o.Key, 0); ok {
		o.Revision, o.Value = r.Info.GetRevision(), operationOf(r.Info.GetMessage())
	}
}

// readBack reads from any node what this client saw acknowledged. Such a read may lag
// behind the writes of others, and is not part of the history.
func (c *simClient) readBack(ctx context.Context, fleet string) {
	o := c.sim.history.Begin(c.id, history.Last, fleet)
	st := c.read(ctx, o, &c.index)
	if st == nil || c.reverts != c.sim.reverts.count() {
		return
	}
	if newestOf(st, o); o.Index < c.index || o.Revision < c.revisions[fleet] {
		c.sim.checks.broken("client %d wants revision %d of %s at index %d, and reads %d at %d: %q",
			c.id, c.revisions[fleet], fleet, c.index, o.Revision, o.Index, o.Attempts)
	}
}

// anyNode returns a random node, nil if none runs there.
func (c *simClient) anyNode() *simNode {
	return c.sim.net.at(c.sim.hosts[c.rand.IntN(len(c.sim.hosts))].id)
}
