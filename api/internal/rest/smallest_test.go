package api

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
)

func TestSmallestEqualsSorting(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(1, 2))
	for n := range 200 {
		s := smallest[string]{limit: 1 + random.IntN(20)}
		var all []string
		for range n {
			key := fmt.Sprint(random.IntN(300))
			all = append(all, key)
			s.add(key, key)
		}
		slices.Sort(all)
		if got, want := slices.Collect(s.sorted()), all[:min(n, s.limit)]; !slices.Equal(got, want) {
			t.Fatalf("got %v, want %v", got, want)
		}
	}
}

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
