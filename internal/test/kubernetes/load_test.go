//go:build full

package kubernetes

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// These are the host name and the response of the guides' application.
const (
	helloHost = "hello.example.com"
	greeting  = "Hello from Kubernetes\n"
)

// sendRequests sends requests for the application to a URL, over new and over reused connections,
// until stop is called. Each must succeed. They are POSTs, which Go's client does not retry.
func sendRequests(t *testing.T, url string, config *tls.Config) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var clients sync.WaitGroup
	var sent atomic.Int64
	for _, reuse := range []bool{false, true, true, true} {
		c := &http.Client{Transport: &http.Transport{DisableKeepAlives: !reuse, TLSClientConfig: config}}
		clients.Go(func() {
			defer c.CloseIdleConnections()
			for ; ctx.Err() == nil; time.Sleep(20 * time.Millisecond) {
				if err := greet(ctx, c, url); err != nil && ctx.Err() == nil {
					t.Errorf("request %d at %s (connection reuse: %t): %v", sent.Load(), time.Now().Format(time.TimeOnly), reuse, err)
					return
				}
				sent.Add(1)
			}
		})
	}
	stop = sync.OnceFunc(func() {
		cancel()
		clients.Wait()
		t.Logf("sent %d requests", sent.Load())
	})
	t.Cleanup(stop)
	return stop
}

func greet(ctx context.Context, c *http.Client, url string) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, url, http.NoBody)
	if err != nil {
		return err
	}
	req.Host = helloHost
	res, err := c.Do(req)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	if body, err := io.ReadAll(res.Body); err != nil || string(body) != greeting {
		return errors.Join(fmt.Errorf("%s: %s", res.Status, body), err)
	}
	return nil
}
