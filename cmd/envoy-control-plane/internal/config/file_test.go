package config

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/pflag"
)

// runConfig runs the config command on a file in the current directory. It returns the effective
// settings and the standard error output.
func runConfig(t *testing.T, text string, args ...string) (values map[string]string, stderr string) {
	t.Helper()
	if err := os.WriteFile("node.yaml", []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	var out, errs strings.Builder
	execute(append([]string{"--config", "node.yaml", "--bind", "127.0.0.1"}, args...), &out, &errs)
	values = map[string]string{}
	for line := range strings.Lines(out.String()) {
		if fields := strings.Fields(line); len(fields) == 3 {
			values[fields[0]] = fields[2]
		}
	}
	return values, errs.String()
}

// wantValues checks settings, given as space-separated NAME=VALUE pairs.
func wantValues(t *testing.T, got map[string]string, want string) {
	t.Helper()
	for pair := range strings.FieldsSeq(want) {
		if name, value, _ := strings.Cut(pair, "="); got[name] != value {
			t.Errorf("%s is %q, want %q", name, got[name], value)
		}
	}
}

func TestConfigFileValuesHaveTheSettingsType(t *testing.T) {
	t.Chdir(t.TempDir())
	for text, want := range map[string]string{
		"peer-tls: off\nxds-tls: off\nxds-balance: off": "peer-tls=off xds-tls=off xds-balance=off",
		"xds-balance: on":                             "xds-balance=on",
		"zone: no":                                    "zone=no",
		"zone: 01\nnode-id: 1.10":                     "zone=01 node-id=1.10",
		"zone: 1e3\ndata-dir: 0x10":                   "zone=1e3 data-dir=0x10",
		"zone: 2026-01-02":                            "zone=2026-01-02",
		"zone: 'null'":                                "zone=null",
		"jwt-audience: 123456789012345678901":         "jwt-audience=123456789012345678901",
		"data-dir:\nzone: ~\nhttp-port:\ninsecure:":   "data-dir=./data zone=- http-port=8080 insecure=false",
		"join:\n  - 010\n  -\n  - no":                 "join=010,no",
		"join: []":                                    "join=-",
		"join: a\ninsecure: yes\nvoter: off":          "insecure=true voter=false",
		"state-budget: 1e3\ncaller-rate: 1_000":       "state-budget=1000 caller-rate=1000",
		"stale-after: 0":                              "stale-after=0s",
		"node-id: &id 007\nzone: *id":                 "node-id=007 zone=007",
		"<<: {zone: 01, node-id: a}\nnode-id: b":      "zone=01 node-id=b",
		"\ufeff---\r\nzone:\t01 # rack\r\n---\r\n":    "zone=01",
		"{\n\t\"zone\": 1.0,\n\t\"restore\": null\n}": "zone=1.0 restore=-",
		"# nothing\n":                                 "data-dir=./data",
	} {
		t.Run(text, func(t *testing.T) {
			got, stderr := runConfig(t, text)
			wantValues(t, got, want)
			if stderr != "" {
				t.Error(stderr)
			}
		})
	}
	got, _ := runConfig(t, "jwks-claims: {role: 01}")
	wantValues(t, got, "jwks-claims=role=01")
}

func TestConfigFileMessagesNameTheCause(t *testing.T) {
	t.Chdir(t.TempDir())
	for text, want := range map[string]string{
		"{\n\"zone\": \"a\"\n\"node-id\": \"b\"\n}":      `node.yaml: line 3: invalid JSON: invalid character '"' after object key:value pair`,
		"\ufeff{\r\n\"zone\": \"a\",\r\n\"join\": [\r\n": "line 3: invalid JSON: unexpected end of JSON input",
		"join:\n\t- a":          "line 2 is indented with a tab",
		"zone: a\nNode_ID: b":   `line 2: unknown setting "Node_ID"; did you mean "node-id"?`,
		"SERVER_PORT: 1":        `did you mean "http-port"?`,
		"zone: {a: b}":          "line 1: zone: expected a value or a list, not a mapping",
		"\nzone=a":              `line 2: expected settings in the form "name: value"`,
		"zone: &a [*a]":         "contains itself",
		"http-port: no":         "config file: http-port",
		"zone: a\nzone: b":      "warning: config file: line 2 overrides zone from line 1",
		"zone: a\n---\njoin: b": "warning: config file: only the first YAML document is read",
	} {
		if _, stderr := runConfig(t, text); !strings.Contains(stderr, want) {
			t.Errorf("%q: got %q, want %q", text, stderr, want)
		}
	}
}

func TestConfigFileEncodings(t *testing.T) {
	t.Chdir(t.TempDir())
	wide := func(ascii string) string { return strings.Join(strings.Split(ascii, ""), "\x00") + "\x00" }
	for _, c := range []struct{ text, want string }{
		{"zone: a\n# Z\xfcrich\n", "node.yaml: line 2: the text is not UTF-8: save it as UTF-8"},
		{"{\n\"zone\": \"Z\xfcrich\"}", "node.yaml: line 2: the text is not UTF-8: save it as UTF-8"},
		{wide("zone: a\n"), "node.yaml: the file has NUL bytes"},
		{"zone: a\n" + wide("node-id: b\n"), "node.yaml: the file has NUL bytes"},
		{"\xff\xfe" + wide("join:\r\n\t- a"), "line 2 is indented with a tab"},
	} {
		if _, stderr := runConfig(t, c.text); !strings.Contains(stderr, c.want) {
			t.Errorf("%q: got %q, want %q", c.text, stderr, c.want)
		}
	}
	got, _ := runConfig(t, "\xff\xfe"+wide("zone: a\r\n"))
	wantValues(t, got, "zone=a")
}

func TestConfigFileFromAWebPage(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, c := range []struct{ text, want string }{
		{"```yaml\nzone: a\n```\n", "line 1: this is a Markdown code fence"},
		{"zone: a\r\n~~~\r\n", "line 2: this is a Markdown code fence"},
		{"zone:\u00a0a", "line 1: found a no-break space"},
		{"zone: a\n\u00a0node-id: b", "line 2: found a no-break space"},
		{"join:\n\u00a0\u00a0- a\n", "line 2: found a no-break space"},
		{"zone: a\u00a0", "line 1: found a no-break space"},
		{"http-port: \u00a08080", "line 1: found a no-break space"},
	} {
		if _, stderr := runConfig(t, c.text); !strings.Contains(stderr, c.want) {
			t.Errorf("%q: got %q, want %q", c.text, stderr, c.want)
		}
	}
	for _, text := range []string{"data-dir: a\u00a0b", "data-dir: 'a\u00a0'", "zoen: a # rack\u00a01"} {
		if _, stderr := runConfig(t, text); strings.Contains(stderr, "no-break") {
			t.Errorf("%q: %s", text, stderr)
		}
	}
}

func TestMisreadIdentityIsKept(t *testing.T) {
	const members = "node-id: 01\ninitial-members: [01, 02, 03]\njoin: a\nvoter: initial"
	for name, c := range map[string]struct {
		text, dir, id string // the file, and the directory and ID of the existing node
		args          []string
		want, warning string
	}{
		"empty directory":   {text: "data-dir:", dir: "<nil>", id: "a", want: "data-dir=<nil>", warning: `data-dir: "<nil>"`},
		"directory and ID":  {text: "data-dir: 01\nnode-id: no", dir: "1", id: "false", want: "data-dir=1 node-id=false", warning: `node-id: "false"`},
		"initial members":   {text: members, dir: "data", id: "1", want: "node-id=1 voter=true", warning: `initial-members: "1,2,3"`},
		"new node":          {text: members, dir: "data", id: "01", want: "node-id=01 voter=true"},
		"another node's ID": {text: "node-id: 01", dir: "data", id: "2", want: "node-id=01"},
		"no old directory":  {text: "data-dir: 01", dir: "01", id: "a", want: "data-dir=01"},
		"flag":              {text: "data-dir:", dir: "<nil>", id: "a", args: []string{"--data-dir", "x"}, want: "data-dir=x"},
		"corrected file":    {text: `data-dir: "<nil>"`, dir: "<nil>", id: "a", want: "data-dir=<nil>"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Chdir(t.TempDir())
			identity := fmt.Appendf(nil, `{"nodeId": %q, "incarnation": "0123456789"}`, c.id)
			if err := errors.Join(os.Mkdir(c.dir, 0o700), os.WriteFile(filepath.Join(c.dir, "node.json"), identity, 0o600)); err != nil {
				t.Fatal(err)
			}
			got, stderr := runConfig(t, c.text, c.args...)
			wantValues(t, got, c.want)
			if !strings.Contains(stderr, c.warning) || c.warning == "" && stderr != "" {
				t.Errorf("got %q, want the warning %q", stderr, c.warning)
			}
		})
	}
}

func FuzzConfigFile(f *testing.F) {
	for _, seed := range []string{
		"zone: 01\njoin: [a, ~]", `{"zone": "a" "b"}`, "<<: [&a {zone: b}, *a]", "jwks-claims: {a: }\n---\nb",
		"zone: Z\xfcrich", "\xff\xfe{\x00\"\x00a", "z\x00:\x00",
	} {
		f.Add([]byte(seed))
	}
	flags := pflag.NewFlagSet("serve", pflag.ContinueOnError)
	(&Config{}).Register(flags)
	f.Fuzz(func(t *testing.T, raw []byte) {
		if file, wrong := ParseFile(raw, flags); file == nil && len(wrong) == 0 {
			t.Error("neither settings nor an error")
		}
	})
}
