//go:build full

package archive_test

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"testing"

	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/local"
)

// With round robin, consecutive transactions of a client use different server connections.
const pgbouncerConfig = `[databases]
%s = host=%s port=%s user=%s password='%s'
[pgbouncer]
listen_addr = 127.0.0.1
listen_port = %d
unix_socket_dir =
auth_type = any
pool_mode = transaction
server_round_robin = 1
`

// startPgBouncer returns the URL of a pooler in front of a database.
func startPgBouncer(t *testing.T, dsn string) string {
	t.Helper()
	path, err := local.FindDebian(t.Context(), "pgbouncer", "pgbouncer")
	if err != nil {
		t.Fatal(err)
	}
	ports, err := launch.FreePorts(1)
	if err != nil {
		t.Fatal(err)
	}
	u := parseURL(t, dsn)
	password, _ := u.User.Password()
	config := fmt.Sprintf(pgbouncerConfig, u.Path[1:], u.Hostname(), cmp.Or(u.Port(), "5432"), u.User.Username(), password, ports[0])
	if os.Geteuid() == 0 {
		config += "user = nobody\n" // PgBouncer does not run as root
	}
	file := filepath.Join(t.TempDir(), "pgbouncer.ini")
	if err := os.WriteFile(file, []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
	process, err := launch.Start(launch.Command{Path: path, Args: []string{file}, Stop: "TERM", Log: file + ".log"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(process.Kill)
	u.Host = fmt.Sprint("127.0.0.1:", ports[0])
	err = process.WaitUntil(t.Context(), func(context.Context) bool {
		conn, err := net.Dial("tcp", u.Host)
		return err == nil && conn.Close() == nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return u.String()
}

func TestPgBouncer(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]database{
		"UTF8":               {"", execMode, unusualDefaults},
		"LATIN1 converted":   {"LATIN1", execMode + "&client_encoding=UTF8", unusualDefaults},
		"LATIN1 unconverted": {"LATIN1", execMode, unusualDefaults},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dsn := startPgBouncer(t, c.create(t))
			wantWorkingArchive(t, dsn, "café")
			// Other clients of the pooler keep the database's defaults.
			open(t, dsn).want("SQL, DMY escape", "SELECT current_setting('DateStyle') || ' ' || current_setting('bytea_output')")
		})
	}
}

func TestIndexesAreBuiltThroughPgBouncer(t *testing.T) {
	t.Parallel()
	dsn := database{params: execMode}.create(t)
	wantBackgroundBuild(t, dsn, startPgBouncer(t, dsn))
}
