package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// TestEvents checks all formats, and that --follow ends when interrupted.
func TestEvents(t *testing.T) {
	t.Parallel()
	s, l := startAPI(t, "")
	for _, name := range []string{"edge", "mesh"} {
		ecpctl(t, s, "", "create", "fleet", name).exits(cli.ExitDone)
	}
	ecpctl(t, s, "", "events").exits(cli.ExitDone).prints("KIND", "fleet_put", "edge", "mesh", "created")
	ecpctl(t, s, "", "events", "--cluster").exits(cli.ExitDone).prints("cluster_initialized")
	if _, err := l.Propose(t.Context(), &fsmpb.Command{By: "cluster", Op: &fsmpb.Command_RecordMembership{RecordMembership: &fsmpb.RecordMembership{
		Membership: &fsmpb.Membership{Leader: "cp-0", Term: 7, Members: []*fsmpb.Member{{Node: "cp-0", ServerId: "cp-0.1", Role: fsmpb.Member_VOTER}}},
		Why:        "it joined",
	}}}); err != nil {
		t.Fatal(err)
	}
	ecpctl(t, s, "", "events", "--cluster").exits(cli.ExitDone).
		prints("leader_elected        node cp-0, term 7", "member_added          node cp-0, voter, it joined")
	r := ecpctl(t, s, "", "events", "--since", "1", "-o", "json").exits(cli.ExitDone)
	if ev := decode[wire.Event](r); ev.Fleet != "mesh" || ev.TenantSeq != 2 {
		t.Errorf("behind the first: %+v", ev)
	}
	ecpctl(t, s, "", "events", "--fleet", "edge", "--kind", "fleet_put,tenant_put", "-o", "yaml").exits(cli.ExitDone).
		prints("---\n", "fleet: edge", "kind: fleet_put")
	ecpctl(t, s, "", "events", "--since", "9").exits(cli.ExitFailed).complains("epoch_changed")
	ecpctl(t, s, "", "events", "--kind", "nonsense").exits(cli.ExitFailed).complains("--kind: ")
	ecpctl(t, s, "", "events", "--since", "now").exits(cli.ExitUsage).complains(`--since must be an event sequence number, got "now"`)
	ecpctl(t, s, "", "events", "--cluster", "--fleet", "edge").exits(cli.ExitUsage)

	ctx, interrupt := context.WithCancel(t.Context())
	out, done := &shared{}, make(chan int)
	go func() {
		done <- run(ctx, []string{"--server", s, "events", "--follow", "-o", "json"}, strings.NewReader(""), out, out)
	}()
	created := 0
	testkit.Eventually(t, "--follow prints a new event", func() error {
		if strings.Contains(out.text(), "late") {
			return nil
		}
		created++
		ecpctl(t, s, "", "create", "fleet", fmt.Sprint("late-", created)).exits(cli.ExitDone)
		return fmt.Errorf("output: %s", out.text())
	})
	interrupt()
	if code := <-done; code != cli.ExitDone {
		t.Errorf("interrupted, it exits with %d: %s", code, out.text())
	}
	if strings.Contains(out.text(), `"edge"`) {
		t.Errorf("following begins in the past: %s", out.text())
	}
}

// TestEventsOfWhatIsKept checks that events begins with the oldest event that is
// kept if there is no --since, and says so.
func TestEventsOfWhatIsKept(t *testing.T) {
	t.Parallel()
	c := newCanned(t)
	c.onFunc("GET /tenants/default/events", func(w http.ResponseWriter, r *http.Request, _ []byte) {
		if r.URL.Query().Get("since") == "0" {
			w.Header().Set("Content-Type", wire.MediaProblem)
			w.WriteHeader(http.StatusGone)
			_ = json.NewEncoder(w).Encode(wire.Problem{Code: wire.CodeEventsGone, Status: 410, Oldest: 51})
			return
		}
		w.Header().Set("Content-Type", wire.MediaEvents)
		_, _ = fmt.Fprintf(w, "id: e1/51\ndata: {\"tenant_seq\":51,\"kind\":\"since %s\"}\n\n", r.URL.Query().Get("since"))
	})
	ecpctl(t, c.url, "", "events", "-o", "json").exits(cli.ExitDone).prints("since 50").complains("starting at event 51, the oldest")
	ecpctl(t, c.url, "", "events", "--since", "0").exits(cli.ExitFailed).complains("events_gone")
}

// shared is a buffer that is read while it is written.
type shared struct {
	mu  sync.Mutex
	buf bytes.Buffer
}

func (s *shared) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.buf.Write(p)
}

func (s *shared) text() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.buf.String()
}
