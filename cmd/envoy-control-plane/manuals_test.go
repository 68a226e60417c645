package main

import (
	"testing"

	"github.com/org/envoy-control-plane/internal/tools/manuals"
)

func TestManuals(t *testing.T) { manuals.Write(t, t.TempDir(), rootCommand()) }
