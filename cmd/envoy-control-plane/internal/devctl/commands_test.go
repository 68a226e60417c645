package devctl_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"github.com/spf13/cobra"

	"github.com/org/envoy-control-plane/cmd/envoy-control-plane/internal/devctl"
)

// fixedCluster is a supervisor that only describes its nodes.
type fixedCluster struct {
	devctl.Supervisor

	layout devctl.Layout
}

func (c fixedCluster) Layout() devctl.Layout { return c.layout }

func TestCommandEndsWhenDevStops(t *testing.T) {
	asked := make(chan struct{})
	noteRequest := sync.OnceFunc(func() { close(asked) })
	leaderless := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		noteRequest()
		w.WriteHeader(http.StatusServiceUnavailable)
	}))
	defer leaderless.Close()
	dir := t.TempDir()
	stop, err := devctl.Serve(dir, fixedCluster{layout: devctl.Layout{Nodes: []devctl.Node{{ID: "node-0", URL: leaderless.URL}}}})
	if err != nil {
		t.Fatal(err)
	}
	var stopping sync.WaitGroup
	defer stopping.Wait()
	stopping.Go(func() {
		<-asked
		if err := stop(t.Context()); err != nil {
			t.Error(err)
		}
	})
	defer noteRequest()

	root := &cobra.Command{Use: "dev"}
	root.AddCommand(devctl.Commands()...)
	root.SetArgs([]string{"kill-leader", "--dir", dir})
	root.SetOut(io.Discard)
	root.SetErr(io.Discard)
	if err := root.ExecuteContext(t.Context()); err == nil || !strings.Contains(err.Error(), "has stopped") {
		t.Errorf("the command has ended with %v, want an error that dev has stopped", err)
	}
}
