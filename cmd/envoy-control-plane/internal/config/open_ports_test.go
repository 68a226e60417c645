package config

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

func TestTLSModesAreRequiredBeyondLoopback(t *testing.T) {
	env := map[string]string{"JWT_SECRET": strings.Repeat("s", 32)}
	for args, want := range map[string][]string{
		"":                 {"--peer-tls and --xds-tls: required", "(PEER_TLS=off XDS_TLS=off)"},
		"--bind 192.0.2.1": {"--peer-tls and --xds-tls: required", "192.0.2.1"},
		"--insecure-xds":   {"--peer-tls and --xds-tls: required"},
		"--peer-tls off":   {"--xds-tls: required", "(XDS_TLS=off)"},
		"--xds-tls off":    {"--peer-tls: required", "(PEER_TLS=off)"},
	} {
		_, err := parse(t, env, strings.Fields(args)...)
		for _, text := range append(want, "envoy-control-plane init", `"only"`, `"off"`) {
			if err == nil || !strings.Contains(err.Error(), text) {
				t.Errorf("%q: got %v, want %q", args, err, text)
			}
		}
	}
}

func TestOpenPorts(t *testing.T) {
	file := filepath.Join(t.TempDir(), "node.yaml")
	noError(t, os.WriteFile(file, []byte("peer-tls: off\nxds-tls: off\n"), 0o600))
	secret := strings.Repeat("s", 32)
	cas := " --node-id n1 --pki-dir " + newCAs(t)
	for _, c := range []struct{ secret, args, want string }{
		{"", "--bind 127.0.0.1", ""},
		{"", "--bind ::1 --peer-tls off --xds-tls off", ""},
		{"", "--insecure", "8080 7000 18000"},
		{"", "--insecure --peer-tls only --xds-tls only" + cas, "8080"},
		{secret, "--insecure", "7000 18000"},
		{secret, "--peer-tls off --xds-tls off --raft-port 7001", "7001 18000"},
		{secret, "--config " + file, "7000 18000"},
		{secret, "--peer-tls off --xds-tls only" + cas, "7000"},
		{secret, "--peer-tls accept --xds-tls accept" + cas, ""},
		{secret, "--peer-tls dial --xds-tls accept" + cas, ""},
		{secret, "--peer-tls only --xds-tls only" + cas, ""},
	} {
		node, err := parse(t, map[string]string{"JWT_SECRET": c.secret}, strings.Fields(c.args)...)
		noError(t, err)
		note := node.OpenPorts()
		ports := strings.Join(regexp.MustCompile(`\d+`).FindAllString(note, -1), " ")
		if ports != c.want || (note == "") != (c.want == "") {
			t.Errorf("%s: got %q, want the ports %q", c.args, note, c.want)
		}
	}
}
