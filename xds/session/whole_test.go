package session

import (
	"slices"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/xds/content"
)

func FuzzBlamedIn(f *testing.F) {
	const prefix = "Error adding/updating cluster(s) "
	names := []string{"a", "b", "c"}
	frame := &content.Frame{To: content.NamesOnly(content.KindOf(fsm.TypeCluster), content.SubscriptionTo(names))}
	for detail, want := range map[string][]string{
		prefix + "c: one, two: three, a: four":              {"a", "c"},
		prefix + "unknown: no, a: no":                       nil,
		prefix + "a: " + strings.Repeat("x", maxEnvoyError): nil,
		"a: no": nil,
	} {
		if got := blamedIn(frame, detail); !slices.Equal(got, want) {
			f.Errorf("%.80s: got %q, want %q", detail, got, want)
		}
		f.Add(detail)
	}
	f.Fuzz(func(t *testing.T, detail string) {
		if got := blamedIn(frame, detail); !slices.IsSorted(got) || len(content.Without(got, names)) > 0 {
			t.Errorf("got %q", got)
		}
	})
}
