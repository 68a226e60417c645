//go:build full

package backup

import (
	"bytes"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/local"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// startS3 starts a real S3 server with the bucket "ecp-test".
func startS3(t *testing.T) *local.S3 {
	t.Helper()
	ports, err := launch.FreePorts(1)
	if err != nil {
		t.Fatal(err)
	}
	s := runS3(t, t.TempDir(), ports[0])
	if err := s.MakeBucket("ecp-test"); err != nil {
		t.Fatal(err)
	}
	return s
}

func runS3(t *testing.T, dir string, port int) *local.S3 {
	t.Helper()
	s, err := local.StartS3(t.Context(), dir, port)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Kill)
	return s
}

func bucketOf(t *testing.T, s *local.S3, path, secret string) *bucket {
	t.Helper()
	u, err := url.Parse(s.URL(path))
	if err != nil {
		t.Fatal(err)
	}
	b, err := newBucket(u, credentials.NewStaticV4(local.S3AccessKey, secret, ""))
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func TestBucket(t *testing.T) {
	s := startS3(t)
	t.Run("bucket", func(t *testing.T) { doesAsTargetsDo(t, bucketOf(t, s, "ecp-test", local.S3SecretKey)) })
	t.Run("folder of a bucket", func(t *testing.T) { doesAsTargetsDo(t, bucketOf(t, s, "ecp-test/some/where", local.S3SecretKey)) })
}

// A large backup is uploaded in parts, and only one of them is in memory.
func TestUploadIsBounded(t *testing.T) {
	b := bucketOf(t, startS3(t), "ecp-test", local.S3SecretKey)
	const size = 12 * partBytes
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	if err := b.Put(t.Context(), "large", size, io.LimitReader(zeros{}, size)); err != nil {
		t.Fatal(err)
	}
	runtime.ReadMemStats(&after)
	if got := after.TotalAlloc - before.TotalAlloc; got > 3*partBytes {
		t.Errorf("%d MiB were allocated for %d MiB", got>>20, size>>20)
	}
	for size, want := range map[int64]uint64{0: 16 << 20, 9_999 * partBytes: 32 << 20, 1 << 40: 112 << 20} {
		if got := partSize(size); got != want || uint64(size)/got >= 10_000 {
			t.Errorf("parts of %d for %d", got, size)
		}
	}
}

// A refusal of the server is reported with its code.
func TestRefusedByTheServer(t *testing.T) {
	s := startS3(t)
	for want, to := range map[string]*bucket{
		"NoSuchBucket":          bucketOf(t, s, "missing", local.S3SecretKey),
		"SignatureDoesNotMatch": bucketOf(t, s, "ecp-test", "wrong"),
	} {
		if _, err := to.List(t.Context(), "a"); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("list: %v, want %s", err, want)
		}
		if err := to.Put(t.Context(), "a", 1, strings.NewReader("a")); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("put: %v, want %s", err, want)
		}
	}
	nobody, err := newBucket(&url.URL{Scheme: "s3", Host: "ecp-test", RawQuery: url.Values{"endpoint": {s.Endpoint}}.Encode()},
		credentials.NewChainCredentials(nil))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := nobody.List(t.Context(), "a"); err == nil || !strings.Contains(err.Error(), "no credentials were found") {
		t.Errorf("%v", err)
	}
}

// The server dies during an upload. There is an error soon, the upload is not visible,
// and its remains are removed.
func TestServerDiesMeanwhile(t *testing.T) {
	s := startS3(t)
	b := bucketOf(t, s, "ecp-test", local.S3SecretKey)
	const size = 4 * partBytes
	err := b.Put(t.Context(), "ecp-c1-x", size, io.MultiReader(
		io.LimitReader(zeros{}, size/2), // two parts
		readerFunc(func([]byte) (int, error) { s.Kill(); return 0, io.EOF }), io.LimitReader(zeros{}, size/2),
	))
	if err == nil || !strings.Contains(err.Error(), "connection re") {
		t.Errorf("%v", err)
	}
	runS3(t, s.Dir, s.Port)
	if objects, err := b.List(t.Context(), ""); err != nil || len(objects) != 0 {
		t.Errorf("%v, %v", objects, err)
	}
	left := func() int {
		n := 0
		for u := range b.client.ListIncompleteUploads(t.Context(), "ecp-test", "ecp-c1-", true) {
			if u.Err != nil {
				t.Fatal(u.Err)
			}
			n++
		}
		return n
	}
	for _, sweep := range []struct {
		prefix string
		before time.Time
		left   int
	}{{"ecp-c1-", time.Now().Add(-abandonedAfter), 1}, {"ecp-c2-", time.Now().Add(time.Minute), 1}, {"ecp-c1-", time.Now().Add(time.Minute), 0}} {
		if err := b.Sweep(t.Context(), sweep.prefix, sweep.before); err != nil {
			t.Fatal(err)
		}
		if n := left(); n != sweep.left {
			t.Errorf("%d uploads are left after %v, not %d", n, sweep, sweep.left)
		}
	}
}

// A Keeper with a real server: schedule, retention, an outage, and a backup with the
// right content.
func TestKeeperOnABucket(t *testing.T) {
	s := startS3(t)
	b := bucketOf(t, s, "ecp-test/prod", local.S3SecretKey)
	if err := b.Put(t.Context(), "ecp-c2-other", 1, strings.NewReader("x")); err != nil {
		t.Fatal(err)
	}
	c := newLeading(t, "c1", 100)
	k := newKeeper(t, b, c, func(cfg *Config) { cfg.Every, cfg.Keep = time.Second, 2 })
	k.retry = 100 * time.Millisecond
	stop := runs(t, k)
	defer stop()
	ours := func() []Object {
		objects, err := b.List(t.Context(), "ecp-c1-")
		if err != nil {
			t.Fatal(err)
		}
		return objects
	}
	var first string
	testkit.Until(t, "a backup", func() bool { first = k.Report().GetName(); return first != "" })
	testkit.Until(t, "the first one is removed", func() bool {
		return !slices.ContainsFunc(ours(), func(o Object) bool { return o.Name == first })
	})
	testkit.Until(t, "two stay", func() bool { return len(ours()) == 2 })

	s.Kill()
	testkit.Until(t, "the outage is told", func() bool {
		r := k.Report()
		return r.GetState() == fsmpb.BackupReport_FAILING && strings.Contains(r.Reason, "connection refused")
	})
	c.put(t, "meanwhile")
	runS3(t, s.Dir, s.Port)
	testkit.Until(t, "it goes on", func() bool {
		r := k.Report()
		return r.GetState() == fsmpb.BackupReport_OK && r.Index == c.State().Index()
	})
	stop()
	objects := ours()
	newest := slices.MaxFunc(objects, func(a, b Object) int { return strings.Compare(a.Name, b.Name) })
	st, err := fsm.ReadBackup(bytes.NewReader(read(t, b, newest.Name)))
	if err != nil {
		t.Fatal(err)
	}
	want, _ := c.State().Hash()
	if got, err := st.Hash(); err != nil || got != want {
		t.Errorf("another state: %v", err)
	}
	if objects, err := b.List(t.Context(), "ecp-c2-"); err != nil || len(objects) != 1 {
		t.Errorf("what is somebody else's: %v, %v", objects, err)
	}
}

// A role may lack the permission to list incomplete uploads, or to abort them.
func TestDeniedSweep(t *testing.T) {
	const oneUpload = `<ListMultipartUploadsResult><Upload><Key>stale</Key><UploadId>1</UploadId>` +
		`<Initiated>2000-01-01T00:00:00Z</Initiated></Upload></ListMultipartUploadsResult>`
	for _, mayList := range []bool{false, true} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if mayList && r.Method == http.MethodGet {
				_, _ = io.WriteString(w, oneUpload)
				return
			}
			w.WriteHeader(http.StatusForbidden)
			_, _ = io.WriteString(w, "<Error><Code>AccessDenied</Code></Error>")
		}))
		t.Cleanup(server.Close)
		query := url.Values{"endpoint": {server.URL}, "region": {"test"}, "path-style": {"true"}}
		b, err := newBucket(&url.URL{Scheme: "s3", Host: "ecp-test", RawQuery: query.Encode()}, credentials.NewStaticV4("id", "secret", ""))
		if err != nil {
			t.Fatal(err)
		}
		leader := &term{Keeper: newKeeper(t, b, newLeading(t, "c1", 1), nil)}
		got := leader.tidy(t.Context(), nil, Backup{Cluster: "c1"})
		denied, other := got.skipped, got.failed
		if mayList {
			denied, other = other, denied
		}
		if other != nil || denied == nil || !strings.Contains(denied.Error(), "AccessDenied") {
			t.Errorf("with the permission to list %t: failed %v, skipped %v", mayList, got.failed, got.skipped)
		}
	}
}
