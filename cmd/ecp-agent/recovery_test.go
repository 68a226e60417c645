//go:build linux

package main

import (
	"bytes"
	"encoding/json"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/org/envoy-control-plane/cmd/ecp-agent/internal/agent"
	"github.com/org/envoy-control-plane/cmd/ecp-agent/internal/envoy"
	"github.com/org/envoy-control-plane/internal/agent/agentapi"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// newCachedMachine returns a machine that has joined, and has a listener in its cache. Its clock is
// then set back by a year, so it trusts no node and Envoy starts from the cache.
func newCachedMachine(t *testing.T) *machine {
	node, m := newFakeNode(t), newMachine(t)
	m.expect(0, "Joined", m.joinArgs(node.token.Encode(), "--zone", "first")...)
	node.with(func(s *nodeState) { s.certificateSkew = 365 * 24 * time.Hour })
	listener := &listenerv3.Listener{
		Name: "web", FilterChains: []*listenerv3.FilterChain{{}},
		StatPrefix: "admin", // as for Envoy's admin interface, whose connections do not count
		Address: &corev3.Address{Address: &corev3.Address_SocketAddress{SocketAddress: &corev3.SocketAddress{
			Address: "127.0.0.1", PortSpecifier: &corev3.SocketAddress_PortValue{},
		}}},
		// This filter keeps a silent connection open.
		ListenerFilters: []*listenerv3.ListenerFilter{{Name: "tls", ConfigType: &listenerv3.ListenerFilter_TypedConfig{
			TypedConfig: &anypb.Any{TypeUrl: "type.googleapis.com/envoy.extensions.filters.listener.tls_inspector.v3.TlsInspector"},
		}}},
		ListenerFiltersTimeout: durationpb.New(time.Hour),
	}
	var snapshot strings.Builder
	must(0, agentapi.NewSnapshotBody([]agentapi.Resource{{
		TypeURL: "type.googleapis.com/envoy.config.listener.v3.Listener", Name: "web", Version: "1", Body: must(proto.Marshal(listener)),
	}}).Write(&snapshot, agentapi.SnapshotInfo{Tenant: "default", Fleet: "edge", Revision: 1, Digest: "1"}))
	m.write("data/private/snapshot", snapshot.String())
	return m
}

// awaitLive waits until an Envoy with another PID than the given one is active and live.
func (m *machine) awaitLive(except int) agent.InstanceStatus {
	m.t.Helper()
	return *m.await("Envoy is live", func(s agent.Status) bool {
		return s.Active().PID != except && s.Facts.Envoy != nil && s.Facts.Envoy.State == "live"
	}).Active()
}

func (m *machine) awaitProblem(text string) {
	m.t.Helper()
	m.await("the problem "+text, func(s agent.Status) bool {
		return slices.ContainsFunc(s.Facts.Problems, func(p string) bool { return strings.Contains(p, text) })
	})
}

func TestBootWithBrokenFiles(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		damage  func(*machine)
		problem string
	}{
		"enrolment": {func(m *machine) { m.write("data/private/enrolment.json", "") }, "ecp-agent join"},
		"key":       {func(m *machine) { m.write("data/private/identity.key", "") }, "identity.key is corrupt"},
		"settings":  {func(m *machine) { m.write("config.yaml", "zoen: a") }, `unknown field "zoen"`},
		"tls":       {func(m *machine) { must(0, os.RemoveAll(m.data("tls"))) }, "correct the clock"},
		"binary": {func(m *machine) {
			must(0, os.Truncate(must(filepath.Glob(m.data("bin/*")))[0], 0))
		}, "correct the clock"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m := newCachedMachine(t)
			c.damage(m)
			m.runAgent()
			if zone := zoneOf(t, m.awaitLive(0)); zone != "first" {
				t.Errorf("Envoy lost its settings: the zone is %q", zone)
			}
			m.awaitProblem(c.problem)
			m.expect(0, "Stopped Envoy", "stop", "--drain-time", "0")
		})
	}
}

func zoneOf(t *testing.T, i agent.InstanceStatus) string {
	var info struct {
		Node struct{ Locality struct{ Zone string } }
	}
	must(0, json.Unmarshal(must(envoy.Admin(i.AdminSocket).Get(t.Context(), "/server_info")), &info))
	return info.Node.Locality.Zone
}

// Settings that a restart has not tried, or has rejected, must not take effect unattended.
func TestOnlyCommandsApplySettings(t *testing.T) {
	t.Parallel()
	m := newCachedMachine(t)
	stop := m.runAgent()
	first := m.awaitLive(0)
	stop()
	m.write("config.yaml", "zone: second")
	must(0, syscall.Kill(first.PID, syscall.SIGKILL))
	stop = m.runAgent()
	if zone := zoneOf(t, m.awaitLive(first.PID)); zone != "first" {
		t.Errorf("after a crash, the zone is %q", zone)
	}
	m.expect(0, "The settings have changed", "status")
	m.expect(0, "Stopped Envoy", "stop", "--drain-time", "0")
	stop()
	m.runAgent()
	if zone := zoneOf(t, m.awaitLive(0)); zone != "second" {
		t.Errorf("after stop and run, the zone is %q", zone)
	}
}

// A draining Envoy still reports that it is live.
func TestStateLostWhileDraining(t *testing.T) {
	t.Parallel()
	m := newCachedMachine(t)
	stop := m.runAgent()
	old := m.awaitLive(0)
	admin := envoy.Admin(old.AdminSocket)
	_, address, _ := strings.Cut(strings.TrimSpace(string(must(admin.Get(t.Context(), "/listeners")))), "::")
	defer must(new(net.Dialer).DialContext(t.Context(), "tcp", address)).Close()
	testkit.Until(t, "Envoy has the connection", func() bool { return must(admin.Connections(t.Context())) > 0 })
	stop()
	must(0, admin.Drain(t.Context()))
	testkit.Until(t, "the listener is closed", func() bool {
		return bytes.Contains(must(admin.Get(t.Context(), "/stats")), []byte("listener_stopped: 1"))
	})

	var pids []int
	for range 2 { // At first, the draining Envoy is the only one.
		m.write("data/private/state.json", "")
		stop = m.runAgent()
		pids = append(pids, m.awaitLive(old.PID).PID)
		stop()
	}
	if pids[0] != pids[1] || syscall.Kill(old.PID, 0) != nil {
		t.Errorf("the active Envoy changed (%v), or the draining one was stopped", pids)
	}
}

func TestWrongClocks(t *testing.T) {
	const year = 365 * 24 * time.Hour
	node, m := newFakeNode(t), newMachine(t)
	join := m.joinArgs(node.token.Encode())
	for _, skew := range []time.Duration{-year, year} {
		node.with(func(s *nodeState) { s.certificateSkew = skew })
		m.expect(1, "correct the clock", join...)
	}

	// A certificate from a node whose clock was ahead is useless once that clock is corrected.
	node.with(func(s *nodeState) { s.certificateSkew, s.skew = 0, year })
	m.expect(0, "Joined", join...)
	node.with(func(s *nodeState) { s.skew = 0 })
	for range 2 {
		m.expect(0, "already joined", join...)
	}
	if n := node.count(agentapi.PathCertificate); n != 2 {
		t.Errorf("the node issued %d certificates, want 2", n)
	}
}

func TestRunWithoutTheDataDirectory(t *testing.T) {
	m := newMachine(t)
	must(0, os.Mkdir(m.dir, 0o700))
	m.write("config.yaml", "")
	m.expect(1, "Mount the data directory", "run")
	if _, err := os.Stat(m.data("")); err == nil {
		t.Error("run created the directory")
	}
}
