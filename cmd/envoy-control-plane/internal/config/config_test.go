package config

import (
	"encoding/base64"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/spf13/pflag"
)

// parse loads a configuration from arguments and an environment.
func parse(t *testing.T, env map[string]string, args ...string) (*Config, error) {
	t.Helper()
	c, flags := &Config{}, pflag.NewFlagSet("serve", pflag.ContinueOnError)
	c.Register(flags)
	if err := flags.Parse(args); err != nil {
		return nil, err
	}
	return c, c.Load(flags, func(k string) string { return env[k] })
}

func TestEverySettingIsAFlag(t *testing.T) {
	flags := pflag.NewFlagSet("serve", pflag.ContinueOnError)
	(&Config{}).Register(flags)
	for _, s := range Settings {
		if flags.Lookup(s.Flag) == nil {
			t.Errorf("no flag --%s for %s", s.Flag, s.Env)
		}
	}
	n := 0
	flags.VisitAll(func(*pflag.Flag) { n++ })
	if n != len(Settings)+1 { // --config has no variable
		t.Errorf("%d flags, %d settings", n, len(Settings))
	}
}

func TestVariablesOfBlueGreenDeployDoNotStopANode(t *testing.T) {
	inherited := map[string]string{"BIND_ADDR": "127.0.0.1", "SNAPSHOT": "blue.snapshot", "FROM_CLUSTER": "blue"}
	if _, err := parse(t, inherited); err != nil {
		t.Errorf("a node without the backup: %v", err)
	}
	c, err := parse(t, inherited, "--restore", "blue.snapshot")
	if err != nil || ClusterConfig(c).FromCluster != "blue" {
		t.Errorf("the node with the backup does not check its origin: %v", err)
	}

	_, asFlag := parse(t, inherited, "--from-cluster", "blue")
	_, alone := parse(t, map[string]string{"FROM_CLUSTER": "blue"})
	for _, err := range []error{asFlag, alone} {
		if err == nil || !strings.Contains(err.Error(), "requires --restore") {
			t.Errorf("an intended --from-cluster without --restore gives %v", err)
		}
	}
}

func TestFlagsWinOverEnvironmentOverFile(t *testing.T) {
	file := filepath.Join(t.TempDir(), "node.yaml")
	text := "node-id: file\nhttp-port: 1111\nxds-port: 2222\nraft-port: 3333\njoin: [a, 'b:7946']\nvoter: false\nstop-timeout: 7s\n"
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	env := map[string]string{"SERVER_PORT": "4444", "GRPC_PORT": "5555", "BIND_ADDR": "127.0.0.1", "INITIAL_MEMBERS": "x,y"}
	c, err := parse(t, env, "--config", file, "--xds-port", "6666")
	if err != nil {
		t.Fatal(err)
	}
	if c.NodeID != "file" || c.HTTPPort != 4444 || c.XDSPort != 6666 || c.RaftPort != 3333 || c.GossipPort != 7946 {
		t.Errorf("got %+v", c)
	}
	if strings.Join(c.join, " ") != "a b:7946" || strings.Join(c.initialMembers, " ") != "x y" || c.voter || c.StopTimeout != 7*time.Second {
		t.Errorf("got %+v", c)
	}
}

func TestDefaultsThatDependOnOthers(t *testing.T) {
	c, err := parse(t, map[string]string{"DATABASE_URL": "postgres://x/y"}, "--bind", "127.0.0.1")
	if err != nil {
		t.Fatal(err)
	}
	if c.bootstrapExpect != 1 || c.Advertise != "127.0.0.1" || c.DatabaseReadURL != "postgres://x/y" || c.NodeID != Hostname() {
		t.Errorf("got %+v", c)
	}
	c, err = parse(t, map[string]string{"DATABASE_URL": "none"}, "--insecure")
	if err != nil || !c.ArchiveOff || c.DatabaseURL != "" || c.DatabaseReadURL != "" {
		t.Errorf("got %+v, %v", c, err)
	}
	c, err = parse(t, nil, "--insecure", "--join", "seed")
	if err != nil {
		t.Fatal(err)
	}
	if c.bootstrapExpect != 0 || c.Advertise != Hostname() {
		t.Errorf("got %+v", c)
	}
	c, err = parse(t, nil, "--insecure", "--node-id", "cp-0", "--initial-members", "cp-0")
	if err != nil || c.bootstrapExpect != 1 {
		t.Errorf("got %+v, %v", c, err)
	}
}

// TestInitialMembersVote checks that nodes with the same settings know whether they vote.
func TestInitialMembersVote(t *testing.T) {
	env := map[string]string{"INSECURE": "true", "JOIN": "cp", "INITIAL_MEMBERS": "cp-0,cp-1,cp-2", "VOTER": "initial"}
	for id, want := range map[string]bool{"cp-0": true, "cp-2": true, "cp-3": false, "cp-20": false} {
		if c, err := parse(t, env, "--node-id", id); err != nil || c.voter != want {
			t.Errorf("%s votes: %v, want %v; %v", id, c.voter, want, err)
		}
	}
	for flag, want := range map[string]bool{"--voter": true, "--voter=false": false, "--voter=1": true} {
		if c, err := parse(t, nil, "--insecure", "--join", "cp", flag); err != nil || c.voter != want {
			t.Errorf("%s: %v, want %v; %v", flag, c.voter, want, err)
		}
	}
	for _, wrong := range []string{"--voter=maybe", "--voter=initial"} {
		if _, err := parse(t, nil, "--insecure", wrong); err == nil || !strings.Contains(err.Error(), "--voter") {
			t.Errorf("%s: %v", wrong, err)
		}
	}
}

func TestMembersStartWithoutDNSByDefault(t *testing.T) {
	for value, want := range map[string]bool{"": true, "false": false} {
		c, err := parse(t, map[string]string{"START_WITHOUT_DNS": value}, "--bind", "127.0.0.1")
		noError(t, err)
		if got := ClusterConfig(c).StartWithoutDNS; got != want {
			t.Errorf("START_WITHOUT_DNS=%s: got %t", value, got)
		}
	}
}

func TestEveryMistakeIsNamed(t *testing.T) {
	env := map[string]string{"SERVER_PORT": "eighty", "ARCHIVE_OVERFLOW": "drop"}
	_, err := parse(t, env, "--node-id", "a b", "--bind", "here", "--xds-port", "70000", "--raft-port", "7946",
		"--log-level", "loud", "--grafana-url", "grafana:3000", "--log-format", "xml", "--bootstrap-expect", "3", "--initial-members", "a,b",
		"--archive-replay-window", "0s", "--stop-timeout", "-1s", "--stale-after", "-1s", "--replace-after", "-1s", "--forget-after", "-1s", "--drain-time", "0s", "--xds-balance", "maybe", "--event-streams", "0",
		"--proxy-metrics", "a b", "--proxy-metrics-interval", "7s", "--proxy-metrics-retention", "-1s", "--proxy-metrics-max-gib", "-1",
		"--jwt-secret-file", "/nowhere", "--database-read-url", "x", "--advertise", "0.0.0.0", "--zone", strings.Repeat("z", 64), "--from-cluster", "c",
		"--secrets-key-file", "/nowhere/keys", "--proxy-grace", "-1s", "--proxy-retention", "-1s",
		"--backup-to", "s3://b?style=path", "--backup-every", "1ms", "--backup-keep", "-1", "--backup-keep-for", "-1s")
	if err == nil {
		t.Fatal("no error")
	}
	for _, want := range []string{
		"SERVER_PORT", "--archive-overflow", "--node-id", "--bind", "--xds-port: must be between 1 and 65535, got 70000", "--gossip-port: port 7946 is already used by --raft-port",
		"--log-level", "--grafana-url", "--log-format", "--bootstrap-expect: 3 nodes are expected, but --initial-members names 2", "--join: required so that the 3 nodes", "--archive-replay-window", "--stop-timeout", "--stale-after", "--replace-after", "--forget-after", "--drain-time", "--xds-balance", "--event-streams",
		"--proxy-metrics:", "--proxy-metrics-interval", "--proxy-metrics-retention", "--proxy-metrics-max-gib",
		"--jwt-secret-file", "--database-read-url", "--advertise", "--zone", "--from-cluster", "--secrets-key-file", "--proxy-grace", "--proxy-retention",
		"--backup-to: bucket \"b\"", "unknown parameter \"style\"", "--backup-every", "--backup-keep: must not be negative, got -1", "--backup-keep-for",
	} {
		if !strings.Contains(err.Error(), want) {
			t.Errorf("the error does not name %s:\n%v", want, err)
		}
	}
}

func TestNoAuthenticationBeyondLoopbackIsRefused(t *testing.T) {
	if _, err := parse(t, nil); err == nil || !strings.Contains(err.Error(), "--insecure") {
		t.Errorf("got %v", err)
	}
	for _, args := range [][]string{{"--insecure"}, {"--bind", "127.0.0.1"}, {"--bind", "::1"}} {
		if _, err := parse(t, nil, args...); err != nil {
			t.Errorf("%v: %v", args, err)
		}
	}
	strong, other := strings.Repeat("s", 32), strings.Repeat("t", 32)
	plaintext := map[string]string{"JWT_SECRET": strong, "PEER_TLS": "off", "XDS_TLS": "off"}
	if c, err := parse(t, plaintext); err != nil || string(c.Identity.JWTSecrets[0]) != strong {
		t.Errorf("got %v", err)
	}
	secret := filepath.Join(t.TempDir(), "secret")
	for text, secrets := range map[string]int{strong + "\n": 1, strong + "\n\n" + other: 2, "\n": 0, "short\n": 0} {
		if err := os.WriteFile(secret, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if c, err := parse(t, plaintext, "--jwt-secret-file", secret); (err == nil) != (secrets > 0) || err == nil && len(c.Identity.JWTSecrets) != secrets {
			t.Errorf("%q: %v", text, err)
		}
	}
	// What others can guess or read is refused where others are.
	if _, err := parse(t, map[string]string{"JWT_SECRET": "short"}, "--bind", "127.0.0.1"); err != nil {
		t.Error(err)
	}
	if err := errors.Join(os.WriteFile(secret, []byte(strong), 0o600), os.Chmod(secret, 0o644)); err != nil {
		t.Fatal(err)
	}
	if _, err := parse(t, nil, "--jwt-secret-file", secret); err == nil || !strings.Contains(err.Error(), "other users can read") {
		t.Errorf("got %v", err)
	}
	if c, err := parse(t, nil, "--jwt-secret-file", secret, "--bind", "127.0.0.1"); err != nil || len(c.Identity.Weak) != 1 {
		t.Errorf("got %v", err)
	}
}

func TestKeysOfSecrets(t *testing.T) {
	file := filepath.Join(t.TempDir(), "keys")
	for text, want := range map[string]string{
		base64.StdEncoding.EncodeToString(make([]byte, 32)) + "\n": "",
		"c2hvcnQ=\n": "line 1: the key must have 32 bytes, got 5", "\n": "no key",
	} {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		c, err := parse(t, map[string]string{"SECRETS_KEY_FILE": file}, "--bind", "127.0.0.1")
		switch {
		case want == "" && (err != nil || c.Keys == nil):
			t.Errorf("%q: %v", text, err)
		case want != "" && (err == nil || !strings.Contains(err.Error(), want)):
			t.Errorf("%q: %v, want %q", text, err, want)
		}
	}
}

func TestConfigFileMistakes(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{"unknown.yaml": "nodeid: x", "broken.yaml": "a: ["} {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := parse(t, nil, "--config", path); err == nil {
			t.Errorf("%s passed", name)
		}
	}
	if _, err := parse(t, nil, "--config", filepath.Join(dir, "absent")); err == nil {
		t.Error("an absent file passed")
	}
}

func TestBackupSettings(t *testing.T) {
	c, err := parse(t, map[string]string{"BACKUP_TO": "s3://backups/prod"}, "--insecure", "--backup-keep-for", "24h")
	if err != nil || c.BackupTarget.String() != "s3://backups/prod/" || c.BackupEvery != time.Hour || c.BackupKeep != 30 || c.BackupKeepFor != 24*time.Hour {
		t.Errorf("%+v, %v", c, err)
	}
	if c, err := parse(t, nil, "--insecure", "--backup-to", "none"); err != nil || c.BackupTarget != nil {
		t.Errorf("%+v, %v", c, err)
	}
	if _, err := parse(t, nil, "--insecure", "--backup-keep", "0", "--backup-keep-for", "1h"); err == nil || !strings.Contains(err.Error(), "--backup-keep-for") {
		t.Errorf("%v", err)
	}
}

// TestSecretsBeyondLoopback: proxies are not authenticated, so a node does not offer strangers private keys by
// default.
func TestSecretsBeyondLoopback(t *testing.T) {
	file := filepath.Join(t.TempDir(), "keys")
	if err := os.WriteFile(file, []byte(base64.StdEncoding.EncodeToString(make([]byte, 32))), 0o600); err != nil {
		t.Fatal(err)
	}
	env := map[string]string{"SECRETS_KEY_FILE": file, "JWT_SECRET": strings.Repeat("s", 32), "PEER_TLS": "off", "XDS_TLS": "off"}
	if _, err := parse(t, env); err == nil || !strings.Contains(err.Error(), "--insecure-xds") {
		t.Errorf("got %v", err)
	}
	for _, args := range [][]string{{"--insecure-xds"}, {"--bind", "127.0.0.1"}} {
		if _, err := parse(t, env, args...); err != nil {
			t.Errorf("%v: %v", args, err)
		}
	}
	env["INSECURE_XDS"] = "true"
	if _, err := parse(t, env); err != nil {
		t.Error(err)
	}
}
