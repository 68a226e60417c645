package released_test

import (
	"testing"

	"github.com/org/envoy-control-plane/internal/test/released"
)

// TestReleasedGoAPI checks the names, signatures and struct tags of the two packages that users import.
func TestReleasedGoAPI(t *testing.T) {
	var all []string
	for _, name := range []string{"client", "wire"} {
		facts, err := released.GoAPI(t.Context(), "github.com/org/envoy-control-plane/api/"+name)
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, facts...)
	}
	released.Check(t, "interfaces/client.txt", all)
}
