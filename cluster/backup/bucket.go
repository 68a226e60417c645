package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/s3utils"
)

const (
	// partBytes is the part size of a large upload. One part is in memory.
	partBytes = 16 << 20
	// tries is how often a request is sent. A failed backup is tried again too.
	tries = 3
	// askLimit bounds a request for credentials to a metadata service.
	askLimit = 5 * time.Second
	// publicEndpoint is the default.
	publicEndpoint = "https://s3.amazonaws.com"
)

// bucket is a Target in S3-compatible storage. An upload becomes visible when it is
// complete.
type bucket struct {
	client *minio.Client
	bucket string
	// prefix is empty or ends with a slash.
	prefix string
	// chain provides the client's credentials. It is nil if they were given to newBucket.
	chain *credentialChain
}

// parseBucket reads s3://bucket/prefix with its parameters. Credentials and missing
// parameters come from the same places as for the tools of AWS.
func parseBucket(u *url.URL) (*bucket, error) {
	return bucketWithRole(u, &credentials.IAM{Client: &http.Client{Timeout: askLimit}})
}

// bucketWithRole is parseBucket with the given provider for the role of the machine or pod.
func bucketWithRole(u *url.URL, role credentials.Provider) (*bucket, error) {
	chain := newCredentialChain(role)
	b, err := newBucket(u, credentials.New(chain))
	if err != nil {
		return nil, err
	}
	b.chain = chain
	return b, nil
}

func newBucket(u *url.URL, creds *credentials.Credentials) (*bucket, error) {
	var wrong []error
	mistake := func(format string, args ...any) { wrong = append(wrong, fmt.Errorf(format, args...)) }
	if u.User != nil {
		mistake("credentials must not be in the URL: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY")
	}
	if err := s3utils.CheckValidBucketName(u.Host); err != nil {
		mistake("bucket %q: %w", u.Host, err)
	}
	params, err := url.ParseQuery(u.RawQuery)
	if err != nil {
		mistake("invalid query parameters: %w", err)
	}
	for name := range params {
		if !slices.Contains([]string{"endpoint", "region", "path-style", "dual-stack"}, name) {
			mistake("unknown parameter %q; use endpoint, region, path-style or dual-stack", name)
		}
	}
	o := &minio.Options{
		Creds: creds, MaxRetries: tries,
		Region: cmp.Or(params.Get("region"), os.Getenv("AWS_REGION"), os.Getenv("AWS_DEFAULT_REGION")),
	}
	if text := params.Get("path-style"); text != "" {
		pathStyle, err := strconv.ParseBool(text)
		if err != nil {
			mistake("path-style: must be true or false, got %q", text)
		} else if pathStyle {
			o.BucketLookup = minio.BucketLookupPath
		} else {
			o.BucketLookup = minio.BucketLookupDNS
		}
	}
	dualStack, err := strconv.ParseBool(cmp.Or(params.Get("dual-stack"), "true"))
	if err != nil {
		mistake("dual-stack: must be true or false, got %q", params.Get("dual-stack"))
	}
	text := cmp.Or(params.Get("endpoint"), os.Getenv("AWS_ENDPOINT_URL_S3"), os.Getenv("AWS_ENDPOINT_URL"), publicEndpoint)
	endpoint, err := url.Parse(text)
	if err != nil || (endpoint.Scheme != "http" && endpoint.Scheme != "https") || endpoint.Host == "" || strings.Trim(endpoint.Path, "/") != "" {
		mistake("endpoint: must have the form http[s]://HOST[:PORT], got %q", text)
	}
	if len(wrong) > 0 {
		return nil, errors.Join(wrong...)
	}
	o.Secure = endpoint.Scheme == "https"
	client, err := minio.New(endpoint.Host, o)
	if err != nil {
		return nil, fmt.Errorf("endpoint: %w", err)
	}
	// The client replaces the name of an AWS endpoint, even of an explicit one, with a dual-stack name.
	// The private DNS of a VPC endpoint may not cover that name.
	client.SetS3EnableDualstack(dualStack)
	b := &bucket{client: client, bucket: u.Host}
	if prefix := strings.Trim(u.Path, "/"); prefix != "" {
		b.prefix = prefix + "/"
	}
	return b, nil
}

func (b *bucket) String() string { return "s3://" + b.bucket + "/" + b.prefix }

// List implements Target.
func (b *bucket) List(ctx context.Context, prefix string) ([]Object, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var out []Object
	for o := range b.client.ListObjectsIter(ctx, b.bucket, minio.ListObjectsOptions{Prefix: b.prefix + prefix}) {
		if o.Err != nil {
			return nil, b.failed("list backups", o.Err)
		}
		if name := strings.TrimPrefix(o.Key, b.prefix); !strings.HasSuffix(name, "/") { // a folder
			out = append(out, Object{Name: name, Size: o.Size})
		}
	}
	return out, nil
}

// Put implements Target. Buckets with object lock require the MD5. TrailingHeaders in minio.Options
// must stay off, because some S3-compatible servers refuse the checksums that it adds.
func (b *bucket) Put(ctx context.Context, name string, size int64, r io.Reader) error {
	_, err := b.client.PutObject(ctx, b.bucket, b.prefix+name, r, size, minio.PutObjectOptions{
		ContentType: "application/octet-stream", SendContentMd5: true, PartSize: partSize(size),
	})
	if err != nil {
		return b.failed("upload backup", err)
	}
	return nil
}

// partSize keeps an upload below 10,000 parts.
func partSize(size int64) uint64 {
	return partBytes * uint64(1+size/(partBytes*9_999))
}

// Open implements Target.
func (b *bucket) Open(ctx context.Context, name string) (io.ReadCloser, error) {
	o, err := b.client.GetObject(ctx, b.bucket, b.prefix+name, minio.GetObjectOptions{})
	if err != nil {
		return nil, b.failed("read backup", err)
	}
	return o, nil
}

// Remove implements Target.
func (b *bucket) Remove(ctx context.Context, name string) error {
	if err := b.client.RemoveObject(ctx, b.bucket, b.prefix+name, minio.RemoveObjectOptions{}); err != nil {
		return b.failed("remove backup", err)
	}
	return nil
}

// Sweep implements Target. Some storage cannot list incomplete uploads: then it needs a
// lifecycle rule that removes them.
func (b *bucket) Sweep(ctx context.Context, prefix string, before time.Time) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var errs []error
	for u := range b.client.ListIncompleteUploads(ctx, b.bucket, b.prefix+prefix, true) {
		if u.Err != nil && minio.ToErrorResponse(u.Err).Code != minio.NotImplemented {
			// A failed removal is the more serious error.
			return cmp.Or(errors.Join(errs...), fmt.Errorf("%w: %w", errCannotListUploads, b.failed("list uploads", u.Err)))
		}
		if u.Err != nil || !u.Initiated.Before(before) {
			continue
		}
		err := b.client.RemoveIncompleteUpload(ctx, b.bucket, u.Key)
		if err != nil && minio.ToErrorResponse(err).Code != minio.NotImplemented {
			errs = append(errs, b.failed("remove an incomplete upload", err))
		}
	}
	return errors.Join(errs...)
}

// failed adds the server's error code, and the providers' errors if there are no credentials.
func (b *bucket) failed(what string, err error) error {
	if code := minio.ToErrorResponse(err).Code; code != "" {
		what += ": " + code
	}
	if c, e := b.client.GetCreds(); e == nil && c.AccessKeyID == "" {
		what += ", no credentials were found" + b.chain.whyEmpty()
	}
	return fmt.Errorf("%s: %w", what, err)
}
