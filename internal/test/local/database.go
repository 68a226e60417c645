package local

import (
	"context"
	"crypto/rand"
	"fmt"
	"net/url"
	"os"
	"strings"
	"sync"

	"github.com/jackc/pgx/v5"

	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// TB is the part of testing.TB that TestDatabase needs.
type TB interface {
	Helper()
	Cleanup(func())
	Errorf(format string, args ...any)
	Fatalf(format string, args ...any)
}

// TestDatabase returns the URL of a new database, which is dropped when the test ends. It uses the
// server in DATABASE_URL if that is set. Otherwise it starts a server that all tests in the process
// share and that exits with the process. If neither is available, the test fails.
func TestDatabase(t TB) string {
	t.Helper()
	admin, err := testServer()
	if err != nil {
		t.Fatalf("a Postgres to test with: %v", err)
	}
	name := "ecp_test_" + strings.ToLower(rand.Text()[:12])
	quoted := pgx.Identifier{name}.Sanitize()
	if err := execute(admin, "CREATE DATABASE "+quoted); err != nil {
		t.Fatalf("create a test database: %v", err)
	}
	t.Cleanup(func() {
		// DROP waits until every backend of the server confirms. A backend that waits for COPY
		// data, as in other tests, does not confirm.
		if err := execute(admin, "DROP DATABASE "+quoted+" WITH (FORCE)"); err != nil {
			t.Errorf("drop the test database: %v", err)
		}
	})
	u, err := url.Parse(admin)
	if err != nil {
		t.Fatalf("DATABASE_URL: %v", err)
	}
	u.Path = "/" + name
	return u.String()
}

// shared is the one server of a test process. It starts with the first test that
// needs it, and stops with the process.
//
//nolint:gochecknoglobals // one server for all tests of a process
var shared = sync.OnceValues(func() (string, error) {
	p, err := launch.StartPostgres(context.Background(), launch.PostgresOptions{NoSync: true})
	if err != nil {
		return "", err
	}
	return p.URL, nil
})

func testServer() (string, error) {
	if target := os.Getenv("DATABASE_URL"); target != "" {
		if u, err := url.Parse(target); err != nil || u.Host == "" {
			return "", fmt.Errorf("DATABASE_URL is not of the form postgres://user:password@host/database")
		}
		return target, nil
	}
	return shared()
}

func execute(admin, statement string) error {
	ctx, cancel := context.WithTimeout(context.Background(), testkit.Patience)
	defer cancel()
	conn, err := pgx.Connect(ctx, admin)
	if err != nil {
		return err
	}
	defer conn.Close(ctx)
	_, err = conn.Exec(ctx, statement)
	return err
}
