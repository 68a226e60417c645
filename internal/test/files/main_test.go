package files_test

import (
	"testing"

	"github.com/org/envoy-control-plane/internal/test/internal/workdir"
)

func TestMain(m *testing.M) {
	workdir.Enter(".")
	m.Run()
}
