package config

import (
	"fmt"

	"github.com/org/envoy-control-plane/cluster/backup"
)

const (
	// noBackups is the value of --backup-to that turns backups off.
	noBackups = "none"
	// dailyBackups is the number of days for which one backup a day is kept without --backup-keep.
	dailyBackups = 14
)

// readBackups parses --backup-to, and sets the defaults.
func (c *Config) readBackups(getenv func(string) string) []error {
	if _, given := c.Given["backup-keep"]; !given {
		c.BackupKeepDays = dailyBackups
	}
	switch c.backupTo {
	case noBackups:
	case "":
		c.BackupTarget = backup.DefaultTarget(c.DataDir, getenv("STATE_DIRECTORY"))
	default:
		target, err := backup.ParseTarget(c.backupTo)
		if err != nil {
			return []error{fmt.Errorf("--backup-to: %w", err)}
		}
		c.BackupTarget = target
	}
	return nil
}

// DefaultBackups reports whether the node backs up to its own default directory.
func (c *Config) DefaultBackups() bool { return c.backupTo == "" }

// backupSettings describes the scheduled backups, so that the nodes can compare them. It is empty without any.
func (c *Config) backupSettings() string {
	if c.BackupTarget == nil {
		return ""
	}
	target := c.BackupTarget.String()
	if c.DefaultBackups() {
		target = "the default directory" // its path may differ between nodes
	}
	text := fmt.Sprintf("to %s every %s, keeping %d for %s", target, c.BackupEvery, c.BackupKeep, c.BackupKeepFor)
	if c.BackupKeepDays > 0 {
		text += fmt.Sprintf(", and one a day for %d days", c.BackupKeepDays)
	}
	return text
}
