//go:build full && linux

package xds

import (
	"os/exec"
	"strings"
	"testing"
)

func TestProbeCausesOnOldestEnvoy(t *testing.T) {
	paths, err := exec.CommandContext(t.Context(), "python3", "../internal/tools/fetch_envoy.py", "--all").Output()
	check(t, err)
	checkProbeCauses(t, strings.Fields(string(paths))[0], true)
}
