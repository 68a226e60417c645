package checker_test

import (
	"testing"

	"github.com/org/envoy-control-plane/internal/test/checker"
	"github.com/org/envoy-control-plane/internal/test/released"
)

// TestReleasedAPI: programs that use the REST API go on to work.
func TestReleasedAPI(t *testing.T) {
	c, err := checker.New(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	released.Check(t, "../released/interfaces/openapi.txt", released.OpenAPI(c.Document()))
}
