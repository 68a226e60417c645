//go:build linux && full

package agent

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecp-agent/internal/config"
	"github.com/org/envoy-control-plane/internal/agent/agentapi"
	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// runImpatientAgent runs an agent with short hang limits. Its Envoy starts from a cache that has one
// listener.
func runImpatientAgent(t *testing.T, address *net.TCPAddr, reusePort, keepHung bool) *Agent {
	binary, err := launch.FindEnvoy()
	c := config.Default()
	c.Envoy, c.KeepHung = filepath.Join(t.TempDir(), "envoy"), &keepHung
	c.MetricsInterval = new(config.Duration(time.Second))
	layout := config.Layout{Root: t.TempDir()}
	listener, _ := proto.Marshal(&listenerv3.Listener{
		Name: "web", FilterChains: []*listenerv3.FilterChain{{}}, EnableReusePort: wrapperspb.Bool(reusePort),
		Address: &corev3.Address{Address: &corev3.Address_SocketAddress{SocketAddress: &corev3.SocketAddress{
			Address: address.IP.String(), PortSpecifier: &corev3.SocketAddress_PortValue{PortValue: uint32(address.Port)},
		}}},
	})
	var snapshot strings.Builder
	if err = cmp.Or(err, layout.Create(),
		os.WriteFile(c.Envoy, fmt.Appendf(nil, "#!/bin/sh\nexec '%s' --concurrency 2 \"$@\"\n", binary), 0o700),
		agentapi.NewSnapshotBody([]agentapi.Resource{{
			TypeURL: "type.googleapis.com/envoy.config.listener.v3.Listener", Name: "web", Version: "1", Body: listener,
		}}).Write(&snapshot, agentapi.SnapshotInfo{Tenant: "default", Fleet: "edge", Revision: 1, Digest: "1"}),
		layout.WritePrivate(cacheFile, []byte(snapshot.String())),
	); err != nil {
		t.Fatal(err)
	}
	a := New(c, layout, slog.New(slog.NewTextHandler(t.Output(), nil)))
	a.state.Certificate.Identity = agentapi.Identity{Tenant: "default", Fleet: "edge", ID: "edge-1"}
	a.hangLimits = hangLimits{round: time.Second, process: 3 * time.Second, worker: 6 * time.Second, mainThread: 6 * time.Second}
	var running sync.WaitGroup
	running.Go(func() {
		if err := a.Run(t.Context()); err != nil {
			t.Error(err)
		}
	})
	t.Cleanup(func() {
		running.Wait()
		for _, i := range a.instances() {
			_ = i.process.Kill()
		}
	})
	return a
}

// stopThread stops one thread of a process until the process exits. The tracer is a separate process,
// because the parent would mistake the stop for an exit.
func stopThread(t *testing.T, pid int, name string) {
	const tracer = `
import ctypes, os, sys
thread, SEIZE, INTERRUPT, WALL = int(sys.argv[1]), 0x4206, 0x4207, 0x40000000
if ctypes.CDLL(None).ptrace(SEIZE, thread, None, None) or ctypes.CDLL(None).ptrace(INTERRUPT, thread, None, None):
    sys.exit("ptrace failed")
while os.WIFSTOPPED(os.waitpid(thread, WALL)[1]): pass`
	paths, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/comm", pid))
	thread := fmt.Sprint(pid)
	for _, path := range paths {
		if comm, _ := os.ReadFile(path); string(comm) == name+"\n" {
			thread = filepath.Base(filepath.Dir(path))
		}
	}
	cmd := exec.CommandContext(t.Context(), "python3", "-c", tracer, thread)
	cmd.Stderr = os.Stderr
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Wait() })
}

func TestHungEnvoysAreReplaced(t *testing.T) {
	for n, c := range []struct {
		hang, thread string
		// beside is set if the successor starts before the hung Envoy is killed.
		reusePort, beside bool
	}{
		{wire.HangProcess, "", true, false},
		{wire.HangMainThread, "", true, true},
		{wire.HangWorker, "wrk:worker_1", true, true},
		{wire.HangMainThread, "", false, true}, // The agent never learnt that the port cannot be shared.
		{wire.HangWorker, "wrk:worker_0", false, false},
	} {
		t.Run(fmt.Sprintf("%s/reuse_port=%t", c.hang, c.reusePort), func(t *testing.T) {
			t.Parallel()
			// The address is unique, so no other test can take the port.
			address := &net.TCPAddr{IP: net.IPv4(127, byte(100+n), byte(os.Getpid()>>8), byte(os.Getpid())), Port: 10080}
			a := runImpatientAgent(t, address, c.reusePort, false)
			awaitListening := func(except *Instance) (i *Instance) {
				testkit.Until(t, "one Envoy is left, and it listens", func() bool {
					if i = a.initialized(t.Context()); i == nil || i == except || len(a.instances()) != 1 {
						return false
					}
					conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", address.String())
					return err == nil && conn.Close() == nil
				})
				return i
			}
			hung := awaitListening(nil)
			if !c.beside && !c.reusePort {
				testkit.Until(t, "the obstacle is known", func() bool { return strings.Contains(a.cannotOverlap(t.Context(), hung), "reuse_port") })
			}
			healthy := time.Now()
			testkit.Until(t, "the workers were seen running", func() bool {
				seen := hung.workersSeen.Load()
				return seen != nil && seen.After(healthy)
			})
			if c.hang == wire.HangProcess {
				_ = syscall.Kill(hung.Process.PID, syscall.SIGSTOP)
			} else {
				stopThread(t, hung.Process.PID, c.thread)
			}
			testkit.Until(t, "the hung Envoy exits", hung.process.Exited)
			if next := a.active(); c.beside && (next == nil || next == hung) {
				t.Error("the hung Envoy was killed before its successor started")
			}
			const rejected = "listener_manager.lds.update_rejected"
			if stats, _ := awaitListening(hung).admin().Stats(t.Context(), rejected); stats[rejected] > 0 && !c.beside {
				t.Error("the hung Envoy blocked its successor's port")
			}
			f, _ := a.facts(t.Context())
			if f.Crashes != 1 || f.LastExit.Hang != c.hang || f.LastExit.Instance != hung.ID || f.HangAgeSeconds == nil {
				t.Errorf("got %d crashes, the last of which is %+v", f.Crashes, f.LastExit)
			}
			if s := f.Stall; s == nil || !s.Killed || int64(s.AgeMillis) > (time.Since(healthy)+a.hangLimits.round).Milliseconds() {
				t.Errorf("got the stall %+v, %s after Envoy was healthy", s, time.Since(healthy))
			}
		})
	}
}

func TestStuckWorkerFailsARestart(t *testing.T) {
	t.Parallel()
	address := &net.TCPAddr{IP: net.IPv4(127, 110, byte(os.Getpid()>>8), byte(os.Getpid())), Port: 10080}
	a := runImpatientAgent(t, address, true, true)
	var i *Instance
	testkit.Until(t, "Envoy has started its workers", func() bool {
		i = a.active()
		return i != nil && a.healthOf(i).Served
	})
	stopThread(t, i.Process.PID, "wrk:worker_1")
	testkit.Until(t, "the worker would fail both bakes", func() bool {
		_, err := a.checkCandidate(t.Context(), &Restart{}, i)
		_ = a.update(func(s *State) { s.Kept.Replacement = s.Spec.Binary })
		return errors.Is(err, errStalled) && errors.Is(a.checkUpgraded(Order{}), errStalled)
	})
	testkit.Until(t, "the stall is reported", func() bool { s := a.stallFacts(); return s != nil && !s.Killed })
	testkit.Until(t, "the stuck worker is identified", func() bool { return time.Since(*i.workersSeen.Load()) > 3*time.Second })
	_ = a.update(func(*State) { i.retire(time.Hour) })
	testkit.Until(t, "the stuck Envoy exits", i.process.Exited)
}
