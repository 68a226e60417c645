package admin

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"runtime"
	"runtime/pprof"
	"slices"
	"strconv"
	"time"

	"github.com/org/envoy-control-plane/api/internal/problem"
	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/wire"
)

// maxProfileTime is the duration of a CPU profile. A longer duration gets invalid_parameter.
const maxProfileTime = time.Minute

// maxProfiles is the number of profiles that a node records concurrently. Another request gets
// profile_running.
const maxProfiles = 1

// getProfile records a profile of this process. It needs neither a leader nor another node, so it
// also works in a broken cluster.
//
// Package net/http/pprof is deliberately not used: importing it registers handlers on the default
// mux, and it serves the command line and the arguments on goroutine stacks. The protobuf format
// contains only code locations and counts.
func (s *Service) getProfile(c *rest.Call) (*rest.Response, error) {
	kind, node := c.Param("profile"), s.node.Cluster.NodeID()
	length, err := profileLength(c, kind)
	if err != nil {
		return nil, err
	}
	// This GET has a cost, so the server's exemption of safe methods from its origin
	// check does not apply.
	if site := c.Request.Header.Get("Sec-Fetch-Site"); site == "cross-site" || site == "same-site" {
		return nil, problem.New(wire.CodeForbidden, "cross-origin requests from browsers are not allowed")
	}
	header := c.Writer.Header()
	if want := c.Query.Get("node"); want != "" && want != node {
		header.Set("Connection", "close") // so that a TCP load balancer chooses again
		return nil, problem.New(wire.CodeWrongNode, "the request reached node %q, not %q; send it to the API address of that node", node, want)
	}
	var profile bytes.Buffer
	if c.Request.Method != http.MethodHead {
		if err := s.recordProfile(c, &profile, kind, length); err != nil {
			return nil, err
		}
		if err := c.BeginAction(kind + " profile of node " + node); err != nil {
			return nil, err
		}
		header.Set("Content-Length", strconv.Itoa(profile.Len()))
	}
	header.Set("Content-Type", wire.MediaProfile)
	header.Set(wire.HeaderNode, node)
	return &rest.Response{Stream: func(w io.Writer) error {
		_, err := profile.WriteTo(w)
		return err
	}}, nil
}

// profileLength validates the type of a profile and returns its duration, which is 0 for a snapshot.
func profileLength(c *rest.Call, kind string) (time.Duration, error) {
	if !slices.Contains([]string{wire.ProfileCPU, wire.ProfileHeap, wire.ProfileGoroutine}, kind) {
		p := problem.New(wire.CodeInvalidName, "the path contains an invalid name")
		p.Errors = []wire.FieldError{{Path: "path.profile", Detail: fmt.Sprintf("must be cpu, heap or goroutine, not %q", kind)}}
		return 0, p
	}
	switch given := c.Query.Has("seconds"); {
	case kind != wire.ProfileCPU && given:
		return 0, problem.InvalidParameter("seconds", "only a CPU profile has a duration")
	case kind != wire.ProfileCPU:
		return 0, nil
	case !given:
		return wire.DefaultProfileSeconds * time.Second, nil
	}
	const most = uint64(maxProfileTime / time.Second)
	seconds, err := c.QueryUint("seconds")
	if err != nil || seconds == 0 || seconds > most {
		return 0, problem.InvalidParameter("seconds", "must be an integer between 1 and %d, not %q", most, c.Query.Get("seconds"))
	}
	return time.Duration(seconds) * time.Second, nil
}

// recordProfile writes to a buffer, so that a client that does not read the response cannot block
// the next profile.
func (s *Service) recordProfile(c *rest.Call, to *bytes.Buffer, kind string, length time.Duration) error {
	busy := problem.New(wire.CodeProfileRunning, "node %q is already recording a profile; retry when it has finished", s.node.Cluster.NodeID())
	select {
	case s.profiles <- struct{}{}:
		defer func() { <-s.profiles }()
	default:
		return busy
	}
	s.node.Log.Info("recording a profile", "profile", kind, "duration", length, "by", c.Principal.Shown(), "request_id", c.ID)
	c.SetTimeout(length + s.node.RequestLimit)
	if kind != wire.ProfileCPU {
		if kind == wire.ProfileHeap {
			runtime.GC() // the profile describes the heap as of the last collection
		}
		return pprof.Lookup(kind).WriteTo(to, 0)
	}
	if pprof.StartCPUProfile(to) != nil {
		return busy // a program that embeds the server is using the process's only profiler
	}
	defer pprof.StopCPUProfile()
	select {
	case <-time.After(length):
		return nil
	case <-c.Ctx.Done():
		return c.Ctx.Err()
	case <-s.node.Draining:
		return problem.New(wire.CodeUnavailable, "the control plane node is shutting down")
	}
}
