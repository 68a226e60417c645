package metrics

import (
	"maps"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/org/envoy-control-plane/cmd/envoy-control-plane/internal/config"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/keys/keyring"
)

func TestKeyMetrics(t *testing.T) {
	ring, err := keyring.Parse([]byte(strings.Repeat("A", 43) + "=\n" + strings.Repeat("Q", 43) + "=\n"))
	if err != nil {
		t.Fatal(err)
	}
	commands := []*fsmpb.Command{{Op: &fsmpb.Command_RaiseLevel{RaiseLevel: &fsmpb.RaiseLevel{Level: fsm.SupportedLevel}}}}
	for _, s := range [][2]string{{"lost", "gone"}, {"replaced", "gone"}, {"replaced", ring.IDs()[1]}} {
		commands = append(commands, &fsmpb.Command{Op: &fsmpb.Command_PutSecret{PutSecret: &fsmpb.PutSecret{
			Tenant: "default", Name: s[0], KeyId: s[1], Hash: []byte(s[1]), Sealed: []byte("x"),
		}}})
	}
	st, _, _ := fsm.New().Apply(1, &fsmpb.Entry{Commands: commands})
	c := &config.Config{Keys: ring}
	c.Identity.JWTSecrets = [][]byte{{1}}
	registry := prometheus.NewPedanticRegistry()
	registry.MustRegister(newKeyCollector(c, func() *fsm.State { return st }))
	families, err := registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	got := map[string]float64{families[1].GetName(): families[1].Metric[0].Gauge.GetValue()}
	for _, m := range families[0].Metric {
		got[m.Label[0].GetValue()] = m.Gauge.GetValue()
	}
	want := map[string]float64{"ecp_secrets_without_key": 1, "secrets_key": 2, "jwt_secret": 1, "gossip_key": 0}
	if !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
