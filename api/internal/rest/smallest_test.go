package rest

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
)

func TestSmallestEqualsSorting(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(1, 2))
	for n := range 200 {
		s := Smallest[string]{Limit: 1 + random.IntN(20)}
		var all []string
		for range n {
			key := fmt.Sprint(random.IntN(300))
			all = append(all, key)
			s.Add(key, key)
		}
		slices.Sort(all)
		if got, want := slices.Collect(s.Sorted()), all[:min(n, s.Limit)]; !slices.Equal(got, want) {
			t.Fatalf("got %v, want %v", got, want)
		}
	}
}
