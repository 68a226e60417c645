//go:build linux

package agent

import (
	"log/slog"
	"testing"

	"github.com/org/envoy-control-plane/cmd/ecp-agent/internal/config"
	"github.com/org/envoy-control-plane/internal/agent/agentapi"
)

func TestLaggingNodeDoesNotChangeTheDrainFlag(t *testing.T) {
	layout := config.Layout{Root: t.TempDir()}
	if err := layout.Create(); err != nil {
		t.Fatal(err)
	}
	for n, step := range []struct {
		response *agentapi.Drain
		want     bool
	}{
		{&agentapi.Drain{Drained: true, AsOf: 20}, true},
		{&agentapi.Drain{AsOf: 10}, true},
		{nil, true}, // after the agent's removal
		{&agentapi.Drain{AsOf: 30}, false},
		{&agentapi.Drain{Drained: true, AsOf: 20}, false},
	} {
		New(config.Default(), layout, slog.New(slog.DiscardHandler)).acceptDrain(step.response)
		if s, err := loadState(layout); err != nil || s.Drain.Drained != step.want {
			t.Errorf("response %d: the stored flag is %v (%v)", n, s.Drain.Drained, err)
		}
	}
}
