package gateway

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/internal/launch"
)

func TestBootstrapExample(t *testing.T) {
	f := startEdgeProxy(t, "example", "")
	f.change(t, f.update(httpGateway+publicAndAdmin))
	f.check(t, call{url: "http://x.test/", want: "a"})
	stats := f.admin(t, "/stats?filter=^overload")
	for _, want := range []string{"fixed_heap.pressure", "stop_accepting_requests.active: 0", "global_downstream_max_connections"} {
		if !strings.Contains(stats, want) {
			t.Errorf("Envoy's statistics lack %s:\n%s", want, stats)
		}
	}
}

// startEdgeProxy starts an Envoy in a new fleet, with the bootstrap example merged in.
func startEdgeProxy(t *testing.T, name, envoyBin string) *fleet {
	t.Helper()
	f := newFleet(t, name, nil)
	text := output(t, filepath.Join(bin, "ecpctl"), "--server", cluster.URLs()[0],
		"bootstrap", name, "--fleet", name, "--merge", "../../../deploy/examples/recipes/bootstrap.yaml")
	var err error
	f.envoy, err = startProxy(t.Context(), name, launch.EnvoyOptions{Bin: envoyBin, Bootstrap: []byte(text), Dir: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(f.envoy.Kill)
	return f
}

func output(t *testing.T, program string, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), program, args...)
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v", cmd, err)
	}
	return string(out)
}
