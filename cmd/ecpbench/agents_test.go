//go:build full

package main

import (
	"testing"

	tier "github.com/org/envoy-control-plane/internal/test/short"
)

func TestAgents(t *testing.T) {
	tier.Soak(t)
	r := measured(t, append(small("agents", delta), "--rounds", "1", "--fleets", "2")...)
	if r.Baseline != ecpTLS || len(r.Servers) != 2 || r.Servers[1].figure("memory per idle proxy") == nil {
		t.Errorf("result: %+v", r)
	}
}
