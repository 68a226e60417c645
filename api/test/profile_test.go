package api_test

import (
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"runtime/pprof"
	"strings"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// Tests that record a CPU profile are not parallel, because a process has only one profiler.

const profilesPath = "/api/v1/cluster/profiles/"

// wantProfile requires a profile in pprof's format whose string table has the given strings.
func (r *reply) wantProfile(want ...string) {
	r.t.Helper()
	unzipped, err := gzip.NewReader(bytes.NewReader(r.is(http.StatusOK).raw))
	if err != nil {
		r.t.Fatal(err)
	}
	message, err := io.ReadAll(unzipped)
	if err != nil || r.header.Get(wire.HeaderNode) != "n1" {
		r.t.Fatalf("%s: error %v, header %v", r.what, err, r.header)
	}
	for _, text := range want {
		if !bytes.Contains(message, []byte(text)) {
			r.t.Errorf("%s: the profile does not contain %q", r.what, text)
		}
	}
	if bytes.Contains(message, []byte("-test.")) {
		r.t.Errorf("%s: the profile contains the command line", r.what)
	}
}

func TestProfiles(t *testing.T) {
	// A profile needs no leader, and may last longer than other requests.
	r := newRig(t, func(_ *rig, c *api.Config, _ *api.Deps) { c.RequestLimit = 500 * time.Millisecond })
	r.node.set(func(n *node) { n.leader, n.readErr, n.clusterErr = "", errors.ErrUnsupported, errors.ErrUnsupported })
	r.get(profilesPath+"cpu?seconds=1").wantProfile("cpu", "nanoseconds")
	r.get(profilesPath+"heap?node=n1").wantProfile("inuse_space", "alloc_objects")
	// The profile is compressed only once, whatever the client accepts.
	r.get(profilesPath+"goroutine", "Accept-Encoding", "gzip").wantProfile("goroutine", "test_test.TestProfiles")
}

func TestInvalidProfileRequests(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	for _, name := range []string{"cmdline", "trace", "symbol", "allocs", "CPU", "..%2Fcmdline"} {
		r.get(profilesPath+name).refused(wire.CodeInvalidName, "path.profile")
	}
	for _, path := range []string{"/debug/pprof/", "/debug/pprof/cmdline", "/debug/vars", profilesPath} {
		r.get(path).refused(wire.CodeUnknownPath)
	}
	for _, seconds := range []string{"", "0", "-1", "61", "1.5", "5s", "9223372037", "18446744073709551616"} {
		r.get(profilesPath+"cpu?seconds="+seconds).refused(wire.CodeInvalidParameter, "query.seconds")
	}
	r.get(profilesPath+"heap?seconds=1").refused(wire.CodeInvalidParameter, "query.seconds")
	r.get(profilesPath+"goroutine?debug=2").refused(wire.CodeInvalidParameter, "query.debug") // would show arguments

	// Without authentication, a web page could otherwise start profiles through the user's browser.
	r.get(profilesPath+"heap", "Sec-Fetch-Site", "cross-site").refused(wire.CodeForbidden)
}

func TestProfilesAreForClusterAdmins(t *testing.T) {
	t.Parallel()
	r := newRig(t, withSecret)
	const path = profilesPath + "goroutine"
	r.get(path).refused(wire.CodeUnauthenticated)
	r.get(path, "Authorization", mint(t, "ann", "*", "operator")).refused(wire.CodeForbidden)
	r.get(path+"?node=n2", "Authorization", mint(t, "ann", "default", "admin")).refused(wire.CodeForbidden)
	r.get(path, "Authorization", mint(t, "ann", "*", "admin")).wantProfile("goroutine")
}

func TestProfileOfAnotherNode(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	contains(t, r.get(profilesPath+"cpu?node=n2").refused(wire.CodeWrongNode).Detail, `reached node "n1"`)
	resp, err := r.client.Get(r.url + profilesPath + "cpu?node=n2")
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if !resp.Close {
		t.Error("the connection stays open, so a retry through a TCP load balancer would reach the same node")
	}
}

// logWatch is a log destination that signals every line with a text.
type logWatch struct {
	text string
	seen chan struct{}
}

func (w logWatch) Write(line []byte) (int, error) {
	if strings.Contains(string(line), w.text) {
		w.seen <- struct{}{}
	}
	return len(line), nil
}

// startLongProfile returns a rig that is recording the longest CPU profile, and a channel for the
// status of the response, which is 0 if there is none.
func startLongProfile(ctx context.Context, t *testing.T) (*rig, <-chan int) {
	t.Helper()
	log := logWatch{`msg="recording a profile" profile=cpu duration=1m0s by=anonymous`, make(chan struct{}, 1)}
	r := newRig(t, func(_ *rig, _ *api.Config, d *api.Deps) { d.Log = slog.New(slog.NewTextHandler(log, nil)) })
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, r.url+profilesPath+"cpu?seconds=60", nil)
	if err != nil {
		t.Fatal(err)
	}
	status := make(chan int, 1)
	go func() {
		defer close(status)
		if resp, err := uncheckedClient.Do(req); err == nil {
			_ = resp.Body.Close()
			status <- resp.StatusCode
		}
	}()
	select {
	case <-log.seen:
	case got := <-status:
		t.Fatalf("the profile did not start: status %d", got)
	}
	return r, status
}

func TestOneProfileAtATime(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	r, status := startLongProfile(ctx, t)
	for _, name := range []string{"cpu", "heap", "goroutine"} {
		r.get(profilesPath + name).refused(wire.CodeProfileRunning)
	}
	resp, err := uncheckedClient.Head(r.url + profilesPath + "cpu") // records nothing, so it is not rejected
	if err != nil || resp.Body.Close() != nil || resp.StatusCode != http.StatusOK {
		t.Errorf("HEAD: %v, %v", resp, err)
	}

	cancel()
	<-status
	testkit.Until(t, "the cancelled profile has ended", func() bool { return r.get(profilesPath+"goroutine").status == http.StatusOK })
	if err := pprof.StartCPUProfile(io.Discard); err != nil {
		t.Fatalf("the profiler is still in use: %v", err)
	}
	defer pprof.StopCPUProfile()
	r.get(profilesPath + "cpu").refused(wire.CodeProfileRunning)
}

func TestShutdownEndsAProfile(t *testing.T) {
	r, status := startLongProfile(t.Context(), t)
	if err := r.server.Shutdown(t.Context()); err != nil {
		t.Fatal(err)
	}
	if got := <-status; got != http.StatusServiceUnavailable {
		t.Errorf("status %d, want 503", got)
	}
}
