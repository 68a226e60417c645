package config

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// execute runs the config command, and returns the exit code that main would.
func execute(args []string, stdout, stderr io.Writer) int {
	cmd := Command()
	cmd.SilenceUsage = true
	cmd.SetArgs(args)
	cmd.SetOut(stdout)
	cmd.SetErr(stderr)
	switch err := cmd.Execute(); {
	case err == nil:
		return 0
	case errors.As(err, &UsageError{}):
		return 2
	}
	return 1
}

// printConfig runs config with arguments and returns what it prints, by setting.
func printConfig(t *testing.T, code int, args ...string) (found map[string]printedSetting, stderr string) {
	t.Helper()
	var out, errs bytes.Buffer
	if got := execute(append([]string{"-o", "json"}, args...), &out, &errs); got != code {
		t.Fatalf("%v: exit code %d, want %d: %s", args, got, code, errs.String())
	}
	var all struct{ Settings []printedSetting }
	if err := json.Unmarshal(out.Bytes(), &all); err != nil {
		t.Fatalf("%v: %v in %s", args, err, out.String())
	}
	found = map[string]printedSetting{}
	for _, s := range all.Settings {
		found[s.Name] = s
	}
	if len(found) != len(Settings)+1 { // JWT_SECRET has no flag
		t.Errorf("%v: it prints %d settings of %d", args, len(found), len(Settings)+1)
	}
	return found, errs.String()
}

// TestPrintedSettings: they say what holds, and where it comes from.
func TestPrintedSettings(t *testing.T) {
	file := filepath.Join(t.TempDir(), "node.yaml")
	if err := os.WriteFile(file, []byte("join: [a, 'b:7946']\ninitial-members: [n1, n2]\nvoter: initial\nraft-port: 7001\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("SERVER_PORT", "8081")
	t.Setenv("RAFT_PORT", "7002")
	args := []string{"--config", file, "--bind", "127.0.0.1", "--node-id", "n1", "--database-url", "none", "--jwt-issuer", "me"}
	found, _ := printConfig(t, 0, args...)
	for name, want := range map[string]printedSetting{
		"bind":              {Value: "127.0.0.1", Source: "flag"},
		"http-port":         {Value: "8081", Source: "environment"},
		"raft-port":         {Value: "7002", Source: "environment"},
		"xds-port":          {Value: "18000", Source: "default"},
		"join":              {Value: "a,b:7946", Source: "file"},
		"voter":             {Value: "true", Source: "file"},
		"advertise":         {Value: "127.0.0.1", Source: "default"},
		"bootstrap-expect":  {Value: "0", Source: "default"},
		"database-url":      {Value: "none", Source: "flag"},
		"database-read-url": {Value: "", Source: "default"},
		"jwks-issuer":       {Value: "me", Source: "default"},
		"proxy-metrics":     {Value: "none", Source: "default"}, // they would be in the database
		"JWT_SECRET":        {Value: "not set", Source: "default"},
	} {
		if got := found[name]; got.Value != want.Value || got.Source != want.Source {
			t.Errorf("%s is %+v, want %+v", name, got, want)
		}
	}
	var out, errs bytes.Buffer
	if code := execute(args, &out, &errs); code != 0 {
		t.Fatalf("exit code %d: %s", code, errs.String())
	}
	says(t, strings.Join(strings.Fields(out.String()), " "), "http-port SERVER_PORT 8081", "join "+file+" a,b:7946", "xds-port default 18000", "bind flag 127.0.0.1")
}

// TestPrintedSettingsHaveNoSecrets: neither passwords in URLs nor the secret of tokens.
func TestPrintedSettingsHaveNoSecrets(t *testing.T) {
	t.Setenv("JWT_SECRET", strings.Repeat("hidden", 6))
	for url, want := range map[string]string{
		"postgres://ecp:hidden@db:5432/ecp?sslmode=require":      "postgres://ecp:xxxxx@db:5432/ecp?sslmode=require",
		"postgres://ecp@db/ecp?pass%77ord=hidden&sslmode=prefer": "postgres://ecp@db/ecp?password=xxxxx&sslmode=prefer",
		"host=db user=ecp password='hid\\'den hidden'":           "set",
		"application_name=/x/y host=db password=://hidden":       "set",
		"postgres://ecp:12/hidden@db/ecp":                        "set", // the slash ends the host
		"postgres://ecp:12?hidden@db/ecp":                        "set",
	} {
		// The default node ID is the hostname, which may contain any text.
		found, stderr := printConfig(t, 0, "--bind", "127.0.0.1", "--node-id", "n1", "--database-url", url,
			"--jwks-url", "https://u:hidden@idp/keys?appid=1&client_secret=hidden", "--jwks-issuer", "idp", "--jwks-audience", "ecp")
		if got := found["database-url"].Value; got != want || found["database-read-url"].Value != want {
			t.Errorf("%s is printed as %s, want %s", url, got, want)
		}
		all, err := json.Marshal(found)
		if err != nil || strings.Contains(string(all)+stderr, "hid") {
			t.Errorf("there is a secret in %s%s: %v", all, stderr, err)
		}
		if found["JWT_SECRET"].Value != "set" || !strings.Contains(found["jwks-url"].Value, "appid=1") {
			t.Errorf("got %s", all)
		}
	}
}

// TestPrintedSettingsThatAreWrong end with the code and the mistakes of serve, and are printed too.
func TestPrintedSettingsThatAreWrong(t *testing.T) {
	t.Setenv("SERVER_PORT", "eighty")
	found, stderr := printConfig(t, 2)
	says(t, stderr, "SERVER_PORT", "--bind: 0.0.0.0 is reachable from other hosts")
	if got := found["http-port"]; got.Value != "eighty" || got.Source != "environment" {
		t.Errorf("http-port is %+v", got)
	}
}

// says checks that a text has all parts.
func says(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("%q is not in:\n%s", part, text)
		}
	}
}
