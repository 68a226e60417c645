//go:build full

package e2e

import (
	"testing"

	"github.com/org/envoy-control-plane/internal/test/local"
)

// releasedBin returns the directory with the programs of the latest release: envoy-control-plane,
// ecpctl and ecp-agent.
func releasedBin(t *testing.T) string {
	t.Helper()
	dir, err := local.ReleasedBinaries(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return dir
}
