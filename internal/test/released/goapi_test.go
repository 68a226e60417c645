package released_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/internal/test/released"
)

// TestReleasedJSONTags checks the struct tags of the Go client, which apidiff ignores.
func TestReleasedJSONTags(t *testing.T) {
	for name, path := range map[string]string{
		"client.txt": "github.com/org/envoy-control-plane/api/client",
		"wire.txt":   "github.com/org/envoy-control-plane/api/wire",
	} {
		facts, err := released.GoAPI(t.Context(), path)
		if err != nil {
			t.Fatal(err)
		}
		facts = slices.DeleteFunc(facts, func(fact string) bool { return !strings.Contains(fact, `json:"`) })
		released.Check(t, "interfaces/"+name, facts)
	}
}
