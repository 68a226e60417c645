//go:build linux

package envoy

import (
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/cmd/ecp-agent/internal/unixsock"
)

func TestIdleness(t *testing.T) {
	socket := filepath.Join(t.TempDir(), "admin.sock")
	listener, err := unixsock.Listen(socket)
	if err != nil {
		t.Fatal(err)
	}
	var extra atomic.Value
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		stats := "listener.web.downstream_cx_active: 2\nhttp.web.downstream_cx_active: 2\n" + extra.Load().(string)
		for line := range strings.Lines(stats) {
			if strings.HasPrefix(line, "listener.") == strings.HasPrefix(r.FormValue("filter"), "^listener") {
				fmt.Fprint(w, line)
			}
		}
	})}
	go func() { _ = server.Serve(listener) }()
	defer server.Close()
	for stat, want := range map[string]struct {
		idle     bool
		inFlight uint64
	}{
		"http.admin.downstream_rq_active: 1":                {idle: true},
		"http.ecp_agent_health.downstream_rq_completed: 1":  {idle: true},
		"listener.ecp_agent_health.downstream_cx_active: 1": {idle: true},
		"http.ecp_probe_tmp.downstream_rq_active: 1":        {idle: true},
		"listener.ecp_probe_tmp.downstream_cx_active: 1":    {idle: true},
		"http.web.downstream_rq_completed: 1":               {},
		"tcp.db.downstream_cx_total: 1":                     {},
		"http.web.downstream_rq_active: 2":                  {inFlight: 2},
		"listener.db.downstream_cx_active: 3":               {inFlight: 3},
	} {
		extra.Store(stat)
		d := Idleness{since: time.Now().Add(-idleAfter)}
		if idle, inFlight := d.Check(t.Context(), Admin(socket)); idle != want.idle || inFlight != want.inFlight {
			t.Errorf("%s: got idle %v with %d in flight, want %+v", stat, idle, inFlight, want)
		}
	}
}
