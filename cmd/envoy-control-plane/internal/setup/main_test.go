package setup_test

import (
	"testing"

	"github.com/org/envoy-control-plane/cmd/envoy-control-plane/internal/node"
	"github.com/org/envoy-control-plane/cmd/envoy-control-plane/internal/setup"
)

func TestMain(m *testing.M) {
	setup.RunNode = node.Run
	m.Run()
}
