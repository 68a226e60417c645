package dev

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"path/filepath"
	"strings"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/launch"
)

// upstreams is the number of demo upstream processes.
const upstreams = 2

// Both services consist of the upstreams. They are separate because a service that has a source
// rejects the plain endpoint writes that the guides and examples make to "web".
const (
	manualService     = "web"
	discoveredService = "demo"
)

// Serve runs an upstream until ctx ends.
func Serve(ctx context.Context, address, name string) error {
	u, err := launch.StartUpstream(address, withFailures(launch.UpstreamHandler(name)))
	if err != nil {
		return err
	}
	<-ctx.Done()
	return u.Stop(context.WithoutCancel(ctx))
}

// startUpstreams starts the upstreams, and an inventory of those that run.
func (c *cluster) startUpstreams(context.Context) error {
	for i := range upstreams {
		u, err := launch.StartUpstreamProcess(c.Bin, launch.Loopback(c.port(upstreamPort)+i), fmt.Sprintf("demo-%d", i+1), filepath.Join(c.Dir, "upstreams.log"))
		if err != nil {
			return err
		}
		c.upstreams = append(c.upstreams, u)
	}
	var err error
	c.inventory, err = launch.StartUpstream(launch.Loopback(c.port(inventoryPort)), http.HandlerFunc(c.list))
	return err
}

// list answers as Prometheus' HTTP service discovery does.
func (c *cluster) list(w http.ResponseWriter, _ *http.Request) {
	targets := []string{}
	for i, u := range c.upstreams {
		select {
		case <-u.Done():
		default:
			targets = append(targets, launch.Loopback(c.port(upstreamPort)+i))
		}
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode([]map[string]any{{"targets": targets, "labels": map[string]string{"job": discoveredService}}}) // fails only if the node has disconnected
}

// addServices adds the inventory as a source, and writes the endpoints of the sample fleet.
func (c *cluster) addServices(ctx context.Context) error {
	source := fmt.Sprintf("name: inventory\nhttp: {url: \"http://%s/\"}\nevery: 1s\nservices: {%s: {}}\n",
		launch.Loopback(c.port(inventoryPort)), discoveredService)
	// --keep, because in the data of an earlier run the source may supply a service that is in use.
	if err := c.ecpctlWith(ctx, source, "sources", "apply", "-f", "-", "--keep"); err != nil {
		return fmt.Errorf("dev: cannot add the demo service discovery source: %w", err)
	}
	put := []string{"endpoints", "put", manualService}
	for i := range upstreams {
		put = append(put, launch.Loopback(c.port(upstreamPort)+i))
	}
	err := c.ecpctlWith(ctx, "", put...)
	if err != nil && strings.Contains(err.Error(), string(wire.CodeHasSource)) {
		// The user has given the service a source in an earlier run.
		err = c.ecpctlWith(ctx, "", append(put, "--add")...)
	}
	if err != nil {
		return fmt.Errorf("dev: cannot write the sample endpoints: %w", err)
	}
	return nil
}
