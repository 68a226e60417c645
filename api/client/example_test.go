package client_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http/httptest"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
)

// This example creates a fleet, adds a cluster to it and lists the fleet's resources.
func Example() {
	handler, err := newAPI()
	if err != nil {
		fmt.Println(err)
		return
	}
	node := httptest.NewServer(handler)
	defer node.Close()
	if err := configure(context.Background(), node.URL); err != nil {
		fmt.Println(err)
	}
	// Output:
	// revision 1: "web goes live"
	// cluster web
}

// configure takes the URLs of some nodes of one cluster, such as https://cp-0:8080.
func configure(ctx context.Context, servers ...string) error {
	c, err := client.New(client.Options{Servers: servers})
	if err != nil {
		return err
	}
	defer c.Close()
	if _, err := c.PutFleet(ctx, "edge", wire.FleetPut{}); err != nil {
		return err
	}
	set := wire.ChangeSet{
		Message: "web goes live",
		Upsert: []json.RawMessage{json.RawMessage(
			`{"@type": "type.googleapis.com/envoy.config.cluster.v3.Cluster", "name": "web", "type": "EDS"}`)},
	}
	changed, err := c.Change(ctx, "edge", set, client.ChangeOptions{})
	switch {
	case errors.Is(err, client.ErrOutcomeUnknown):
		return fmt.Errorf("read the fleet before another attempt: %w", err)
	case err != nil:
		return err
	}
	fmt.Printf("revision %d: %q\n", changed.Revision, set.Message)
	for r, err := range c.Resources(ctx, "edge", client.ResourceQuery{}) {
		if err != nil {
			return err
		}
		fmt.Println(r.Type, r.Name)
	}
	return nil
}
