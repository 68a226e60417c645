package postgres_test

import (
	"net"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/archive/postgres"
	"github.com/org/envoy-control-plane/internal/test/local"
)

// TestSilentServer: a server that accepts connections and says nothing does not keep the next one from being asked.
func TestSilentServer(t *testing.T) {
	t.Parallel()
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	url := strings.Replace(local.TestDatabase(t), "@", "@"+silent.Addr().String()+",", 1)
	if !strings.Contains(url, "?") {
		url += "?"
	}
	url += "&target_session_attrs=read-write"
	conn, err := postgres.Connect(t.Context(), url, "test")
	if err != nil {
		t.Fatalf("%s: %v", url, err)
	}
	defer conn.Close(t.Context())
	pool, err := postgres.Pool(t.Context(), url)
	if err != nil {
		t.Fatal(err)
	}
	defer pool.Close()
	if err := pool.Ping(t.Context()); err != nil {
		t.Error(err)
	}
}

func TestConnectAcceptsPoolParameters(t *testing.T) {
	t.Parallel()
	url := local.TestDatabase(t)
	if !strings.Contains(url, "?") {
		url += "?"
	}
	url += "&pool_max_conns=3&pool_min_conns=1&pool_min_idle_conns=1&pool_max_conn_lifetime=1h" +
		"&pool_max_conn_lifetime_jitter=1m&pool_max_conn_idle_time=1m&pool_health_check_period=1m"
	conn, err := postgres.Connect(t.Context(), url, "test")
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close(t.Context())
	if err := conn.Ping(t.Context()); err != nil {
		t.Error(err)
	}
}

// With these values, pgx panics in the background, exhausts the memory or finds every connection expired.
func TestPoolSurvivesExtremeParameters(t *testing.T) {
	t.Parallel()
	url := local.TestDatabase(t)
	if !strings.Contains(url, "?") {
		url += "?"
	}
	for _, parameters := range []string{
		"pool_health_check_period=0s",
		"pool_health_check_period=-1s",
		"pool_min_conns=-1&pool_min_idle_conns=-1",
		"pool_max_conns=2&pool_min_conns=1000",
		"pool_max_conns=2&pool_min_idle_conns=1000",
		"pool_max_conn_lifetime=1m&pool_max_conn_lifetime_jitter=-100000h",
	} {
		t.Run(parameters, func(t *testing.T) {
			pool, err := postgres.Pool(t.Context(), url+"&"+parameters)
			if err != nil {
				t.Fatal(err)
			}
			defer pool.Close()
			if err := pool.Ping(t.Context()); err != nil {
				t.Error(err)
			}
			if cfg := pool.Config(); max(cfg.MinConns, cfg.MinIdleConns) > cfg.MaxConns {
				t.Errorf("the minimums %d and %d exceed the maximum %d", cfg.MinConns, cfg.MinIdleConns, cfg.MaxConns)
			}
		})
	}
}
