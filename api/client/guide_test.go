package client_test

import (
	"context"
	"encoding/json"
	"net/http/httptest"
	"os"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
)

// editEndpoints is the example in the REST guide.
func editEndpoints(ctx context.Context, servers []string, service string, edit func([]byte) []byte) error {
	c, err := client.New(client.Options{Servers: servers, Strong: true})
	if err != nil {
		return err
	}
	defer c.Close()
	for {
		current, err := c.GetEndpoints(ctx, service)
		if client.CodeOf(err) == wire.CodeEndpointsNotFound {
			current = &wire.Endpoints{Version: wire.VersionNone, Resource: []byte("{}")}
		} else if err != nil {
			return err
		}
		_, err = c.PutEndpointsIfVersion(ctx, service, current.Version, edit(current.Resource))
		if client.CodeOf(err) != wire.CodeRevisionConflict {
			return err
		}
	}
}

func TestGuideShowsTestedCode(t *testing.T) {
	guide, err := os.ReadFile("../../docs/start/rest-api.md")
	must(t, err)
	source, err := os.ReadFile("guide_test.go")
	must(t, err)
	_, example, found := strings.Cut(string(guide), "```go\n")
	example, _, _ = strings.Cut(example, "```")
	if !found || !strings.Contains(string(source), example) {
		t.Errorf("the guide's example differs from editEndpoints:\n%s", example)
	}
}

// Another writer gets between the read and the write twice: it creates the service, and then edits it.
func TestGuideExampleLosesNoEdit(t *testing.T) {
	handler, err := newAPI()
	must(t, err)
	node := httptest.NewServer(handler)
	defer node.Close()
	servers := []string{node.URL}

	var written int
	increment := func(old []byte) []byte {
		var counter struct{ N int }
		must(t, json.Unmarshal(old, &counter))
		counter.N++
		written = counter.N
		edited, err := json.Marshal(counter)
		must(t, err)
		return edited
	}
	interruptions := 2
	must(t, editEndpoints(t.Context(), servers, "web", func(old []byte) []byte {
		if interruptions > 0 {
			interruptions--
			must(t, editEndpoints(t.Context(), servers, "web", increment))
		}
		return increment(old)
	}))
	if written != 3 {
		t.Errorf("after three increments, the counter is %d", written)
	}
}
