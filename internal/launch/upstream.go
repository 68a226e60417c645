package launch

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"time"
)

// Echo is the response body of a demo upstream.
type Echo struct {
	Upstream string              `json:"upstream"`
	Method   string              `json:"method"`
	Host     string              `json:"host"`
	Path     string              `json:"path"`
	Headers  map[string][]string `json:"headers"`
}

// UpstreamHandler responds to every request with the upstream's name and an echo of the request.
func UpstreamHandler(name string) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		w.Header().Set("X-Upstream", name)
		encoder := json.NewEncoder(w)
		encoder.SetIndent("", "  ")
		_ = encoder.Encode(Echo{ // fails only if the client has disconnected
			Upstream: name, Method: r.Method, Host: r.Host, Path: r.URL.RequestURI(), Headers: r.Header,
		})
	})
}

// Upstream is a running HTTP server.
type Upstream struct {
	// Addr is its host and port.
	Addr   string
	server *http.Server
	done   chan error
}

// StartUpstream serves a handler on a loopback address; "127.0.0.1:0" chooses a
// free port.
func StartUpstream(addr string, handler http.Handler) (*Upstream, error) {
	listener, err := net.Listen("tcp", addr)
	if err != nil {
		return nil, fmt.Errorf("start upstream: %w", err)
	}
	u := &Upstream{
		Addr:   listener.Addr().String(),
		server: &http.Server{Handler: handler, ReadHeaderTimeout: 10 * time.Second},
		done:   make(chan error, 1),
	}
	go func() { u.done <- u.server.Serve(releasingListener{listener}) }()
	return u, nil
}

// StartUpstreamProcess starts an upstream in a separate process, so that it can be killed. bin is
// the path of the envoy-control-plane binary.
func StartUpstreamProcess(bin, address, name, log string) (*Process, error) {
	p, err := Start(Command{Path: bin, Args: []string{"dev", "upstream", address, name}, Stop: "TERM", Log: log})
	if err != nil {
		return nil, fmt.Errorf("start upstream %s: %w", name, err)
	}
	return p, nil
}

// Stop waits for in-flight requests, and closes the remaining connections when ctx is done.
func (u *Upstream) Stop(ctx context.Context) error {
	err := u.server.Shutdown(ctx)
	if err != nil {
		err = errors.Join(err, u.server.Close())
	}
	if served := <-u.done; !errors.Is(served, http.ErrServerClosed) {
		err = errors.Join(err, served)
	}
	return err
}
