package backup

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/minio/minio-go/v7/pkg/credentials"
)

// fakeAWS is a loopback server that acts as S3 and as the source of a role's credentials.
type fakeAWS struct {
	*httptest.Server

	// grantsRole makes the container endpoint return credentials, and public lets S3 do without.
	grantsRole, public atomic.Bool
}

// startFakeAWS also hides the AWS settings of the machine.
func startFakeAWS(t *testing.T) *fakeAWS {
	t.Helper()
	for _, variable := range os.Environ() {
		name, _, _ := strings.Cut(variable, "=")
		if strings.HasPrefix(name, "AWS_") {
			t.Setenv(name, "")
		}
	}
	t.Setenv("AWS_CONFIG_FILE", filepath.Join(t.TempDir(), "config"))
	t.Setenv("AWS_SHARED_CREDENTIALS_FILE", filepath.Join(t.TempDir(), "credentials"))
	aws := &fakeAWS{}
	aws.Server = httptest.NewServer(aws)
	t.Cleanup(aws.Close)
	return aws
}

func (a *fakeAWS) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	respond := func(status int, body string) {
		w.WriteHeader(status)
		_, _ = io.WriteString(w, body)
	}
	isS3 := strings.HasPrefix(r.URL.Path, "/backups")
	switch {
	case isS3 && (a.public.Load() || r.Header.Get("Authorization") != ""):
		respond(http.StatusOK, "<ListBucketResult></ListBucketResult>")
	case isS3:
		respond(http.StatusForbidden, "<Error><Code>AccessDenied</Code><Message>Access Denied</Message></Error>")
	case r.Method == http.MethodPost:
		respond(http.StatusBadRequest, "<Error><Code>ExpiredToken</Code><Message>the token has expired</Message></Error>")
	case a.grantsRole.Load():
		respond(http.StatusOK, `{"AccessKeyId": "id", "SecretAccessKey": "secret", "Expiration": "2200-01-01T00:00:00Z"}`)
	default:
		respond(http.StatusServiceUnavailable, "")
	}
}

// bucket returns a bucket whose role provider can connect only to this server.
func (a *fakeAWS) bucket(t *testing.T) *bucket {
	t.Helper()
	transport := &http.Transport{DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
		if address != a.Listener.Addr().String() {
			t.Errorf("the provider tried to connect to %s", address)
			return nil, fmt.Errorf("%s is not the test's server", address)
		}
		return new(net.Dialer).DialContext(ctx, network, address)
	}}
	t.Cleanup(transport.CloseIdleConnections)
	query := url.Values{"endpoint": {a.URL}, "region": {"test"}, "path-style": {"true"}}
	b, err := bucketWithRole(&url.URL{Scheme: "s3", Host: "backups", RawQuery: query.Encode()},
		&credentials.IAM{Endpoint: a.URL, Client: &http.Client{Transport: transport}})
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// setFile writes a file, and sets a variable to its path.
func setFile(t *testing.T, variable, text string) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv(variable, path)
}

func TestCredentialErrorsAreReported(t *testing.T) {
	const secret = "half-of-a-secret-key"
	for want, configure := range map[string]func(*testing.T){
		"AWS role: 503 Service Unavailable": func(*testing.T) {},
		"the token has expired":             func(t *testing.T) { setFile(t, "AWS_WEB_IDENTITY_TOKEN_FILE", "token") },
		"missing-token": func(t *testing.T) {
			t.Setenv("AWS_WEB_IDENTITY_TOKEN_FILE", filepath.Join(t.TempDir(), "missing-token"))
		},
		`AWS profile "typo": `: func(t *testing.T) { t.Setenv("AWS_PROFILE", "typo") },
		"role_arn is not supported": func(t *testing.T) {
			t.Setenv("AWS_PROFILE", "backup")
			setFile(t, "AWS_CONFIG_FILE", "[profile backup]\nrole_arn = arn:aws:iam::1:role/backup\n")
		},
		"syntax error": func(t *testing.T) {
			t.Setenv("AWS_PROFILE", "backup")
			setFile(t, "AWS_SHARED_CREDENTIALS_FILE", "[backup]\naws_secret_access_key =\n"+secret+"\n")
		},
	} {
		t.Run(want, func(t *testing.T) {
			aws := startFakeAWS(t)
			configure(t)
			_, err := aws.bucket(t).List(t.Context(), "")
			got := fmt.Sprint(err)
			if !strings.Contains(got, want) || !strings.Contains(got, "no credentials were found") {
				t.Errorf("got %s", got)
			}
			if strings.Contains(got, secret) || strings.Contains(got, `"default"`) {
				t.Errorf("the error says too much: %s", got)
			}
		})
	}
}

func TestFailedRoleIsTriedAgain(t *testing.T) {
	aws := startFakeAWS(t)
	t.Setenv("AWS_CONTAINER_CREDENTIALS_FULL_URI", aws.URL)
	b := aws.bucket(t)
	aws.public.Store(true)
	if _, err := b.List(t.Context(), ""); err != nil {
		t.Errorf("a public bucket needs no credentials: %v", err)
	}
	aws.public.Store(false)
	aws.grantsRole.Store(true)
	if _, err := b.List(t.Context(), ""); err != nil {
		t.Errorf("after the role has recovered: %v", err)
	}
}

// Backups then succeed, but as another identity than the operator has chosen.
func TestUnusableProfileIsAWarning(t *testing.T) {
	for profile, want := range map[string]int{"typo": 1, "backup": 0, "": 0} {
		t.Run("AWS_PROFILE="+profile, func(t *testing.T) {
			aws := startFakeAWS(t)
			t.Setenv("AWS_CONTAINER_CREDENTIALS_FULL_URI", aws.URL)
			t.Setenv("AWS_PROFILE", profile)
			setFile(t, "AWS_SHARED_CREDENTIALS_FILE", "[backup]\naws_access_key_id = id\naws_secret_access_key = secret\n")
			b := aws.bucket(t)
			var log bytes.Buffer
			New(Config{Target: b}, Deps{Log: slog.New(slog.NewTextHandler(&log, nil))})
			_, _ = b.List(t.Context(), "") // asks every provider, and must not cause a second warning
			aws.grantsRole.Store(true)
			if _, err := b.List(t.Context(), ""); err != nil {
				t.Fatal(err)
			}
			if got := strings.Count(log.String(), "AWS_PROFILE"); got != want {
				t.Errorf("got %d warnings, want %d:\n%s", got, want, &log)
			}
		})
	}
}
