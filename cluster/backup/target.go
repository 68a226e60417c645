package backup

import (
	"context"
	"fmt"
	"io"
	"net/url"
	"strings"
	"time"
)

// Target stores backups. Names have no folders.
type Target interface {
	// List returns the objects whose names begin with prefix.
	List(ctx context.Context, prefix string) ([]Object, error)
	// Put stores size bytes under a name. The object becomes visible when all of it is
	// durable.
	Put(ctx context.Context, name string, size int64, r io.Reader) error
	// Open reads an object.
	Open(ctx context.Context, name string) (io.ReadCloser, error)
	Remove(ctx context.Context, name string) error
	// Sweep removes the remains of incomplete Puts that began before a time, under names
	// that begin with prefix.
	Sweep(ctx context.Context, prefix string, before time.Time) error
	// String returns the target as it was configured.
	String() string
}

// Object is an object in a target.
type Object struct {
	Name string
	Size int64
}

// ParseTarget reads the path or file URL of a directory, or
// s3://bucket/prefix?endpoint=URL&region=NAME&path-style=true. It does not access the
// target. The error has every mistake.
func ParseTarget(text string) (Target, error) {
	scheme, _, isURL := strings.Cut(text, "://")
	if !isURL {
		return &directory{path: text}, nil
	}
	u, err := url.Parse(text)
	if err != nil {
		return nil, fmt.Errorf("%q is not a URL", text)
	}
	switch scheme {
	case "file":
		if u.Host != "" || u.Path == "" || u.RawQuery != "" {
			return nil, fmt.Errorf("must have the form file:///DIRECTORY, got %q", text)
		}
		return &directory{path: u.Path}, nil
	case "s3":
		return parseBucket(u)
	}
	return nil, fmt.Errorf("%q is not supported: use a directory, file:///DIRECTORY or s3://BUCKET/PREFIX", scheme+"://")
}
