// Package offline serves dry runs of the REST API in the calling process, against an empty cluster.
// It uses the same handlers as a node, so the results cannot differ. It opens no socket and no file.
package offline

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/org/envoy-control-plane/api"
	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/envoy/resource"
	"github.com/org/envoy-control-plane/internal/keys/keyring"
)

// unlimited stands for no time limit, which the API's configuration cannot express.
const unlimited = 365 * 24 * time.Hour

// NewClient returns a client of an empty cluster. The cluster rejects all writes except dry runs.
// Requests have no time limit, since they hold up nobody else. They end when ctx does.
func NewClient(ctx context.Context) (*client.Client, error) {
	start := &fsmpb.InitCluster{Identity: &fsmpb.Identity{ClusterId: "offline", Epoch: "offline"}, FeatureLevel: fsm.SupportedLevel}
	state, results, _ := fsm.New().Apply(1, &fsmpb.Entry{
		Stamp: time.Now().UnixNano(), Commands: []*fsmpb.Command{{Op: &fsmpb.Command_InitCluster{InitCluster: start}}},
	})
	if err := fsm.ResultError(results[0]); err != nil {
		return nil, err
	}
	key := make([]byte, keyring.KeyBytes)
	_, _ = rand.Read(key) // never fails
	keys, err := keyring.Parse(base64.StdEncoding.AppendEncode(nil, key))
	if err != nil {
		return nil, err
	}
	server, err := api.New(api.Config{RequestLimit: unlimited}, api.Deps{
		Log: slog.New(slog.DiscardHandler), Registry: prometheus.NewRegistry(),
		Cluster: emptyCluster{state: state}, Resources: resource.New(), Secrets: keys,
	})
	if err != nil {
		return nil, err
	}
	// The context of each request has the client's own time limit.
	handler := func(w http.ResponseWriter, req *http.Request) { server.Handler().ServeHTTP(w, req.WithContext(ctx)) }
	return client.New(client.Options{
		Servers: []string{"http://localhost"}, Transport: transport{http.HandlerFunc(handler)}, Findings: true,
	})
}

// emptyCluster implements the methods of api.Cluster that reads and dry runs use.
type emptyCluster struct {
	api.Cluster
	state *fsm.State
}

func (c emptyCluster) State() *fsm.State                         { return c.state }
func (c emptyCluster) Removed() string                           { return "" }
func (c emptyCluster) ReadIndex(context.Context) (uint64, error) { return c.state.Index(), nil }

func (c emptyCluster) AccessIndex(ctx context.Context) (uint64, error) { return c.ReadIndex(ctx) }
func (c emptyCluster) Starting() (time.Duration, bool)                 { return 0, false }

func (c emptyCluster) WaitApplied(context.Context, uint64) (*fsm.State, error) { return c.state, nil }

func (c emptyCluster) Propose(context.Context, *fsmpb.Command) (*fsmpb.Result, error) {
	return nil, errors.ErrUnsupported
}

// transport serves each request by calling a handler.
type transport struct{ handler http.Handler }

func (t transport) RoundTrip(req *http.Request) (*http.Response, error) {
	req = req.Clone(req.Context())
	if req.Body == nil {
		req.Body = http.NoBody
	}
	defer req.Body.Close()
	w := &recorder{header: http.Header{}, status: http.StatusOK}
	t.handler.ServeHTTP(w, req)
	return &http.Response{StatusCode: w.status, Header: w.header, Body: io.NopCloser(&w.Buffer), Request: req}, nil
}

// recorder is an http.ResponseWriter. Shipped binaries do not link net/http/httptest.
type recorder struct {
	bytes.Buffer
	header http.Header
	status int
}

func (r *recorder) Header() http.Header    { return r.header }
func (r *recorder) WriteHeader(status int) { r.status = status }
