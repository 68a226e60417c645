package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
	"github.com/org/envoy-control-plane/internal/envoy/envoyfile"
)

// TestFleetsOfSecrets: they stay as they are until --fleets names others, also when apply writes the secret.
func TestFleetsOfSecrets(t *testing.T) {
	t.Parallel()
	s, _ := startAPI(t, "")
	secret := func(text string) string {
		return `{"@type": ` + envoyfile.TypeSecret + `, name: ca, generic_secret: {secret: {inline_string: ` + text + `}}}`
	}
	for i, step := range []struct{ line, fleets string }{
		{"secrets put -f - --fleets edge,mesh", "edge,mesh"},
		{"secrets put -f -", "edge,mesh"},
		{"apply -f -", "edge,mesh"},
		{"secrets put -f - --fleets *", "all"},
		{"secrets put -f -", "all"},
	} {
		ecpctl(t, s, secret(strings.Repeat("x", i+1)), strings.Fields(step.line)...).exits(cli.ExitDone)
		r := ecpctl(t, s, "", "secrets", "list").exits(cli.ExitDone)
		lines := strings.Split(strings.TrimSpace(r.out), "\n")
		if head, row := strings.Fields(lines[0]), strings.Fields(lines[1]); head[len(head)-1] != "FLEETS" || row[len(row)-1] != step.fleets {
			t.Errorf("after %s, want %s:\n%s", step.line, step.fleets, r.out)
		}
	}
}

func TestSecretFromFiles(t *testing.T) {
	t.Parallel()
	s, _ := startAPI(t, "")
	file := func(key, text string) string {
		path := filepath.Join(t.TempDir(), "value")
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return "--from-file=" + key + "=" + path
	}
	ecpctl(t, s, "", "secrets", "put", "sso", file("client-id", "wiki\r\n"), file("client-secret", "hunter2\n")).exits(cli.ExitDone)
	for command, want := range map[string]string{
		"get sso": "KEY VALUE client-id wiki client-secret (hidden)", "list": "sso generic_secret(client-id,client-secret)",
	} {
		r := ecpctl(t, s, "", strings.Fields("secrets "+command)...).exits(cli.ExitDone)
		if !strings.Contains(strings.Join(strings.Fields(r.out), " "), want) {
			t.Errorf("secrets %s does not show %q:\n%s", command, want, r.out)
		}
	}
	for want, flags := range map[string][]string{
		"line 2 has no valid {SHA} hash": {file(".htpasswd", "# staff\nann:$2y$05$hunter2\n")},
		"has no users":                   {file(".htpasswd", "# staff\n")},
		"a and b have the same value":    {file("a", "hunter2"), file("b", "hunter2\n")},
		"the value is empty":             {file("a", "\n")},
		"the key a twice":                {file("a", "x"), file("a", "y")},
		"cannot be combined":             {file("a", "x"), "--cert=x"},
	} {
		r := ecpctl(t, s, "", append([]string{"secrets", "put", "bad"}, flags...)...)
		if !strings.Contains(r.stderr, want) || strings.Contains(r.stderr, "hunter2") {
			t.Errorf("got %q, want %q", r.stderr, want)
		}
	}
}
