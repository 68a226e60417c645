package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"regexp"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
)

// The label that marks a fleet as created by the proxies command.
const (
	ownerLabel = "created-by"
	ownerValue = "ecpbench"
)

const (
	concurrentDeletes = 32
	// recheckAfter is the time between two passes over the proxy records. The nodes report
	// connections in batches, so a record can appear shortly after its proxy has stopped.
	recheckAfter = time.Second
	// stallTimeout is how long the clean-up waits while no record can be deleted. A record stays
	// connected for the nodes' --proxy-grace, or until the cluster notices that its node is lost.
	stallTimeout = time.Minute
)

// sampleCluster is the first revision of a simulated fleet. It uses no endpoints, because those
// belong to the tenant and would outlive the fleet.
const sampleCluster = `{
  "@type": "type.googleapis.com/envoy.config.cluster.v3.Cluster",
  "name": "sample",
  "connect_timeout": "1s",
  "load_assignment": {
    "cluster_name": "sample",
    "endpoints": [{"lb_endpoints": [{"endpoint": {"address": {
      "socket_address": {"address": "127.0.0.1", "port_value": 10080}
    }}}]}]
  }
}`

// simulatedFleet is the fleet of one run of the proxies command.
//
// The API cannot create a fleet only if it is absent, and proxy IDs are shared within a tenant. The
// name is therefore random, and is the prefix of every proxy ID, so that runs never collide.
type simulatedFleet struct {
	api  *client.Client
	name string

	mayExist       bool // create has written the fleet, or cannot rule that out
	deletedRecords atomic.Int64
}

func newSimulatedFleet(api *client.Client) *simulatedFleet {
	return &simulatedFleet{api: api, name: fmt.Sprintf("simulated-%08x", rand.Uint32())}
}

func (f *simulatedFleet) proxyID(i int) string { return fmt.Sprintf("%s-%05d", f.name, i) }

// create creates the fleet with its first revision. It leaves an existing fleet unchanged. A nil
// strategy means the default.
func (f *simulatedFleet) create(ctx context.Context, strategy *wire.Strategy) error {
	_, err := f.api.GetFleet(ctx, f.name)
	if err == nil {
		return fmt.Errorf("fleet %s already exists; nothing was written; run the command again to get another name", f.name)
	}
	if client.CodeOf(err) != wire.CodeFleetNotFound {
		return fmt.Errorf("create fleet %s: %w", f.name, err)
	}
	_, err = f.api.PutFleet(ctx, f.name, wire.FleetPut{
		Labels:   map[string]string{ownerLabel: ownerValue},
		Settings: &wire.FleetSettings{Strategy: strategy},
	})
	f.mayExist = err == nil || errors.Is(err, client.ErrOutcomeUnknown)
	if err != nil {
		return fmt.Errorf("create fleet %s: %w", f.name, err)
	}
	first := wire.ChangeSet{
		Message:  "Create a fleet for simulated proxies",
		Upsert:   []json.RawMessage{json.RawMessage(sampleCluster)},
		Strategy: &wire.Strategy{Preset: atOnce},
	}
	if _, err := f.api.Change(ctx, f.name, first, client.ChangeOptions{}); err != nil {
		return fmt.Errorf("configure fleet %s: %w", f.name, err)
	}
	return nil
}

// checkOwner reports whether the fleet exists. It fails unless the proxies command has created it.
func (f *simulatedFleet) checkOwner(ctx context.Context) (exists bool, err error) {
	if !regexp.MustCompile(`^simulated-[0-9a-f]{8}$`).MatchString(f.name) {
		return false, fmt.Errorf("fleet %q was not created by ecpbench, whose fleets have names like simulated-0123abcd", f.name)
	}
	fleet, err := f.api.GetFleet(ctx, f.name)
	switch {
	case client.CodeOf(err) == wire.CodeFleetNotFound:
		return false, nil
	case err != nil:
		return false, fmt.Errorf("read fleet %s: %w", f.name, err)
	case fleet.Labels[ownerLabel] != ownerValue:
		return true, fmt.Errorf("fleet %s was not created by ecpbench, or has lost its label %s=%s", f.name, ownerLabel, ownerValue)
	}
	return true, nil
}

// delete deletes the records of the simulated proxies, and then the fleet. It never uses force, so
// the fleet stays if a real proxy is connected to it.
func (f *simulatedFleet) delete(ctx context.Context) (err error) {
	defer func() {
		// The report of a context's error would omit what is left.
		if err != nil && ctx.Err() != nil {
			err = errors.New("interrupted")
		}
	}()
	if err := f.deleteRecords(ctx); err != nil {
		return err
	}
	exists, err := f.checkOwner(ctx)
	if err != nil || !exists {
		return err
	}
	_, err = f.api.DeleteFleet(ctx, f.name, false)
	return err
}

// deleteRecords deletes records as they become disconnected, until none is left.
func (f *simulatedFleet) deleteRecords(ctx context.Context) error {
	lastProgress := time.Now()
	for {
		if err := pause(ctx, recheckAfter); err != nil {
			return err
		}
		before := f.deletedRecords.Load()
		found, err := f.deleteDisconnected(ctx)
		switch {
		case err == nil && found == 0:
			return nil
		case f.deletedRecords.Load() > before:
			lastProgress = time.Now()
		case err != nil:
			return err // the client has already retried
		case time.Since(lastProgress) > stallTimeout:
			return fmt.Errorf("%d proxies still count as connected after %v", found, stallTimeout)
		}
	}
}

// deleteDisconnected makes one pass over the fleet's records. It returns how many belong to
// simulated proxies, including those that it has deleted.
func (f *simulatedFleet) deleteDisconnected(ctx context.Context) (found int, err error) {
	simulated := regexp.MustCompile(`^` + regexp.QuoteMeta(f.name) + `-[0-9]{5,}$`)
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(concurrentDeletes)
	for p, err := range f.api.Proxies(ctx, client.ProxyQuery{Fleet: f.name}) {
		if err != nil {
			// A failed deletion cancels the list, and is then the better explanation.
			return found, cmp.Or(group.Wait(), fmt.Errorf("list the proxies: %w", err))
		}
		if !simulated.MatchString(p.ID) {
			continue
		}
		found++
		if p.Status == wire.StatusDisconnected {
			group.Go(func() error { return f.deleteRecord(ctx, p.ID) })
		}
	}
	return found, group.Wait()
}

func (f *simulatedFleet) deleteRecord(ctx context.Context, id string) error {
	_, err := f.api.DeleteProxy(ctx, id)
	switch code := client.CodeOf(err); {
	case err == nil:
		f.deletedRecords.Add(1)
	case code != wire.CodeProxyNotFound && code != wire.CodeProxyConnected:
		return fmt.Errorf("delete proxy %s: %w", id, err)
	}
	return nil
}
