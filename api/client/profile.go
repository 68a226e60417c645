package client

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
)

// profileAttempts limits the search for a node. A load balancer that picks one of five nodes at
// random misses it that often once in 7,500 calls.
const profileAttempts = 40

// ProfileOptions are the options of [Client.Profile].
type ProfileOptions struct {
	// Node is the ID of the node to profile. It must be one of the client's servers, or behind one of
	// them. If it is empty, the node that receives the request is profiled.
	Node string
	// Seconds is the duration of a CPU profile. Zero means wire.DefaultProfileSeconds.
	Seconds int
}

// Profile is a runtime profile of a node.
type Profile struct {
	// Node is the ID of the node that recorded the profile.
	Node string
	// Data is the profile in the format of "go tool pprof".
	Data []byte
}

// Profile records a profile of one node: wire.ProfileCPU, wire.ProfileHeap or wire.ProfileGoroutine.
func (c *Client) Profile(ctx context.Context, kind string, o ProfileOptions) (*Profile, error) {
	r := &request{
		method: http.MethodGet, path: pathOf("cluster", "profiles", kind), query: queryOf("node", o.Node), stateless: true,
		// The node rejects a duration out of range, which must not overflow here.
		long: attemptOnly + time.Duration(min(max(cmp.Or(o.Seconds, wire.DefaultProfileSeconds), 0), 3600))*time.Second,
	}
	if o.Seconds != 0 {
		r.query.Set("seconds", strconv.Itoa(o.Seconds))
	}
	for attempt := 1; ; attempt++ {
		var p Profile
		err := c.do(ctx, r, &p)
		if CodeOf(err) != wire.CodeWrongNode || attempt >= max(profileAttempts, len(c.servers)) {
			return orNil(&p, err)
		}
		c.current.Store((c.current.Load() + 1) % int64(len(c.servers)))
	}
}

func (p *Profile) take(server string, answer *http.Response) (err error) {
	p.Node = answer.Header.Get(wire.HeaderNode)
	if p.Data, err = io.ReadAll(io.LimitReader(answer.Body, maxAnswerBytes+1)); err != nil {
		return fmt.Errorf("read the profile from %s: %w", server, err)
	}
	if p.Node == "" || len(p.Data) > maxAnswerBytes {
		return &Error{Status: answer.StatusCode, Server: server, Detail: "not a valid API response: " + excerpt(p.Data)}
	}
	return nil
}
