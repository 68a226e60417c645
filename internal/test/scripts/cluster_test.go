//go:build full

package scripts_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/local"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// startCluster starts three nodes.
func startCluster(t *testing.T, name, database string, each func(int, *launch.NodeOptions)) *local.Cluster {
	t.Helper()
	return local.TestCluster(t, local.ClusterOptions{
		Bin: filepath.Join(bin, "envoy-control-plane"), Nodes: 3, Name: name, Dir: t.TempDir(), DatabaseURL: database, Each: each,
	})
}

func servers(c *local.Cluster) string { return strings.Join(c.URLs(), ",") }

// ecpctl returns the output of the CLI.
func ecpctl(t *testing.T, c *local.Cluster, stdin string, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), filepath.Join(bin, "ecpctl"), append([]string{"--server", servers(c)}, args...)...)
	cmd.Stdin = strings.NewReader(stdin)
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("ecpctl %s: %v\n%s", strings.Join(args, " "), err, out)
	}
	// Any node can lag on a busy machine, and callers parse the output.
	lagging := regexp.MustCompile(`warning: (the node at .* may be out of date|node \S+ does not report its proxies: .*)\n`)
	return lagging.ReplaceAllString(string(out), "")
}

// commands returns a command line for the scripts. They add a path to it, which
// the test handles in do.
func commands(t *testing.T, do func(path string, query url.Values) error) (post string) {
	t.Helper()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if err := do(strings.TrimPrefix(r.URL.Path, "/"), r.URL.Query()); err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
		}
	}))
	t.Cleanup(server.Close)
	return "curl --fail-with-body --silent --show-error -X POST " + server.URL + "/"
}

// TestBackupAndRestore backs up state and archive to a folder and a bucket, and
// restores them, twice. It also checks what the scripts must refuse.
func TestBackupAndRestore(t *testing.T) {
	t.Parallel()
	database, empty := local.TestDatabase(t), local.TestDatabase(t)
	c := startCluster(t, "node", database, nil)
	ports, err := launch.FreePorts(1)
	if err != nil {
		t.Fatal(err)
	}
	s3, err := local.StartS3(t.Context(), t.TempDir(), ports[0])
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s3.Kill)
	if err := s3.MakeBucket("backups"); err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	env := append(local.S3Env(), "AWS_ENDPOINT_URL="+s3.Endpoint, "ECP_SERVER="+servers(c))
	withDatabase := func(target string) []string {
		return append(slices.Clone(env), "DATABASE_URL="+withDriverParameters(target))
	}
	back := func(more ...string) script {
		return script{name: "backup.sh", args: append([]string{"--to", dir, "--s3", "s3://backups/prod"}, more...), env: withDatabase(database)}
	}
	restore := func(target string, args ...string) script {
		return script{name: "restore.sh", args: args, env: withDatabase(target)}
	}

	back("--dry-run").must(t)
	if made, _ := os.ReadDir(dir); len(made) > 0 {
		t.Errorf("a dry run left %v", made)
	}
	ecpctl(t, c, "", "create", "fleet", "kept")
	testkit.Eventually(t, "the archive", func() error { return drained(t, c) })
	back().must(t)
	ecpctl(t, c, "", "create", "fleet", "undone")
	sets, err := filepath.Glob(filepath.Join(dir, "ecp-*"))
	if err != nil || len(sets) != 1 {
		t.Fatalf("sets %v, %v", sets, err)
	}
	has := func(when, want string) {
		t.Helper()
		var fleets wire.List[wire.Fleet]
		if err := json.Unmarshal([]byte(ecpctl(t, c, "", "--strong", "get", "fleets", "-o", "json")), &fleets); err != nil {
			t.Fatal(err)
		}
		var names []string
		for _, f := range fleets.Items {
			names = append(names, f.Name)
		}
		if got := strings.Join(names, " "); got != want {
			t.Errorf("%s: fleets %q, want %q", when, got, want)
		}
	}
	remote := "s3://backups/prod/" + filepath.Base(sets[0])
	safety := t.TempDir()
	restore("", remote, "--state", "--dry-run", "--safety", safety).must(t)
	has("after a dry run", "kept undone")
	for range 2 {
		restore("", remote, "--state", "--yes", "--safety", safety).must(t)
		has("restored from the bucket", "kept")
		time.Sleep(time.Second) // the name of the kept snapshot has a resolution of one second
	}
	if code, out := restore(database, sets[0], "--archive", "--yes").run(t); code != 1 || !strings.Contains(out, "use an empty database") {
		t.Errorf("restore into a database in use: %d\n%s", code, out)
	}
	restore(empty, sets[0], "--archive", "--yes").must(t)
	conn, err := pgx.Connect(t.Context(), empty)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close(context.Background())
	var events int
	if err := conn.QueryRow(t.Context(), "SELECT count(*) FROM fleet_events WHERE fleet = 'kept'").Scan(&events); err != nil || events != 1 {
		t.Errorf("the restored archive has %d events of the fleet, %v", events, err)
	}
	const countPublic = "SELECT count(*) FROM pg_proc WHERE prosecdef AND has_function_privilege('public', oid, 'EXECUTE')"
	var public int
	if err := conn.QueryRow(t.Context(), countPublic).Scan(&public); err != nil || public != 0 {
		t.Errorf("every login may call %d functions that run as the owner, %v", public, err)
	}

	for range 2 {
		time.Sleep(time.Second)
		back("--keep", "2").must(t)
	}
	if left, _ := filepath.Glob(filepath.Join(dir, "ecp-*")); len(left) != 2 || left[0] == sets[0] {
		t.Errorf("--keep 2 left %v", left)
	}
	left, _ := filepath.Glob(filepath.Join(dir, "ecp-*"))
	if err := os.WriteFile(filepath.Join(left[0], "state.snapshot"), []byte("damaged"), 0o600); err != nil {
		t.Fatal(err)
	}
	if code, out := restore("", left[0], "--state", "--yes").run(t); code != 1 || !strings.Contains(out, "corrupt") {
		t.Errorf("a damaged set: %d\n%s", code, out)
	}
}

// withDriverParameters adds parameters that the nodes accept, and Postgres's own tools do not.
func withDriverParameters(database string) string {
	const parameters = "pool_max_conns=3&default_query_exec_mode=exec&search_path=public"
	switch {
	case database == "":
		return ""
	case strings.Contains(database, "?"):
		return database + "&" + parameters
	}
	return database + "?" + parameters
}

// drained returns nil if the archive has all events.
func drained(t *testing.T, c *local.Cluster) error {
	var cl wire.Cluster
	if err := json.Unmarshal([]byte(ecpctl(t, c, "", "cluster", "-o", "json")), &cl); err != nil {
		return err
	}
	if cl.Archive.ArchivedSeq != cl.Archive.LastSeq {
		return fmt.Errorf("%+v", cl.Archive)
	}
	return nil
}

// TestSmokeTests: the smoke tests pass on a healthy cluster, leave nothing
// behind, and fail when a node is down.
func TestSmokeTests(t *testing.T) {
	t.Parallel()
	c := startCluster(t, "node", "", nil)
	smoke := func(args ...string) script {
		return script{name: "run-smoke-tests.sh", args: append([]string{"--server", servers(c)}, args...)}
	}
	if out := smoke("--dry-run").must(t); !strings.Contains(out, "would check") || !strings.Contains(out, "0 checks passed") {
		t.Errorf("dry run:\n%s", out)
	}
	for range 2 {
		if out := smoke().must(t); !strings.Contains(out, "25 checks passed") {
			t.Errorf("the script printed\n%s", out)
		}
	}
	if out := smoke("--read-only").must(t); !strings.Contains(out, "9 checks passed") {
		t.Errorf("read-only:\n%s", out)
	}
	first, second := c.URLs()[0], c.URLs()[1]
	for _, run := range []struct {
		server string
		args   []string
		want   string
	}{
		{first, nil, " 9 checks passed"},
		{second, nil, " 3 checks passed"},
		{first, []string{"--server", first}, " 3 checks passed"},
	} {
		env := []string{"ECP_SERVER=" + run.server, "ECP_SERVERS=" + servers(c)}
		s := script{name: "run-smoke-tests.sh", args: append(run.args, "--read-only"), env: env}
		if out := s.must(t); !strings.Contains(out, run.want) {
			t.Errorf("%v %v: want%s, got\n%s", env, run.args, run.want, out)
		}
	}
	if tenants := ecpctl(t, c, "", "--strong", "get", "tenants", "-o", "json"); strings.Contains(tenants, "smoke") {
		t.Errorf("left behind: %s", tenants)
	}
	c.Nodes[1].Kill()
	if code, out := smoke().run(t); code != 1 || !strings.Contains(out, "FAILED: ") {
		t.Errorf("with a node down: %d\n%s", code, out)
	}
}

// awaitHealthy waits until all nodes are healthy voters, and returns the leader. A ready node can
// still be unhealthy, and rolling-update.sh then refuses to start.
func awaitHealthy(t *testing.T, c *local.Cluster, flags ...string) (leader string) {
	t.Helper()
	testkit.Eventually(t, "all nodes are healthy voters", func() error {
		var cl wire.Cluster
		out := ecpctl(t, c, "", append(flags, "cluster", "-o", "json")...)
		if err := json.Unmarshal([]byte(out), &cl); err != nil {
			return err
		}
		leader = cl.Leader
		unsettled := func(n wire.Node) bool { return !n.Healthy || n.Role != wire.RoleVoter }
		if leader == "" || slices.ContainsFunc(cl.Nodes, unsettled) {
			return errors.New(out)
		}
		return nil
	})
	return leader
}

// TestRollingUpdate: the script updates each node once, the leader last, while
// writes go on. It stops at a node that does not come back.
func TestRollingUpdate(t *testing.T) {
	t.Parallel()
	c := startCluster(t, "node", "", func(_ int, o *launch.NodeOptions) { o.Args = []string{"--drain-time", "1s"} })
	awaitHealthy(t, c)
	var updated []string
	broken := false
	post := commands(t, func(node string, _ url.Values) error {
		for i, o := range c.Options {
			if o.ID != node {
				continue
			}
			updated = append(updated, node)
			ctx, cancel := context.WithTimeout(context.Background(), 40*time.Second)
			defer cancel()
			if err := c.Nodes[i].Stop(ctx); err != nil {
				return err
			}
			if broken {
				return nil
			}
			return c.StartNode(i)
		}
		return errors.New("no such node")
	})
	update := script{
		name: "rolling-update.sh", args: []string{"--update", post + "{}", "--timeout", "60", "--backup", t.TempDir()},
		env: []string{"ECP_SERVER=" + servers(c)},
	}
	dry := update
	dry.args = append(dry.args[:len(dry.args):len(dry.args)], "--dry-run")
	if dry.must(t); len(updated) > 0 {
		t.Fatalf("a dry run updated %v", updated)
	}
	last := awaitHealthy(t, c)
	update.must(t)
	if len(updated) != 3 || updated[2] != last {
		t.Errorf("updated %v, the leader was %s", updated, last)
	}

	updated = nil
	broken = true
	awaitHealthy(t, c)
	update.args[3] = "15"
	if code, out := update.run(t); code != 1 || len(updated) != 1 || !strings.Contains(out, updated[0]+" did not become healthy") {
		t.Errorf("with a broken node: %d, updated %v\n%s", code, updated, out)
	}
}

func TestBackupWithoutAQuorumIsKept(t *testing.T) {
	t.Parallel()
	c := startCluster(t, "node", "", nil)
	dir := t.TempDir()
	backup := script{name: "backup.sh", args: []string{"--to", dir, "--keep", "1"}, env: []string{"ECP_SERVER=" + c.Nodes[0].URL()}}
	backup.must(t)
	for _, n := range c.Nodes[1:] {
		n.Kill()
	}
	code, out := backup.run(t)
	sets, err := filepath.Glob(filepath.Join(dir, "ecp-*", "state.snapshot"))
	if code != 3 || len(sets) != 2 {
		t.Errorf("exit code %d, sets %q, %v\n%s", code, sets, err, out)
	}
}
