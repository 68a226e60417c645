//go:build full

package faults

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/test/history"
	"github.com/org/envoy-control-plane/internal/test/load"
)

// fillDisk fills a node's disk for a while. The node must go on running. A leader must hand over.
func fillDisk(c *cluster, i int, hold time.Duration, _ *rand.Rand) error {
	if err := c.fill(i); err != nil {
		return err
	}
	time.Sleep(hold + time.Second)
	return c.empty(i)
}

// fillAll fills the disks of all nodes. The cluster must refuse writes, and
// everything else must still work.
func fillAll(c *cluster, _ int, hold time.Duration, _ *rand.Rand) error {
	const elections = 3
	if err := c.fillAll(); err != nil {
		return err
	}
	// A log that was recently recreated has fewer free pages than the others. A quorum then keeps
	// writing until that node has used up its reserve.
	const mayFallBehind = size / 2
	err := c.livesFull(elections, mayFallBehind)
	time.Sleep(hold)
	return errors.Join(err, c.emptyAll())
}

// Fifty elections while all disks are full.
func TestElectionsOnFullDisks(t *testing.T) {
	_, _, dir := settings(t)
	steps := history.NewTrace()
	t.Cleanup(func() { keep(t, steps, dir, 0) })
	c := startCluster(t, dir, steps)
	if err := c.fillAll(); err != nil {
		t.Fatal(err)
	}
	began := time.Now()
	if err := c.livesFull(50, 0); err != nil {
		t.Error(err)
	}
	t.Logf("50 elections in %s", time.Since(began).Round(time.Millisecond))
	if err := c.emptyAll(); err != nil {
		t.Fatal(err)
	}
	if err := c.steady(); err != nil {
		t.Error(err)
	}
}

func (c *cluster) ballast(i int) string { return filepath.Join(c.disk(i), "ballast") }

// fill takes every free block of a node's disk.
func (c *cluster) fill(i int) error {
	f, err := os.Create(c.ballast(i))
	if err != nil {
		return err
	}
	defer f.Close()
	size := int64(0)
	for _, grain := range []int64{1 << 20, 64 << 10, 4 << 10} {
		for ; err == nil; size += grain {
			err = unix.Fallocate(int(f.Fd()), 0, size, grain)
		}
		if !errors.Is(err, unix.ENOSPC) {
			return errors.Join(fmt.Errorf("fill the disk: %w", err), os.Remove(f.Name()))
		}
		size, err = size-grain, nil
	}
	return nil
}

// empty frees the space again; the node must still run.
func (c *cluster) empty(i int) error {
	alive := c.runs(i)
	if err := os.Remove(c.ballast(i)); err != nil {
		return err
	}
	if !alive {
		return fmt.Errorf("the full disk has killed %s", nodeID(i))
	}
	return nil
}

func (c *cluster) fillAll() error {
	for i := range c.nodes {
		if err := c.fill(i); err != nil {
			return err
		}
	}
	return nil
}

// emptyAll frees space on all disks, and waits until writes succeed again.
func (c *cluster) emptyAll() error {
	var errs []error
	for i := range c.nodes {
		errs = append(errs, c.empty(i))
	}
	return errors.Join(append(errs, within(patience, "writes go on", func() error {
		code, err := c.bulk(0)
		if err == nil && code != "" {
			err = fmt.Errorf("refused: %s", code)
		}
		return err
	}))...)
}

// livesFull checks that a cluster with full disks refuses writes, but still
// elects leaders and serves reads. mayFallBehind is how many nodes may use up their reserve before the
// writes are refused.
func (c *cluster) livesFull(elections, mayFallBehind int) error {
	refused := func(i int) func() error {
		return func() error {
			code, err := c.bulk(i)
			if err == nil && code != wire.CodeStorageFull {
				err = fmt.Errorf("the answer to a write on full disks is %q", code)
			}
			return err
		}
	}
	// The logs still have free pages, which take a few more writes.
	allRefuse := func() error { // a node that has fallen behind forwards no writes, so all get them
		var errs []error
		for i := range c.nodes {
			errs = append(errs, refused(i)())
		}
		return errors.Join(errs...)
	}
	if err := within(patience, "writes are refused", allRefuse); err != nil {
		return err
	}
	current, err := c.currentNodes()
	if err != nil {
		return err
	}
	if len(current) < size-mayFallBehind {
		return fmt.Errorf("only the nodes %v have not used up their reserve", current)
	}
	for round := range elections {
		old, err := c.leader()
		if err != nil {
			return err
		}
		next := current[(slices.Index(current, old)+1+round%(len(current)-1))%len(current)]
		if err := within(patience, "election", func() error { return c.elect(next) }); err != nil {
			return err
		}
		if err := within(patience, "a strong read", func() error { return c.readsStrongly(old) }); err != nil {
			return err
		}
	}
	for i := range c.nodes {
		if err := within(patience, "writes are refused", refused(i)); err != nil {
			return err
		}
	}
	return nil
}

// currentNodes returns the nodes that serve strong reads. Each of the others must report that it has
// used up its reserve.
func (c *cluster) currentNodes() (current []int, err error) {
	err = within(patience, "every node is current, or has used up its reserve", func() error {
		current = nil
		for i := range c.nodes {
			err := c.readsStrongly(i)
			if err == nil {
				current = append(current, i)
			} else if !c.hasUsedUpReserve(i) {
				return err
			}
		}
		return nil
	})
	return current, err
}

func (c *cluster) hasUsedUpReserve(i int) bool {
	said, err := c.asks(i)
	return err == nil && slices.ContainsFunc(said.Nodes, func(n wire.Node) bool {
		return n.ID == nodeID(i) && strings.Contains(n.Reason+n.Problem, "reserved space is used up")
	})
}

// bulk sends a large write to node i and returns the error code of the answer.
func (c *cluster) bulk(i int) (wire.Code, error) {
	const endpoint = `{"endpoint": {"address": {"socket_address": {"address": "10.0.0.1", "port_value": %d}}}}`
	var all []string
	for port := range 3000 {
		all = append(all, fmt.Sprintf(endpoint, port+1))
	}
	body := []byte(`{"endpoints": [{"lb_endpoints": [` + strings.Join(all, ",") + `]}]}`)
	key := fmt.Sprint("bulk-", time.Now().UnixNano())
	a, err := c.http.Send(context.Background(), http.MethodPut, c.url(i)+load.TenantPath+"/endpoints/"+key, key, body)
	if err != nil {
		return "", err
	}
	if a.Status/100 == 2 {
		return "", nil
	}
	return a.Code(), nil
}

// elect makes node i the leader.
func (c *cluster) elect(i int) error {
	body, err := json.Marshal(wire.LeaderTransfer{Node: nodeID(i)})
	if err != nil {
		return err
	}
	a, err := c.http.Send(context.Background(), http.MethodPost, c.url(i)+wire.Prefix+"/cluster/leader", fmt.Sprint("elect-", time.Now().UnixNano()), body)
	if err == nil && a.Status/100 != 2 {
		err = fmt.Errorf("%d: %s", a.Status, a.Body)
	}
	return err
}

func (c *cluster) readsStrongly(i int) error {
	a, err := c.http.Send(context.Background(), http.MethodGet, c.url(i)+load.TenantPath+"/fleets?consistency=strong", "", nil)
	if err == nil && a.Status != http.StatusOK {
		err = fmt.Errorf("%s: %d: %s", nodeID(i), a.Status, a.Body)
	}
	return err
}
