package impact

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/internal/test/testkit"
)

func TestExcerptKeepsEveryName(t *testing.T) {
	random := rand.New(rand.NewPCG(testkit.Seed(t), 0))
	word := func(limit int) (text string) {
		for range random.IntN(limit) {
			text += []string{"a", "b"}[random.IntN(2)]
		}
		return text
	}
	for range 1000 {
		text, prefix := word(40), word(4)
		names := []string{prefix + word(5), prefix + word(5), prefix + word(5)}
		slices.Sort(names)
		excerpt := excerptFor(text, names)
		isLost := func(name string) bool { return strings.Contains(text, name) && !strings.Contains(excerpt, name) }
		if slices.ContainsFunc(names, isLost) || len(excerpt) > len(text) {
			t.Fatalf("%q has the excerpt %q for %q", text, excerpt, names)
		}
	}
	settings := strings.Repeat("settings ", 100)
	if got := excerptFor(settings+"gateway/c"+settings, []string{"gateway/a", "gateway/b"}); got != "gateway/c" {
		t.Errorf("got the excerpt %q", got)
	}
}
