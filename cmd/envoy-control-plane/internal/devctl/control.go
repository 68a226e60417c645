package devctl

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"

	"github.com/org/envoy-control-plane/internal/atomicfile"
	"github.com/org/envoy-control-plane/internal/launch"
)

// urlFile is the file in the data directory that has the URL of the control API.
const urlFile = "control-url"

// Layout describes the processes of a development cluster.
type Layout struct {
	// Nodes is in the order of the nodes' numbers.
	Nodes []Node `json:"nodes"`
	// Envoy is the URL of the sample listener. It is empty if no Envoy runs.
	Envoy string `json:"envoy"`
}

// Node is a node of a development cluster.
type Node struct {
	ID  string `json:"id"`
	URL string `json:"url"`
}

// Supervisor runs the processes of a development cluster. Its methods are called concurrently.
type Supervisor interface {
	Layout() Layout
	// AddNode starts another node, which becomes the last one of the layout.
	AddNode() error
	// KillNode returns once the node has exited. The supervisor restarts it later.
	KillNode(id string) error
}

// Serve starts the control API, and records its URL in the data directory.
func Serve(dir string, s Supervisor) (stop func(context.Context) error, err error) {
	respond := func(w http.ResponseWriter, err error) {
		if err != nil {
			http.Error(w, err.Error(), http.StatusConflict)
			return
		}
		_ = json.NewEncoder(w).Encode(s.Layout()) // fails only if the client has disconnected
	}
	prefix := "/" + rand.Text()
	mux := http.NewServeMux()
	mux.HandleFunc("GET "+prefix+"/nodes", func(w http.ResponseWriter, _ *http.Request) { respond(w, nil) })
	mux.HandleFunc("POST "+prefix+"/nodes", func(w http.ResponseWriter, _ *http.Request) { respond(w, s.AddNode()) })
	mux.HandleFunc("POST "+prefix+"/nodes/{id}/kill", func(w http.ResponseWriter, r *http.Request) {
		respond(w, s.KillNode(r.PathValue("id")))
	})
	server, err := launch.StartUpstream(launch.Loopback(0), mux)
	if err != nil {
		return nil, fmt.Errorf("dev: cannot serve the control API: %w", err)
	}
	file := filepath.Join(dir, urlFile)
	if err := atomicfile.Write(file, []byte("http://"+server.Addr+prefix), 0o600); err != nil {
		return nil, errors.Join(fmt.Errorf("dev: cannot record the URL of the control API: %w", err), server.Stop(context.Background()))
	}
	return func(ctx context.Context) error {
		_ = os.Remove(file) // a stale file is harmless
		return server.Stop(ctx)
	}, nil
}

// control calls the control API of the cluster in a data directory, and returns the resulting layout.
func control(ctx context.Context, dir, method, path string) (Layout, error) {
	var layout Layout
	notRunning := fmt.Errorf(`no development cluster is running in %s: start one with "make run" and wait until `+
		"it is ready, or specify its data directory with --dir", dir)
	url, err := os.ReadFile(filepath.Join(dir, urlFile))
	if errors.Is(err, os.ErrNotExist) {
		return layout, notRunning
	}
	if err != nil {
		return layout, err
	}
	req, err := http.NewRequestWithContext(ctx, method, string(url)+path, http.NoBody)
	if err != nil {
		return layout, err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return layout, errors.Join(ctx.Err(), notRunning)
	}
	defer resp.Body.Close()
	switch resp.StatusCode {
	case http.StatusOK:
		err = json.NewDecoder(resp.Body).Decode(&layout)
		return layout, err
	case http.StatusConflict:
		reason, err := io.ReadAll(resp.Body)
		return layout, errors.Join(errors.New(string(bytes.TrimSpace(reason))), err)
	}
	return layout, notRunning // another program has taken the port
}
