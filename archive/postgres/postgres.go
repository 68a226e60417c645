// Package postgres opens connections to the archive database.
package postgres

import (
	"context"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
)

// addressTimeout is how long one address may take to accept a connection, unless the URL has a connect_timeout. A URL may
// name several servers: with one limit for all of them, the first that accepts and says nothing would use it up.
const addressTimeout = 5 * time.Second

// settingsTimeout limits a connection's first statement, for which a pooler may have to find a server.
const settingsTimeout = 30 * time.Second

// defaultHealthCheckPeriod is pgx's default for pool_health_check_period.
const defaultHealthCheckPeriod = time.Minute

// Connect connects to the first server of a URL that answers and is of the wanted kind (target_session_attrs). program is
// the name that the server shows for the connection, unless the URL has one.
func Connect(ctx context.Context, url, program string) (*pgx.Conn, error) {
	// Only this parser removes parameters such as pool_max_conns, which the server would reject.
	pool, err := pgxpool.ParseConfig(url)
	if err != nil {
		return nil, err
	}
	cfg := pool.ConnConfig
	prepare(&cfg.Config)
	if cfg.RuntimeParams["application_name"] == "" {
		cfg.RuntimeParams["application_name"] = program
	}
	return pgx.ConnectConfig(ctx, cfg)
}

// Pool makes a pool of such connections.
func Pool(ctx context.Context, url string) (*pgxpool.Pool, error) {
	cfg, err := pgxpool.ParseConfig(url)
	if err != nil {
		return nil, err
	}
	prepare(&cfg.ConnConfig.Config)
	correctPoolSettings(cfg)
	return pgxpool.NewWithConfig(ctx, cfg)
}

// correctPoolSettings replaces the values that pgx parses but cannot run with. Refusing them would
// stop nodes that have them in a URL for which they make no pool.
func correctPoolSettings(cfg *pgxpool.Config) {
	if cfg.HealthCheckPeriod <= 0 { // its ticker would panic
		cfg.HealthCheckPeriod = defaultHealthCheckPeriod
	}
	// pgx makes a channel of this size, and starts as many goroutines.
	cfg.MinConns = min(max(cfg.MinConns, 0), cfg.MaxConns)
	cfg.MinIdleConns = min(max(cfg.MinIdleConns, 0), cfg.MaxConns)
	// A negative jitter can make connections expire before their first use.
	cfg.MaxConnLifetimeJitter = max(cfg.MaxConnLifetimeJitter, 0)
}

// prepare configures every connection to the archive.
//
// It leaves client_encoding alone, because text reads back unchanged only with the encoding that
// stored it. By default Postgres converts nothing, so LATIN1 and SQL_ASCII hold any UTF-8 bytes.
func prepare(cfg *pgconn.Config) {
	cfg.AfterConnect = overrideDefaults
	if cfg.ConnectTimeout == 0 {
		cfg.ConnectTimeout = addressTimeout
	}
	lookup := cfg.LookupFunc
	cfg.LookupFunc = func(ctx context.Context, host string) ([]string, error) {
		ctx, cancel := context.WithTimeout(ctx, cfg.ConnectTimeout)
		defer cancel()
		return lookup(ctx, host)
	}
}

// overrideDefaults changes the session settings that differ from those the driver and the schema's
// functions expect. Only settings that PgBouncer tracks for each client belong here. Any other
// would leak to other clients in transaction mode, so set it in the transaction that needs it.
func overrideDefaults(ctx context.Context, conn *pgconn.PgConn) error {
	var statements []string
	for _, setting := range []struct{ name, value string }{
		{"DateStyle", "ISO, MDY"},
		{"TimeZone", "UTC"},
		{"standard_conforming_strings", "on"},
	} {
		if conn.ParameterStatus(setting.name) != setting.value {
			statements = append(statements, "SET "+setting.name+" = '"+setting.value+"'")
		}
	}
	if len(statements) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, settingsTimeout)
	defer cancel()
	return conn.Exec(ctx, strings.Join(statements, "; ")).Close()
}
