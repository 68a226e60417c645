//go:build full

package xds

import (
	"runtime"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// The maximum number of names is answered, and freed with the stream.
func TestAHundredThousandNames(t *testing.T) {
	bothProtocolsIn(t, alone, func(t *testing.T, method string) {
		f := newFixture(t)
		v := f.victim()
		names := manyNames(100_000)
		before := heap()
		c := f.connect(method)
		c.subscribe(fsm.TypeEndpoints, names...)
		if n := c.next().count(); n != 100_000 {
			t.Fatalf("%d names answered", n)
		}
		v.wantUpdates()
		wantHeapGrowth(t, before, 256<<20)
		c.close()
		testkit.Until(t, "gone", func() bool { return f.server.Streams() == 1 })
		v.wantUpdates()
		wantHeapGrowth(t, before, 48<<20)
		runtime.KeepAlive(names)
	})
}

// The same for versions of resources that do not exist.
func TestAHundredThousandVersions(t *testing.T) {
	alone(t, func(t *testing.T) {
		f := newFixture(t)
		v := f.victim()
		have := map[string]string{}
		for _, name := range manyNames(100_000) {
			have[name] = "1-0000000000000001"
		}
		before := heap()
		c := f.connect(adsDelta)
		c.resume(fsm.TypeCluster, have)
		c.resume(fsm.TypeListener, nil)
		c.resume(fsm.TypeRoute, nil, "r")
		c.accept("cluster a")
		c.accept("listener l")
		c.accept("route r")
		if r := c.next(); len(r.removed) != 100_000 {
			t.Fatalf("%d names removed", len(r.removed))
		} else {
			c.ack(r)
		}
		v.wantUpdates()
		wantHeapGrowth(t, before, 128<<20)
		have["one more"] = "1-0000000000000001"
		d := f.connect(adsDelta)
		d.resume(fsm.TypeCluster, have)
		if err := d.end(); status.Code(err) != codes.ResourceExhausted || !strings.Contains(err.Error(), "100000") {
			t.Fatalf("ended with %v", err)
		}
	})
}
