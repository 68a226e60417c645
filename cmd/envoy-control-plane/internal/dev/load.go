package dev

import (
	"context"
	"io"
	"net"
	"net/http"
	"time"

	"github.com/org/envoy-control-plane/internal/launch"
)

// loadInterval is the time between two sample requests.
const loadInterval = time.Second

// sendLoad repeats requests for paths through the Envoys until ctx ends, so that ecpctl and the
// console have traffic to show.
func (c *cluster) sendLoad(ctx context.Context, host string, port int, paths ...string) {
	if c.Envoys == 0 {
		return
	}
	// The Envoys share a port, so only new connections reach all of them.
	client := &http.Client{
		Transport: &http.Transport{DisableKeepAlives: true}, Timeout: 5 * time.Second,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	for i := 0; ; i++ {
		select {
		case <-ctx.Done():
			return
		case <-time.After(loadInterval):
		}
		req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+launch.Loopback(c.port(port))+paths[i%len(paths)], http.NoBody)
		if err != nil {
			return
		}
		req.Host = net.JoinHostPort(host, req.URL.Port())
		if resp, err := client.Do(req); err == nil { // failures are for the user to discover
			_, _ = io.Copy(io.Discard, resp.Body)
			_ = resp.Body.Close()
		}
	}
}
