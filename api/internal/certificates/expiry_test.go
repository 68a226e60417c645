package certificates

import (
	"fmt"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
)

// Nodes of different versions must understand each other's cursors.
func TestExpiryKeyKeepsItsFormat(t *testing.T) {
	t.Parallel()
	for _, at := range []time.Time{{}, time.Unix(-5, 0), time.Unix(0, 0), time.Unix(5, 0), time.Now()} {
		got := expiryKey(wire.Expiry{Expires: at, Kind: "k", Name: "n"})
		if want := fmt.Sprintf("%020d k n", at.UnixNano()); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
