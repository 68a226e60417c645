package gateway

import (
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// TestOrderOfDocuments submits each scenario to one fleet as it is written, and to another in a
// random order and in several changes. Kubernetes semantics allow the incomplete states in between.
func TestOrderOfDocuments(t *testing.T) {
	random := rand.New(rand.NewPCG(testkit.Seed(t), 0))
	written, shuffled := newFleet(t, "written", nil), newFleet(t, "shuffled", nil)
	shuffled.ip = written.ip
	for _, s := range allScenarios() {
		set := written.replacement(s)
		written.change(t, set)

		documents := slices.Clone(set.Documents)
		random.Shuffle(len(documents), func(i, j int) { documents[i], documents[j] = documents[j], documents[i] })
		split := 1 + random.IntN(len(documents))
		shuffled.change(t, wire.ChangeSet{
			Mode: wire.ModeReplace, Semantics: wire.SemanticsKubernetes, Upsert: set.Upsert, Documents: documents[:split],
		})
		shuffled.change(t, wire.ChangeSet{Semantics: set.Semantics, Documents: documents[split:]})

		if !maps.Equal(written.generated(t, ""), shuffled.generated(t, "")) {
			t.Errorf("%s: the resources depend on the order", s.name)
		}
		if !maps.EqualFunc(written.status(t), shuffled.status(t), slices.Equal) {
			t.Errorf("%s: the status depends on the order", s.name)
		}
	}
}
