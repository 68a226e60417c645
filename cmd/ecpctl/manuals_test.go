package main

import (
	"testing"

	"github.com/org/envoy-control-plane/internal/tools/manuals"
)

func TestManuals(t *testing.T) {
	t.Setenv("ECP_SERVER", "")
	t.Setenv("ECP_TENANT", "")
	manuals.Write(t, t.TempDir(), newRoot())
}
