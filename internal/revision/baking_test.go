package revision

import (
	"testing"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// Only the leader's verdict shows the protections of raw resources.
func TestRestoreKeepsADeliveredProtection(t *testing.T) {
	t.Parallel()
	for level, want := range map[uint32]bool{fsm.LevelSpans: false, fsm.LevelExperiments: true} {
		st, _, _ := fsm.New().Apply(1, &fsmpb.Entry{Commands: []*fsmpb.Command{
			{Op: &fsmpb.Command_RaiseLevel{RaiseLevel: &fsmpb.RaiseLevel{Level: level}}},
		}})
		f := &fsmpb.Fleet{Proof: &fsmpb.Proof{Stable: 1, Spread: 3}}
		if IsBakingAccessRules(st, f) {
			t.Errorf("level %d: a restore keeps an ordinary change", level)
		}
		f.Proof.Protected = []uint64{2}
		if got := IsBakingAccessRules(st, f); got != want {
			t.Errorf("level %d: a restore keeps the protection: %t, want %t", level, got, want)
		}
	}
}
