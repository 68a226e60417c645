//go:build full

package faults

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
	"github.com/org/envoy-control-plane/internal/orphan"
	"github.com/org/envoy-control-plane/internal/test/history"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// A real Envoy counts as disconnected while all nodes are frozen, and while its only node is isolated.
func TestAvailabilityCountsOutages(t *testing.T) {
	_, _, dir := settings(t)
	steps := history.NewTrace()
	t.Cleanup(func() { keep(t, steps, dir, 0) })
	f := &fleet{cluster: startCluster(t, dir, steps)}
	f.change(0)
	options := bootstrap.Options{Proxy: "local", XDS: []string{f.xds(0)}}
	f.start(options)
	f.change(0, "--wait")

	f.signalAll(syscall.SIGSTOP)
	began := time.Now()
	testkit.Until(t, "Envoy gives up its stream", func() bool {
		return strings.Contains(fetch("http://"+f.envoys[0].Admin+"/stats?filter=connected_state"), "connected_state: 0")
	})
	frozen := time.Since(began)
	f.signalAll(syscall.SIGCONT)
	f.must(f.steady())
	f.change(1, "--wait")
	before := f.awaitDowntime("the freeze", frozen)

	f.must(f.net.cut(func(a, b int) bool { return a == 0 || b == 0 }))
	f.envoys[0].Kill()
	f.start(options) // its stream opens during the isolation
	isolated := 2 * orphan.NodeGrace
	time.Sleep(isolated)
	f.must(errors.Join(f.net.heal(), f.steady()))
	f.change(1, "--wait")
	f.awaitDowntime("the isolation", before+isolated)
}

func (f *fleet) signalAll(signal syscall.Signal) {
	for _, n := range f.nodes {
		f.must(n.Signal(signal))
	}
}

// awaitDowntime waits until the report has the events so far, and returns the proxy's disconnected time,
// which must reach a minimum.
func (f *fleet) awaitDowntime(fault string, minimum time.Duration) (downtime time.Duration) {
	f.t.Helper()
	since := time.Now()
	f.must(within(patience, "the report counts "+fault, func() error {
		var report wire.Report[wire.ReportedAvailability]
		text := fetch(f.url(1) + wire.Prefix + "/tenants/default/reports/availability")
		if err := json.Unmarshal([]byte(text), &report); err != nil || report.AsOf.Before(since) {
			return fmt.Errorf("the report is not complete: %s", text)
		}
		downtime = 0
		for _, period := range report.Items {
			downtime += time.Duration(period.Disconnected * float64(period.To.Sub(period.From)))
		}
		if downtime < minimum {
			return fmt.Errorf("it has %s, want at least %s", downtime, minimum)
		}
		return nil
	}))
	f.t.Logf("after %s, the report has %s; the minimum is %s", fault, downtime, minimum)
	return downtime
}
