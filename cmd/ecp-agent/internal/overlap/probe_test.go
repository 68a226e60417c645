package overlap

import (
	"slices"
	"testing"
)

func TestInspectIgnoresProbes(t *testing.T) {
	envoy := fakeAdmin{pages: map[string]string{"/config_dump?resource=dynamic_listeners": `{"configs": [
		{"name": "ecp_probe", "active_state": {"listener": {"name": "ecp_probe", "address": {"socket_address": {}}}}},
		{"name": "ecp_probe_tmp_a", "active_state": {"listener": {"name": "ecp_probe_tmp_a", "address": {"pipe": {"path": "@a"}}}}}
	]}`}}
	baseline, obstacles, err := Inspect(t.Context(), envoy)
	if err != nil || len(obstacles) > 0 || !slices.Equal(baseline.Listeners, []string{"ecp_probe"}) {
		t.Errorf("got %v, %q, %v; want only the user's listener", baseline, obstacles, err)
	}
}
