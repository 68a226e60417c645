package client_test

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
)

func TestGetCurrentResource(t *testing.T) {
	c, _, _, _ := rig(t)
	ctx := t.Context()
	_, err := c.PutFleet(ctx, "edge", wire.FleetPut{})
	must(t, err)
	_, err = c.Change(ctx, "edge", wire.ChangeSet{Upsert: []json.RawMessage{cluster("a", "")}}, client.ChangeOptions{})
	must(t, err)

	got, revision, err := c.GetCurrentResource(ctx, "edge", wire.ResourceKey{Type: "cluster", Name: "a"})
	must(t, err)
	if got.Name != "a" || revision != 1 {
		t.Errorf("got %+v at revision %d", got, revision)
	}
	_, revision, err = c.GetCurrentResource(ctx, "edge", wire.ResourceKey{Type: "cluster", Name: "b"})
	if client.CodeOf(err) != wire.CodeResourceNotFound || revision != 1 {
		t.Errorf("a missing resource: %v at revision %d", err, revision)
	}
}

func TestGetCurrentResourceWithoutRevision(t *testing.T) {
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, `{"type":"cluster","name":"a"}`)
	}))
	defer node.Close()
	c, err := client.New(client.Options{Servers: []string{node.URL}})
	must(t, err)
	defer c.Close()
	_, _, err = c.GetCurrentResource(t.Context(), "edge", wire.ResourceKey{Type: "cluster", Name: "a"})
	if err == nil || !strings.Contains(err.Error(), wire.HeaderRevision) {
		t.Errorf("got %v, want an error that names the header", err)
	}
}

func TestPutSecretIfVersion(t *testing.T) {
	c, _, _, _ := rig(t)
	ctx := t.Context()
	_, err := c.PutSecret(ctx, "key", json.RawMessage(`{"n":1}`))
	must(t, err)
	first, err := c.GetSecret(ctx, "key")
	must(t, err)
	_, err = c.PutSecretIfVersion(ctx, "key", first.Version, json.RawMessage(`{"n":2}`))
	must(t, err)
	for version, want := range map[string]wire.Code{first.Version: wire.CodeRevisionConflict, "": wire.CodeInvalidParameter} {
		if _, err := c.PutSecretIfVersion(ctx, "key", version, json.RawMessage(`{"n":3}`)); client.CodeOf(err) != want {
			t.Errorf("version %q: got %v, want %s", version, err, want)
		}
	}
}
