package login

import (
	"log/slog"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
)

// stalled is a provider that never responds.
type stalled struct{ requests atomic.Int64 }

func (s *stalled) RoundTrip(r *http.Request) (*http.Response, error) {
	s.requests.Add(1)
	<-r.Context().Done()
	return nil, r.Context().Err()
}

// TestStalledProvider: anonymous callers can use up neither the node's sockets nor its log.
func TestStalledProvider(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		transport := &stalled{}
		p := New(Config{Transport: transport}, slog.New(slog.NewTextHandler(&log, nil)))
		p.discovered.Store(&metadata{Device: "https://id.invalid/device"})
		var all sync.WaitGroup
		for range 1000 {
			all.Go(func() {
				if _, err := p.StartDevice(t.Context()); err == nil || !strings.Contains(err.Error(), "is unavailable") {
					t.Errorf("got %v", err)
				}
			})
		}
		all.Wait()
		if sent, lines := transport.requests.Load(), strings.Count(log.String(), "\n"); sent > 256 || lines > 2 {
			t.Errorf("sent %d requests and logged %d lines", sent, lines)
		}
	})
}
