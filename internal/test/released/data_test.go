package released_test

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	core "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	discovery "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	"github.com/jackc/pgx/v5"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/local"
	"github.com/org/envoy-control-plane/internal/test/short"
	"github.com/org/envoy-control-plane/internal/test/testkit"
	"github.com/org/envoy-control-plane/migrations"
)

var uptime = flag.Duration("uptime", 0, "how long TestData lets each node run before it compares the responses")

// record is what record.sh has made of a version.
type record struct {
	dir     string
	level   int
	answers map[string]json.RawMessage // of the REST API, by path
	token   string                     // of an administrator, empty below fsm.LevelIdentity
}

// records returns all records, the oldest first.
func records(t *testing.T) []record {
	t.Helper()
	dirs, err := filepath.Glob("data/[0-9]*-*")
	if err != nil || len(dirs) == 0 {
		t.Fatalf("there are no records: %v", err)
	}
	all := make([]record, 0, len(dirs))
	for _, dir := range dirs {
		r := record{dir: dir}
		number, _, _ := strings.Cut(filepath.Base(dir), "-")
		if r.level, err = strconv.Atoi(number); err != nil {
			t.Fatal(err)
		}
		if err := json.Unmarshal(r.read(t, "answers.json.gz"), &r.answers); err != nil {
			t.Fatal(err)
		}
		if r.level >= fsm.LevelIdentity {
			token, err := os.ReadFile(filepath.Join(dir, "test-token"))
			if err != nil {
				t.Fatal(err)
			}
			r.token = strings.TrimSpace(string(token))
		}
		all = append(all, r)
	}
	slices.SortFunc(all, func(a, b record) int { return a.level - b.level })
	return all
}

// read returns a file of the record, unpacked.
func (r *record) read(t *testing.T, name string) []byte {
	t.Helper()
	f, err := os.Open(filepath.Join(r.dir, name))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	unpacked, err := gzip.NewReader(f)
	if err != nil {
		t.Fatal(err)
	}
	text, err := io.ReadAll(unpacked)
	if err != nil {
		t.Fatal(err)
	}
	return text
}

// TestData opens what earlier versions have stored with today's programs. Every field of the answers of
// then must be there, with the same value, unless a rule in clock_test.go explains the change. With
// -short, it opens only the oldest and the newest record.
func TestData(t *testing.T) {
	bin, err := local.Binaries(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	all := records(t)
	for i, r := range all {
		t.Run(filepath.Base(r.dir), func(t *testing.T) {
			if i > 0 && i < len(all)-1 {
				short.Skip(t)
			}
			t.Parallel()
			t.Run("folder", func(t *testing.T) {
				t.Parallel()
				n := r.open(t, bin, func(o *launch.NodeOptions) { r.unpack(t, o.Dir) })
				n.compare(t, inFolder)
				n.finalize(t)
				n.compare(t, inFolder)
				n.secret(t)
				n.documents(t)
			})
			t.Run("backup", func(t *testing.T) {
				t.Parallel()
				n := r.open(t, bin, func(o *launch.NodeOptions) {
					backup := filepath.Join(t.TempDir(), "state.snapshot")
					if err := os.WriteFile(backup, r.read(t, "state.snapshot.gz"), 0o600); err != nil {
						t.Fatal(err)
					}
					var cluster struct{ ID string }
					if err := json.Unmarshal(r.answers["/api/v1/cluster"], &cluster); err != nil {
						t.Fatal(err)
					}
					o.Args = append(o.Args, "--restore", backup, "--from-cluster", cluster.ID)
					if r.level < fsm.LevelIdentity { // these versions did not sign
						o.Args = append(o.Args, "--restore-unsigned")
					}
				})
				n.compare(t, inBackup)
				n.finalize(t)
				n.compare(t, inBackup)
				n.secret(t)
				n.documents(t)
				n.loseEndpoints(t)
			})
			t.Run("archive", func(t *testing.T) {
				t.Parallel()
				n := r.open(t, bin, func(o *launch.NodeOptions) {
					r.unpack(t, o.Dir)
					o.DatabaseURL = r.database(t)
				})
				n.compare(t, inArchive)
				n.finalize(t)
				n.compare(t, inArchive)
			})
		})
	}
}

// unpack writes the data folder of the recorded node.
func (r *record) unpack(t *testing.T, dir string) {
	t.Helper()
	files := tar.NewReader(bytes.NewReader(r.read(t, "data.tar.gz")))
	for {
		h, err := files.Next()
		if errors.Is(err, io.EOF) {
			return
		}
		if err != nil {
			t.Fatal(err)
		}
		path := filepath.Join(dir, filepath.Clean("/"+h.Name))
		if h.Typeflag == tar.TypeDir {
			err = os.MkdirAll(path, 0o750)
		} else {
			err = sparse(path, files, h.Size)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}

// sparse writes a file without its runs of zeros, which are most of a Raft log.
func sparse(path string, from io.Reader, size int64) error {
	f, err := os.Create(path)
	if err != nil {
		return err
	}
	defer f.Close()
	block, zeros := make([]byte, 1<<16), make([]byte, 1<<16)
	for at := int64(0); at < size; at += int64(len(block)) {
		block = block[:min(size-at, int64(len(block)))]
		if _, err := io.ReadFull(from, block); err != nil {
			return err
		}
		if bytes.Equal(block, zeros[:len(block)]) {
			continue
		}
		if _, err := f.WriteAt(block, at); err != nil {
			return err
		}
	}
	return f.Truncate(size)
}

// database returns a new database with the recorded archive, and brings it to the newest version.
func (r *record) database(t *testing.T) string {
	t.Helper()
	url := local.TestDatabase(t)
	for _, step := range []func(context.Context, *pgx.Conn) error{
		func(ctx context.Context, conn *pgx.Conn) error {
			_, err := conn.PgConn().Exec(ctx, string(r.read(t, "archive.sql.gz"))).ReadAll()
			return err
		},
		func(ctx context.Context, conn *pgx.Conn) error {
			_, err := migrations.Apply(ctx, conn)
			return err
		},
	} {
		conn, err := pgx.Connect(t.Context(), url) // the dump leaves settings behind
		if err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(step(t.Context(), conn), conn.Close(t.Context())); err != nil {
			t.Fatal(err)
		}
	}
	return url
}

// opened is a node with recorded data.
type opened struct {
	*launch.Node
	record  *record
	started time.Time
}

// open starts a node of today. Prepare gives it its data.
func (r *record) open(t *testing.T, bin string, prepare func(*launch.NodeOptions)) *opened {
	t.Helper()
	key, err := filepath.Abs(filepath.Join(r.dir, "test-secrets.key"))
	if err != nil {
		t.Fatal(err)
	}
	started := time.Now()
	c := local.TestCluster(t, local.ClusterOptions{
		Bin: filepath.Join(bin, "envoy-control-plane"), Nodes: 1, Dir: t.TempDir(),
		Each: func(_ int, o *launch.NodeOptions) {
			o.Args = []string{"--secrets-key-file", key, "--proxy-retention", "0", "--proxy-metrics-retention", "0"}
			// Whatever is due, the node may contact no recorded CA or registry. It checks the directory
			// before it orders, so it calls no DNS provider either.
			o.Env = []string{"ACME_DIRECTORIES=https://127.0.0.1:1/unused", "SOURCE_NETWORKS="}
			if r.token != "" {
				o.Env = append(o.Env, "JWT_SECRET=of-a-test-and-not-that-of-the-recorded-node")
			}
			prepare(o)
		},
	})
	time.Sleep(*uptime)
	return &opened{Node: c.Nodes[0], record: r, started: started}
}

// errLater is the answer of a node that has not all yet.
var errLater = errors.New("not yet")

// ask sends a request and returns the JSON of the answer; of a stream of events all events.
func (n *opened) ask(ctx context.Context, method, path, body string) ([]byte, error) {
	req, err := http.NewRequestWithContext(ctx, method, n.URL()+path, strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	req.Header.Set("Authorization", "Bearer "+n.record.token)
	req.Header.Set("Content-Type", "application/json")
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	switch {
	case err != nil:
		return nil, err
	case resp.StatusCode == http.StatusServiceUnavailable:
		return nil, fmt.Errorf("%w: %s", errLater, text)
	case resp.StatusCode != http.StatusOK:
		return nil, fmt.Errorf("%s: %s", resp.Status, text)
	case !strings.HasPrefix(resp.Header.Get("Content-Type"), "text/event-stream"):
		return text, nil
	}
	var events []string
	for line := range strings.Lines(string(text)) {
		if data, ok := strings.CutPrefix(line, "data: "); ok {
			events = append(events, data)
		}
	}
	return []byte(`{"items": [` + strings.Join(events, ",") + `]}`), nil
}

// finalize waits until the node has risen to the floor, which needs no request, and then raises the
// feature level to that of this version.
func (n *opened) finalize(t *testing.T) {
	t.Helper()
	testkit.Eventually(t, "the cluster reaches the floor", func() error {
		answer, err := n.ask(t.Context(), http.MethodGet, "/api/v1/cluster", "")
		if err != nil {
			return err
		}
		if level, _ := parse(t, answer)["feature_level"].(float64); level < fsm.FloorLevel {
			return fmt.Errorf("the feature level is %v", level)
		}
		return nil
	})
	if n.record.level == fsm.SupportedLevel {
		return
	}
	if _, err := n.ask(t.Context(), http.MethodPost, "/api/v1/cluster/finalize", ""); err != nil {
		t.Fatalf("finalize: %v", err)
	}
}

// compare asks again what was asked then.
func (n *opened) compare(t *testing.T, in place) {
	t.Helper()
	asked := 0
	for _, path := range slices.Sorted(maps.Keys(n.record.answers)) {
		if !in.has(path) {
			continue
		}
		asked++
		if lost := n.differences(t, in, path); len(lost) > 0 {
			t.Errorf("GET %s answers differently:\n  %s", path, strings.Join(lost, "\n  "))
		}
	}
	if asked == 0 {
		t.Error("nothing was asked")
	}
}

// differences repeats one request, and returns the recorded values that the response lacks.
func (n *opened) differences(t *testing.T, in place, path string) []string {
	t.Helper()
	c := comparison{record: n.record, in: in, path: path, started: n.started}
	var err error
	if secret, ok := strings.CutSuffix(path, "/history"); ok && strings.Contains(path, "/secrets/") {
		if c.secret, err = n.get(t, secret); err != nil {
			return []string{err.Error()}
		}
	}
	now, err := n.get(t, path)
	if err != nil {
		return []string{err.Error()}
	}
	c.received = time.Now()
	return c.differences(now)
}

// get repeats a recorded request until the response is complete.
func (n *opened) get(t *testing.T, path string) (object, error) {
	t.Helper()
	complete := at(parse(t, n.record.answers[path])["as_of"])
	if complete.After(n.started) { // a report never extends beyond the clock
		complete = n.started
	}
	var now object
	var refused error
	testkit.Eventually(t, path, func() error {
		answer, err := n.ask(t.Context(), http.MethodGet, path, "")
		if errors.Is(err, errLater) {
			return err
		}
		refused = err
		if err == nil {
			now = parse(t, answer)
			return incomplete(now, complete)
		}
		return nil
	})
	return now, refused
}

// incomplete returns an error if a response declares itself partial, as it may on a busy machine.
func incomplete(response object, until time.Time) error {
	// Every recorded list fits on one page, but the list of fleets ends early if the first translation of
	// their documents is slow. The node caches the translations, so each attempt gets further.
	if response["next"] != nil {
		return errors.New("the page has ended early")
	}
	if nodes := children(response, "missing"); len(nodes) > 0 {
		return fmt.Errorf("nodes are missing: %v", nodes)
	}
	if as := at(response["as_of"]); as.Before(until) {
		return fmt.Errorf("the report is complete up to %s", as)
	}
	return nil
}

func parse(t *testing.T, text []byte) map[string]any {
	t.Helper()
	var answer map[string]any
	if err := json.Unmarshal(text, &answer); err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	return answer
}

// loseEndpoints deletes stored data from a restored node, and checks that the comparison reports it.
func (n *opened) loseEndpoints(t *testing.T) {
	t.Helper()
	const list = tenantsPath + "acme/endpoints"
	if _, err := n.ask(t.Context(), http.MethodDelete, list+"/ledger", ""); err != nil {
		t.Fatalf("delete endpoints: %v", err)
	}
	if len(n.differences(t, inBackup, list)) == 0 {
		t.Error("the comparison does not report deleted endpoints")
	}
}

// secret checks that the node can decrypt the recorded secrets: it sends one to a proxy.
func (n *opened) secret(t *testing.T) {
	t.Helper()
	conn, err := grpc.NewClient(n.XDS(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience)
	defer cancel()
	stream, err := discovery.NewAggregatedDiscoveryServiceClient(conn).StreamAggregatedResources(ctx)
	if err != nil {
		t.Fatal(err)
	}
	err = stream.Send(&discovery.DiscoveryRequest{
		Node: &core.Node{Id: "test", Cluster: "edge"}, ResourceNames: []string{"edge-tls"},
		TypeUrl: "type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.Secret",
	})
	if err != nil {
		t.Fatal(err)
	}
	answer, err := stream.Recv()
	if err != nil {
		t.Fatal(err)
	}
	if len(answer.Resources) != 1 || !strings.Contains(string(answer.Resources[0].Value), "PRIVATE KEY") {
		t.Errorf("a proxy gets %d secrets, or not the key", len(answer.Resources))
	}
}

// documents checks that the node can still translate the recorded documents, and that it protects
// their generated resources. Their content and status are compared like all other answers.
func (n *opened) documents(t *testing.T) {
	t.Helper()
	if n.record.level < fsm.LevelDocuments {
		return
	}
	const fleet = "/api/v1/tenants/default/fleets/sites"
	if n.record.answers[fleet+"/documents/HTTPRoute%2Fdefault%2Fsite"] == nil {
		t.Error("the record has no documents")
	}
	const dryRun = fleet + "/changes?dry_run=true"
	if _, err := n.ask(t.Context(), http.MethodPost, dryRun, `{"retranslate": true}`); err != nil {
		t.Errorf("retranslate: %v", err)
	}
	_, err := n.ask(t.Context(), http.MethodPost, dryRun, `{"delete": [{"type": "listener", "name": "gateway/tcp-443"}]}`)
	if err == nil || !strings.Contains(err.Error(), string(fsm.CodeGeneratedResource)) {
		t.Errorf("delete a generated listener: %v", err)
	}
}
