//go:build full

package e2e

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
)

// teamFile returns the site file of a team, with the sites 0 to count-1 below its domain.
func teamFile(team, count int) string {
	text := fmt.Sprintf("only: ['*.team%d.test']\ntrusted-proxies: 10.0.0.0/8\nsites:\n", team)
	for i := range count {
		text += fmt.Sprintf("  s%d.team%d.test: {targets: 10.0.%[2]d.%[1]d:80, no-tls: true}\n", i, team)
	}
	return text
}

// TestTeamsShareAFleet applies site files with disjoint keys only, first in turns and then at the same time
// through different nodes. Each pruning run must leave the other files without drift.
func TestTeamsShareAFleet(t *testing.T) {
	c := startCluster(t, 3, "")
	apply := strings.Fields("sites apply -f - --fleet edge --prune")
	hasNoDrift := func(team, count int) {
		t.Helper()
		out := c.ecpctl(0, teamFile(team, count), strings.Fields("sites diff -f - --fleet edge --prune --exit-code")...)
		if strings.Contains(out, "does not list") {
			t.Errorf("team %d hears of other sites: %s", team, out)
		}
	}
	counts := []int{2, 2}
	c.ecpctl(0, teamFile(1, counts[1]), apply...)
	for turn, count := range []int{3, 4, 2, 3, 1, 2} {
		team := turn % 2
		counts[team] = count
		c.ecpctl(0, teamFile(team, count), apply...)
		hasNoDrift(0, counts[0])
		hasNoDrift(1, counts[1])
	}

	const teams = 30
	var group sync.WaitGroup
	for team := range teams {
		group.Go(func() {
			for _, count := range []int{3, 1, 2} {
				// With --force, no guard can stand in for the key.
				args := slices.Concat(apply, []string{"--force", "--server", c.urls[team%len(c.urls)]})
				cmd := exec.CommandContext(t.Context(), filepath.Join(bin, "ecpctl"), args...)
				cmd.Stdin = strings.NewReader(teamFile(team, count))
				if out, err := cmd.CombinedOutput(); err != nil {
					t.Errorf("team %d with %d sites: %v\n%s", team, count, err, out)
				}
			}
		})
	}
	group.Wait()
	for team := range teams {
		hasNoDrift(team, 2)
	}
}
