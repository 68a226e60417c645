package local

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"

	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// The credentials that every test S3 server accepts.
const (
	S3AccessKey = "ecp"
	S3SecretKey = "ecp-secret"
)

// S3Env returns environment variables with the credentials.
func S3Env() []string {
	return []string{"AWS_ACCESS_KEY_ID=" + S3AccessKey, "AWS_SECRET_ACCESS_KEY=" + S3SecretKey}
}

// S3 is a running S3 server on loopback that stores buckets as directories.
type S3 struct {
	*launch.Process
	// Endpoint is its URL.
	Endpoint string
	Port     int
	// Dir holds the buckets, in the subdirectory "buckets".
	Dir string
}

// FetchS3 returns the path of the S3 server binary, which `make s3` builds if it is missing.
func FetchS3(ctx context.Context) (string, error) {
	paths, err := Make(ctx, "s3")
	if err != nil {
		return "", err
	}
	return paths[0], nil
}

// StartS3 starts a server and returns when it responds. Existing buckets in dir are kept. It runs
// until Stop is called or the current process exits.
func StartS3(ctx context.Context, dir string, port int) (*S3, error) {
	bin, err := FetchS3(ctx)
	if err != nil {
		return nil, err
	}
	s := &S3{Endpoint: "http://" + launch.Loopback(port), Port: port, Dir: dir}
	buckets, meta := filepath.Join(dir, "buckets"), filepath.Join(dir, "meta")
	if err := errors.Join(os.MkdirAll(buckets, 0o755), os.MkdirAll(meta, 0o755)); err != nil {
		return nil, fmt.Errorf("start s3: %w", err)
	}
	s.Process, err = launch.Start(launch.Command{
		Path: bin, Stop: "TERM", Log: filepath.Join(dir, "log"),
		Args: []string{
			"--access", S3AccessKey, "--secret", S3SecretKey, "--port", launch.Loopback(port), "--quiet",
			"posix", "--sidecar", meta, buckets,
		},
	})
	if err != nil {
		return nil, fmt.Errorf("start s3: %w", err)
	}
	ctx, cancel := context.WithTimeout(ctx, testkit.Patience)
	defer cancel()
	if err := s.WaitUntil(ctx, s.answers); err != nil {
		s.Kill()
		return nil, fmt.Errorf("start s3: %w", err)
	}
	return s, nil
}

// answers reports whether the server refuses a request without credentials.
func (s *S3) answers(ctx context.Context) bool {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, s.Endpoint, http.NoBody)
	if err != nil {
		return false
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return false
	}
	return resp.Body.Close() == nil && resp.StatusCode == http.StatusForbidden
}

// MakeBucket creates a bucket.
func (s *S3) MakeBucket(name string) error {
	return os.Mkdir(filepath.Join(s.Dir, "buckets", name), 0o755)
}

// URL returns the address of a bucket, or of a prefix in one, in the format of --backup-to.
func (s *S3) URL(path string) string {
	return "s3://" + path + "?" + url.Values{"endpoint": {s.Endpoint}, "region": {"us-east-1"}, "path-style": {"true"}}.Encode()
}
