package config

import "testing"

func TestDefaultBackups(t *testing.T) {
	load := func(env map[string]string, args ...string) *Config {
		t.Helper()
		c, err := parse(t, env, append(args, "--insecure")...)
		if err != nil {
			t.Fatal(err)
		}
		return c
	}
	const unit = "/var/lib/envoy-control-plane-backups"
	plain := load(nil, "--data-dir", "/data")
	service := load(map[string]string{"STATE_DIRECTORY": "/var/lib/envoy-control-plane:" + unit})
	otherService := load(map[string]string{"STATE_DIRECTORY": "/var/lib/other"}, "--data-dir", "/d")
	for want, c := range map[string]*Config{"/data/scheduled-backups": plain, unit: service, "/d/scheduled-backups": otherService} {
		if c.BackupTarget.String() != want || c.BackupKeepDays != 14 {
			t.Errorf("backups go to %s for %d days, want %s", c.BackupTarget, c.BackupKeepDays, want)
		}
		if c.backupSettings() != plain.backupSettings() {
			t.Errorf("%q differs from %q", c.backupSettings(), plain.backupSettings())
		}
	}
	for _, c := range []*Config{load(nil, "--backup-keep", "30"), load(map[string]string{"BACKUP_KEEP": "30"})} {
		if c.BackupKeepDays != 0 || c.backupSettings() == plain.backupSettings() {
			t.Errorf("with --backup-keep: %s", c.backupSettings())
		}
	}
}
