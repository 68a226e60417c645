package setup

import (
	"fmt"
	"os"

	"github.com/org/envoy-control-plane/cmd/envoy-control-plane/internal/config"
	"github.com/org/envoy-control-plane/cmd/internal/advice"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/restore"
)

// checkBackup verifies a backup with the node's keys.
func checkBackup(path string, c *config.Config) (*fsm.Backup, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	b, err := fsm.ReadBackup(f)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	if c.Keys != nil {
		if reason := b.Untrusted(c.Keys); reason != "" {
			return nil, fmt.Errorf("%s: %s; check that %s is the old cluster's, and append retired/secrets-key to it "+
				"if the backup is older than a key rotation", path, reason, c.SecretsKeyFile)
		}
	}
	return b, nil
}

// warnOfPausedFleets names the fleets whose rollout is paused in a restored cluster.
func (m *machine) warnOfPausedFleets(b *fsm.Backup) {
	for _, f := range restore.PausedFleets(b.State) {
		m.sayf("Warning: %s", advice.PausedFleet(f))
	}
}
