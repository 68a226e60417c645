package metrics

import (
	"crypto/sha256"
	"slices"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

func TestUpgradeMetric(t *testing.T) {
	commands := []*fsmpb.Command{{Op: &fsmpb.Command_RaiseLevel{RaiseLevel: &fsmpb.RaiseLevel{Level: fsm.SupportedLevel}}}}
	for fleet, bake := range map[string]time.Duration{"broken": 0, "overdue": time.Minute, "slow": time.Hour} {
		hash := sha256.Sum256([]byte(fleet))
		commands = append(commands,
			&fsmpb.Command{Op: &fsmpb.Command_PutJoinToken{PutJoinToken: &fsmpb.PutJoinToken{
				Tenant: "default", Fleet: fleet, Name: "k", Hash: hash[:], TtlMs: 1, Uses: 1, CreateFleet: true,
			}}},
			&fsmpb.Command{Op: &fsmpb.Command_JoinAgent{JoinAgent: &fsmpb.JoinAgent{TokenHash: hash[:], Id: fleet, KeyHash: hash[:], Enrolment: fleet}}},
			&fsmpb.Command{Op: &fsmpb.Command_StartUpgrade{StartUpgrade: &fsmpb.StartUpgrade{
				Tenant: "default", Fleet: fleet, Order: "o", Version: "2", BakeMs: bake.Milliseconds(),
				Machines: []*fsmpb.MachineReadiness{{Enrolment: fleet, Running: "1"}},
			}}})
	}
	commands = append(commands, &fsmpb.Command{Op: &fsmpb.Command_AdvanceUpgrade{AdvanceUpgrade: &fsmpb.AdvanceUpgrade{
		Tenant: "default", Fleet: "broken", Order: "o", Results: []*fsmpb.UpgradeMachine{{Id: "broken", State: fsmpb.UpgradeMachine_FAILED}},
	}}})
	st, _, _ := fsm.New().Apply(1, &fsmpb.Entry{Stamp: time.Now().Add(-time.Hour).UnixNano(), Commands: commands})
	registry := prometheus.NewPedanticRegistry()
	registry.MustRegister(newUpgradeCollector(func() *fsm.State { return st }))
	families, err := registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, m := range families[0].Metric {
		if m.Gauge.GetValue() > 0 {
			got = append(got, m.Label[0].GetValue()+" "+m.Label[1].GetValue())
		}
	}
	if want := []string{"broken failed", "overdue stalled", "slow running"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
