package api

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
func (s *Server) getProfile(c *call) (*answer, error) {
	kind, node := c.param("profile"), s.deps.Cluster.NodeID()
	length, err := c.profileLength(kind)
	if err != nil {
		return nil, err
	}
	// This GET has a cost, so checkBrowser's exemption of safe methods does not apply.
	if site := c.r.Header.Get("Sec-Fetch-Site"); site == "cross-site" || site == "same-site" {
		return nil, refuse(wire.CodeForbidden, "cross-origin requests from browsers are not allowed")
	}
	header := c.w.Header()
	if want := c.query.Get("node"); want != "" && want != node {
		header.Set("Connection", "close") // so that a TCP load balancer chooses again
		return nil, refuse(wire.CodeWrongNode, "the request reached node %q, not %q; send it to the API address of that node", node, want)
	}
	var profile bytes.Buffer
	if c.r.Method != http.MethodHead {
		if err := s.recordProfile(c, &profile, kind, length); err != nil {
			return nil, err
		}
		header.Set("Content-Length", strconv.Itoa(profile.Len()))
	}
	header.Set("Content-Type", wire.MediaProfile)
	header.Set(wire.HeaderNode, node)
	return &answer{stream: func(w io.Writer) error {
		_, err := profile.WriteTo(w)
		return err
	}}, nil
}

// profileLength validates the type of a profile and returns its duration, which is 0 for a snapshot.
func (c *call) profileLength(kind string) (time.Duration, error) {
	if !slices.Contains([]string{wire.ProfileCPU, wire.ProfileHeap, wire.ProfileGoroutine}, kind) {
		p := refuse(wire.CodeInvalidName, "the path contains an invalid name")
		p.Errors = []wire.FieldError{{Path: "path.profile", Detail: fmt.Sprintf("must be cpu, heap or goroutine, not %q", kind)}}
		return 0, p
	}
	switch given := c.query.Has("seconds"); {
	case kind != wire.ProfileCPU && given:
		return 0, refuseParameter("seconds", "only a CPU profile has a duration")
	case kind != wire.ProfileCPU:
		return 0, nil
	case !given:
		return wire.DefaultProfileSeconds * time.Second, nil
	}
	const most = uint64(maxProfileTime / time.Second)
	seconds, err := c.number("seconds")
	if err != nil || seconds == 0 || seconds > most {
		return 0, refuseParameter("seconds", "must be an integer between 1 and %d, not %q", most, c.query.Get("seconds"))
	}
	return time.Duration(seconds) * time.Second, nil
}

// recordProfile writes to a buffer, so that a client that does not read the response cannot block
// the next profile.
func (s *Server) recordProfile(c *call, to *bytes.Buffer, kind string, length time.Duration) error {
	busy := refuse(wire.CodeProfileRunning, "node %q is already recording a profile; retry when it has finished", s.deps.Cluster.NodeID())
	select {
	case s.profiles <- struct{}{}:
		defer func() { <-s.profiles }()
	default:
		return busy
	}
	s.log.Info("recording a profile", "profile", kind, "duration", length, "by", c.principal.Shown(), "request_id", c.id)
	c.limitTime(length + s.cfg.RequestLimit)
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
	case <-c.ctx.Done():
		return c.ctx.Err()
	case <-s.draining:
		return refuse(wire.CodeUnavailable, "the control plane node is shutting down")
	}
}
