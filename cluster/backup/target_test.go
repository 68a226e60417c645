package backup

import (
	"bytes"
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"
)

func TestParseTarget(t *testing.T) {
	for text, want := range map[string]string{
		"/var/backups": "/var/backups", "backups": "backups", "file:///var/backups": "/var/backups",
		"s3://bucket": "s3://bucket/", "s3://bucket/a/b/": "s3://bucket/a/b/",
		"s3://bucket/a?endpoint=http://127.0.0.1:9000&region=eu&path-style=true": "s3://bucket/a/",
	} {
		if to, err := ParseTarget(text); err != nil || to.String() != want {
			t.Errorf("%s: %v, %v", text, to, err)
		}
	}
	for text, want := range map[string][]string{
		"gs://bucket":               {"use a directory, file:///DIRECTORY or"},
		"file://host/dir":           {"must have the form file:///DIRECTORY"},
		"file:///dir?x=y":           {"must have the form file:///DIRECTORY"},
		"s3://":                     {"bucket"},
		"s3://b":                    {"\"b\""},
		"s3://%zz":                  {"not a URL"},
		"s3://k:secret@bucket/a":    {"AWS_ACCESS_KEY_ID"},
		"s3://bucket?endpoint=host": {"endpoint"},
		"s3://b?endpont=x&path-style=maybe&endpoint=ftp://h&endpoint=y": {
			"\"b\"", "unknown parameter \"endpont\"", "path-style: must be true or false, got \"maybe\"",
			"endpoint: must have the form http[s]://HOST[:PORT], got \"ftp://h\"",
		},
	} {
		_, err := ParseTarget(text)
		if err == nil {
			t.Errorf("%s passed", text)
			continue
		}
		for _, part := range want {
			if !strings.Contains(err.Error(), part) {
				t.Errorf("%s: %v does not name %s", text, err, part)
			}
		}
		if strings.Contains(err.Error(), "secret@") {
			t.Errorf("the password is told: %v", err)
		}
	}
}

// Other names are not backups.
func TestParse(t *testing.T) {
	good := "ecp-c1-20261127T085835Z-4711-" + strings.Repeat("0a", 32) + ".snap"
	if b, ok := parse(good); !ok || b.Cluster != "c1" || b.Index != 4711 || nameOf(b.Cluster, b.At, b.Index, b.SHA256) != good {
		t.Errorf("%+v", b)
	}
	for _, name := range []string{
		"", good + ".part", "." + good, strings.Replace(good, "ecp-", "x-", 1), strings.Replace(good, "c1", "a/b", 1),
		strings.Replace(good, "1127", "1327", 1), strings.Replace(good, "4711", "99999999999999999999", 1), good[:60] + ".snap",
	} {
		if _, ok := parse(name); ok {
			t.Errorf("%q passed", name)
		}
	}
}

func TestDirectory(t *testing.T) { doesAsTargetsDo(t, &directory{t.TempDir()}) }

// doesAsTargetsDo tests the contract of Target.
func doesAsTargetsDo(t *testing.T, to Target) {
	t.Helper()
	small, large := bytes.Repeat([]byte("small"), 100), make([]byte, 2*partBytes+1000)
	_, _ = rand.NewChaCha8([32]byte{}).Read(large)
	for object, content := range map[string][]byte{"a-1": small, "a-2": large, "b-1": small} {
		if err := to.Put(t.Context(), object, int64(len(content)), bytes.NewReader(content)); err != nil {
			t.Fatal(err)
		}
		if got := read(t, to, object); !bytes.Equal(got, content) {
			t.Errorf("%s: %d bytes read back of %d", object, len(got), len(content))
		}
	}
	list := func(prefix string) []string {
		objects, err := to.List(t.Context(), prefix)
		if err != nil {
			t.Fatal(err)
		}
		var out []string
		for _, o := range objects {
			out = append(out, o.Name)
			if want := int64(len(map[string][]byte{"a-1": small, "a-2": large, "b-1": small}[o.Name])); o.Size != want {
				t.Errorf("%s has %d bytes, not %d", o.Name, o.Size, want)
			}
		}
		slices.Sort(out)
		return out
	}
	equal(t, "a-", list("a-"), []string{"a-1", "a-2"})
	for what, r := range map[string]io.Reader{
		"a reader that fails at first": failing(0), "one that fails in the second part": failing(partBytes + 5), "too few bytes": bytes.NewReader(small),
	} {
		if err := to.Put(t.Context(), "a-3", int64(len(large)), r); err == nil {
			t.Errorf("%s: no error", what)
		}
	}
	ctx, cancel := context.WithCancel(t.Context())
	lost := io.MultiReader(io.LimitReader(zeros{}, partBytes+5), readerFunc(func([]byte) (int, error) { cancel(); return 0, io.EOF }), zeros{})
	if err := to.Put(ctx, "a-3", int64(len(large)), io.LimitReader(lost, int64(len(large)))); !errors.Is(err, context.Canceled) {
		t.Errorf("the lead is lost meanwhile: %v", err)
	}
	equal(t, "after attempts that failed", list("a-"), []string{"a-1", "a-2"})
	if err := to.Remove(t.Context(), "a-1"); err != nil {
		t.Fatal(err)
	}
	equal(t, "after the removal", list(""), []string{"a-2", "b-1"})
	if _, err := readAll(t.Context(), to, "a-1"); err == nil {
		t.Error("what was removed can be read")
	}
}

var errTest = errors.New("test")

// failing returns n bytes and then an error.
func failing(n int64) io.Reader {
	return io.MultiReader(io.LimitReader(zeros{}, n), readerFunc(func([]byte) (int, error) { return 0, errTest }))
}

type zeros struct{}

func (zeros) Read(p []byte) (int, error) {
	clear(p)
	return len(p), nil
}

func readAll(ctx context.Context, to Target, name string) ([]byte, error) {
	r, err := to.Open(ctx, name)
	if err != nil {
		return nil, err
	}
	defer r.Close()
	return io.ReadAll(r)
}

func read(t *testing.T, to Target, name string) []byte {
	t.Helper()
	b, err := readAll(t.Context(), to, name)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// Signing a URL shows the host that the client would use, without a request.
func TestDualStackCanBeTurnedOff(t *testing.T) {
	t.Parallel()
	const target = "s3://backups?region=eu-central-1&endpoint=https://s3.eu-central-1.amazonaws.com"
	open := func(parameter string) (*bucket, error) {
		u, err := url.Parse(target + parameter)
		if err != nil {
			t.Fatal(err)
		}
		return newBucket(u, credentials.NewStaticV4("id", "secret", ""))
	}
	for parameter, want := range map[string]string{
		"":                  "backups.s3.dualstack.eu-central-1.amazonaws.com",
		"&dual-stack=false": "backups.s3.eu-central-1.amazonaws.com",
	} {
		b, err := open(parameter)
		if err != nil {
			t.Fatal(err)
		}
		signed, err := b.client.PresignedGetObject(t.Context(), b.bucket, "x", time.Minute, nil)
		if err != nil || signed.Host != want {
			t.Errorf("with %q, the URL is %v (%v), want the host %s", parameter, signed, err, want)
		}
	}
	if _, err := open("&dual-stack=maybe"); err == nil || !strings.Contains(err.Error(), "dual-stack: must be true or false") {
		t.Errorf("an invalid value gives %v", err)
	}
}
