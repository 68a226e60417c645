package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"runtime"
	"runtime/debug"
	"runtime/pprof"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"

	"github.com/org/envoy-control-plane/xds"
)

// serverCommand is the process of a server that is measured.
func (a *app) serverCommand() *cobra.Command {
	o := &options{}
	cmd := &cobra.Command{
		Use:    "server NAME",
		Short:  "Run a server under test until standard input is closed",
		Hidden: true,
		Args:   cobra.MatchAll(cobra.ExactArgs(1), cobra.OnlyValidArgs), ValidArgs: append(serverNames(), ecpTLS, ecpAgents),
	}
	o.addFixture(cmd.Flags())
	cmd.RunE = func(_ *cobra.Command, args []string) error {
		if err := o.checkFixture(); err != nil {
			return err
		}
		a.started = true
		if o.profiled {
			runtime.MemProfileRate = 64 << 10
		}
		b, err := newBackend(args[0], o)
		if err != nil {
			return err
		}
		return serveBackend(b, a.in, a.out)
	}
	return cmd
}

// backend is one of the servers that are compared.
type backend interface {
	// options returns gRPC options that are added to those of package xds, or
	// override them.
	options() []grpc.ServerOption
	register(*grpc.Server)
	// change makes change n of the fixture and sends it to the streams.
	change(n int) error
	// acks returns how many acknowledgements the server has read.
	acks() (uint64, error)
}

func serverNames() []string { return []string{"b0", "b1", "ecp"} }

func newBackend(name string, o *options) (backend, error) {
	s := newFixture(o.fleets, o.clusters, o.endpoints)
	switch name {
	case "b0":
		return newB0(o.protocol, s, o.resumed)
	case "b1":
		return newB1(s)
	case "ecp", ecpTLS:
		return newECP(s, o.authorities, nil)
	case ecpAgents:
		return newAgentBackend(s, o.authorities)
	default:
		return nil, misuse("unknown server %q", name)
	}
}

// command is a line that a server process reads. It writes an answer to each,
// and one with its address when it starts to serve.
type (
	command struct {
		Do     string `json:"do"` // change, changes, apply, acks, settle, drain, tokens, profile, heap
		Change int    `json:"change,omitempty"`
		Count  int    `json:"count,omitempty"` // of changes, beginning with Change, of applies, or of agents
		Rate   int    `json:"rate,omitempty"`  // changes per second
		Path   string `json:"path,omitempty"`  // of a profile; empty: end the CPU profile
		// Markers are for the commands of a client process (clients.go).
		Markers markers `json:"markers,omitzero"`
	}
	answer struct {
		Address string          `json:"address,omitempty"`
		Acks    uint64          `json:"acks,omitempty"`
		Last    int64           `json:"last,omitempty"` // time of the last change, in nanoseconds since the Unix epoch
		Applies []time.Duration `json:"applies,omitempty"`
		Proxies proxyCounts     `json:"proxies,omitzero"`
		Error   string          `json:"error,omitempty"`
	}
)

// serveBackend serves until its input ends.
func serveBackend(b backend, in io.Reader, out io.Writer) error {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return fmt.Errorf("listen: %w", err)
	}
	base := xds.New(xds.Config{}, xds.Deps{}).ServerOptions()
	g := grpc.NewServer(append(base, b.options()...)...)
	b.register(g)
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	var errServe, errRun error
	wg.Go(func() { errServe = g.Serve(listener) })
	if r, ok := b.(interface{ run(context.Context) error }); ok {
		wg.Go(func() { errRun = r.run(ctx) })
	}
	err = runCommands(listener.Addr().String(), in, out, func(c command) (answer, error) { return runCommand(b, g.Stop, c) })
	g.Stop()
	cancel()
	wg.Wait()
	return errors.Join(err, errServe, errRun)
}

// runCommands runs the commands of the input until it ends.
func runCommands(address string, in io.Reader, out io.Writer, do func(command) (answer, error)) error {
	commands, answers := json.NewDecoder(in), json.NewEncoder(out)
	if err := answers.Encode(answer{Address: address}); err != nil {
		return fmt.Errorf("answer: %w", err)
	}
	for {
		var c command
		err := commands.Decode(&c)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("read command: %w", err)
		}
		a, err := do(c)
		if err != nil {
			a.Error = err.Error()
		}
		if err := answers.Encode(a); err != nil {
			return fmt.Errorf("answer: %w", err)
		}
	}
}

// runCommand runs a command in a server process. stop ends all streams.
func runCommand(b backend, stop func(), c command) (a answer, err error) {
	switch c.Do {
	case "change":
		err = b.change(c.Change)
	case "changes":
		a.Last, err = changeAtRate(b, c)
	case "apply":
		a.Applies, err = timeApplies(b, c.Count)
	case "acks":
		a.Acks, err = b.acks()
	case "settle":
		settle()
	case "drain":
		if d, ok := b.(interface{ drain() }); ok {
			stop = d.drain
		}
		stop()
	case "tokens":
		if agents, ok := b.(*agentBackend); ok {
			err = agents.putTokens(c.Count)
		}
	case "profile":
		err = profileCPU(c.Path)
	case "heap":
		err = profileHeap(c.Path)
	default:
		err = fmt.Errorf("there is no command %q", c.Do)
	}
	return a, err
}

// settle frees unused memory. It takes two collections to empty a sync.Pool.
func settle() {
	runtime.GC()
	runtime.GC()
	debug.FreeOSMemory()
}

func profileCPU(path string) error {
	if path == "" {
		pprof.StopCPUProfile() // writes what is left to the file
		return nil
	}
	f, err := os.Create(path)
	if err != nil {
		return fmt.Errorf("profile: %w", err)
	}
	if err := pprof.StartCPUProfile(f); err != nil {
		return errors.Join(fmt.Errorf("profile: %w", err), f.Close())
	}
	return nil // the process ends with the profile
}

func profileHeap(path string) error {
	f, err := os.Create(path)
	if err != nil {
		return fmt.Errorf("profile: %w", err)
	}
	return errors.Join(pprof.WriteHeapProfile(f), f.Close())
}

// applyEvery is the time between two applies that are timed.
const applyEvery = time.Millisecond

// changeAtRate makes changes at a fixed rate. Late ones are made at once, so
// that the number of changes is always the same.
func changeAtRate(b backend, c command) (last int64, err error) {
	began := time.Now()
	for n := range c.Count {
		due := began.Add(time.Duration(n) * time.Second / time.Duration(c.Rate))
		if wait := time.Until(due); wait > 0 {
			time.Sleep(wait)
		}
		if err := b.change(c.Change + n); err != nil {
			return 0, err
		}
	}
	return time.Now().UnixNano(), nil
}

// applier is a backend with a state. apply applies a write that concerns no
// proxy.
type applier interface{ apply() error }

// timeApplies times unrelated writes, if the backend has a state.
func timeApplies(b backend, count int) (took []time.Duration, err error) {
	state, ok := b.(applier)
	if !ok {
		return nil, nil
	}
	for range count {
		time.Sleep(applyEvery)
		began := time.Now()
		if err := state.apply(); err != nil {
			return nil, err
		}
		took = append(took, time.Since(began))
	}
	return took, nil
}
