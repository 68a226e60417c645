//go:build full

package gateway

import (
	"strings"
	"testing"
)

// TestOldestEnvoy checks that the oldest supported Envoy accepts every scenario. Its bootstrap has
// the example settings for an edge proxy.
func TestOldestEnvoy(t *testing.T) {
	f := startEdgeProxy(t, "oldest", oldestEnvoy(t))
	for _, s := range allScenarios() {
		t.Run(s.name, func(t *testing.T) {
			f := newFleet(t, f.name, f.envoy)
			f.change(t, f.replacement(s))
		})
	}
	// Versions differ in how they normalize paths.
	runOn(t, f.name, f.envoy, pathScenarios())
}

func oldestEnvoy(t *testing.T) string {
	return strings.Fields(output(t, "python3", "../../tools/fetch_envoy.py", "--all"))[0]
}
