package offline

import (
	"context"
	"encoding/json"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
)

// An expired context stands for the client's limit on one attempt, which a large input outlasts.
func TestRequestsHaveNoTimeLimit(t *testing.T) {
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	c, err := NewClient(ctx)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	expired, cancel := context.WithDeadline(t.Context(), time.Time{})
	defer cancel()
	change := func() error {
		set := wire.ChangeSet{Documents: []json.RawMessage{[]byte(`{"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "a"}}`)}}
		_, err := c.Change(expired, "edge", set, client.ChangeOptions{DryRun: true, Create: true})
		return err
	}
	if err := change(); err != nil {
		t.Errorf("after the time limit: %v", err)
	}
	if interrupt(); change() == nil {
		t.Error("an interrupted request has succeeded")
	}
}
