//go:build full

package files_test

import (
	"testing"

	"github.com/org/envoy-control-plane/internal/test/released"
)

// TestReleasedChart: `helm upgrade` changes nothing that Kubernetes refuses to change.
func TestReleasedChart(t *testing.T) {
	for _, name := range []string{"default", "everything"} {
		facts, err := released.Objects(manifests(t, helmCases+name+".yaml"))
		if err != nil {
			t.Fatal(err)
		}
		released.Check(t, "../internal/test/released/interfaces/chart-"+name+".txt", facts)
	}
}
