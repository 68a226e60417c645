package readpool

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// startServers returns a primary and two standbys.
func startServers(t *testing.T) (primary, one, two *launch.Postgres) {
	dir := t.TempDir()
	start := func(name, follow string) *launch.Postgres {
		options := launch.PostgresOptions{Dir: filepath.Join(dir, name), Follow: follow, NoSync: true}
		server, err := launch.StartPostgres(t.Context(), options)
		must(t, err)
		t.Cleanup(func() {
			server.Kill()
			must(t, os.RemoveAll(server.Dir))
		})
		return server
	}
	primary = start("primary", "")
	must(t, primary.Stop(t.Context()))
	must(t, launch.CopyPostgres(t.Context(), primary, filepath.Join(dir, "one")))
	must(t, launch.CopyPostgres(t.Context(), primary, filepath.Join(dir, "two")))
	primary = start("primary", "")
	return primary, start("one", primary.URL), start("two", primary.URL)
}

func (p *Pool) countUsable() (n int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, r := range p.replicas {
		if r.usable.Load() {
			n++
		}
	}
	return n
}

func TestReadsFollowReplicas(t *testing.T) {
	primary, one, two := startServers(t)
	waiting := prometheus.NewGauge(prometheus.GaugeOpts{Name: "waiting", Help: "Waiting reads."})
	p, err := New(t.Context(), primary.URL+"&pool_max_conns=1&target_session_attrs=prefer-standby", waiting)
	must(t, err)
	t.Cleanup(p.Close)

	var records atomic.Pointer[[]string]
	publish := func(servers ...*launch.Postgres) {
		var addresses []string
		for _, server := range servers {
			addresses = append(addresses, fmt.Sprint("127.0.0.1:", server.Port))
		}
		records.Store(&addresses)
	}
	publish(primary, one)
	p.config.ConnConfig.LookupFunc = func(context.Context, string) ([]string, error) { return *records.Load(), nil }
	p.interval = 20 * time.Millisecond
	// The kernel accepts this listener's connections, as it does for a suspended server.
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	defer silent.Close()
	var oneHangs atomic.Bool
	p.config.ConnConfig.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
		if oneHangs.Load() && address == fmt.Sprint("127.0.0.1:", one.Port) {
			address = silent.Addr().String()
		}
		return new(net.Dialer).DialContext(ctx, network, address)
	}
	var watcher, readers sync.WaitGroup
	t.Cleanup(watcher.Wait)
	t.Cleanup(readers.Wait)
	watcher.Go(func() { p.WatchReplicas(t.Context()) })

	// read returns the port of the server that responded. No read may fail.
	read := func(before func(context.Context)) (port int) {
		err := p.Read(t.Context(), func(ctx context.Context, conn *pgx.Conn) error {
			before(ctx)
			return conn.QueryRow(ctx, "SELECT inet_server_port()").Scan(&port)
		})
		if err != nil {
			t.Error(err)
		}
		return port
	}
	awaitRead := func(what string, server *launch.Postgres) {
		testkit.Until(t, what, func() bool { return read(func(context.Context) {}) == server.Port })
	}
	// occupy starts six reads, of which each standby runs one. They hang until finish is called.
	var started atomic.Int32
	occupy := func() (finish func()) {
		// An earlier read proves nothing, because it may have used the fallback.
		testkit.Until(t, "both standbys are usable", func() bool { return p.countUsable() == 2 })
		started.Store(0)
		release := make(chan struct{})
		for range 6 {
			readers.Go(func() {
				port := read(func(ctx context.Context) {
					started.Add(1)
					select {
					case <-release:
					case <-ctx.Done():
					}
				})
				if port != two.Port {
					t.Errorf("a read ended on port %d, want %d", port, two.Port)
				}
			})
		}
		testkit.Until(t, "two reads run and four wait", func() bool {
			return started.Load() == 2 && testutil.ToFloat64(waiting) == 4
		})
		return func() {
			close(release)
			readers.Wait()
		}
	}

	awaitRead("the first replica gets reads", one)
	publish(primary, one, two)
	awaitRead("a new replica gets reads", two)

	finish := occupy()
	publish(two)
	testkit.Until(t, "hanging reads leave a removed replica", func() bool { return testutil.ToFloat64(waiting) == 5 })
	finish()

	publish(one, two)
	awaitRead("a replica that returns gets reads", one)
	finish = occupy()
	oneHangs.Store(true)
	testkit.Until(t, "reads leave a hung replica", func() bool { return testutil.ToFloat64(waiting) == 5 })
	finish()

	oneHangs.Store(false)
	finish = occupy()
	must(t, one.Stop(t.Context())) // while DNS still lists it
	finish()

	must(t, two.Stop(t.Context()))
	awaitRead("without replicas, the URL is used as it is", primary)
	if n := testutil.ToFloat64(waiting); n != 0 {
		t.Errorf("%v reads still count as waiting", n)
	}
}

func TestTimeoutSuspendsReplica(t *testing.T) {
	server, err := launch.StartPostgres(t.Context(), launch.PostgresOptions{Dir: filepath.Join(t.TempDir(), "db"), NoSync: true})
	must(t, err)
	t.Cleanup(func() {
		server.Kill()
		must(t, os.RemoveAll(server.Dir))
	})
	p, err := New(t.Context(), server.URL, prometheus.NewGauge(prometheus.GaugeOpts{Name: "waiting", Help: "Waiting reads."}))
	must(t, err)
	t.Cleanup(p.Close)
	r := p.update(t.Context(), []string{"127.0.0.1"})[0]
	t.Cleanup(r.pool.Close)
	r.usable.Store(true)

	abandoned, abandon := context.WithCancel(t.Context())
	defer abandon()
	err = p.Read(abandoned, func(ctx context.Context, _ *pgx.Conn) error {
		abandon()
		return ctx.Err()
	})
	if err == nil || !r.usable.Load() {
		t.Fatalf("a client that leaves must not suspend the replica: %v", err)
	}
	testkit.Until(t, "a timeout suspends the replica", func() bool {
		limited, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		defer cancel()
		err := p.Read(limited, func(ctx context.Context, _ *pgx.Conn) error {
			<-ctx.Done()
			return ctx.Err()
		})
		return err != nil && !r.usable.Load()
	})
}
