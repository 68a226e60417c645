package files_test

import (
	"testing"

	"github.com/org/envoy-control-plane/internal/test/internal/workdir"
)

// helmCases has the values files that the tests render. The path is relative to deploy, in which they run.
const helmCases = "../internal/test/helm/cases/"

func TestMain(m *testing.M) {
	workdir.Enter(".")
	m.Run()
}
