package main

import (
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
)

func TestTyposGetSuggestions(t *testing.T) {
	t.Parallel()
	s := newCanned(t)
	for line, want := range map[string]string{
		"tpo --fleet edge":    `"ecpctl top"`,
		"health":              `"ecpctl status"`,
		"doctor":              `"ecpctl status"`,
		"aply":                `"ecpctl apply"`,
		"Sites":               `"ecpctl sites"`,
		"agnets list":         `"ecpctl agents"`,
		"sources aply -f x":   `"ecpctl sources apply"`,
		"cert":                `"ecpctl certificates"`,
		"rollout stauts":      `"ecpctl rollout status"`,
		"cluster drian cp-0":  `"ecpctl cluster drain"`,
		"sites delte a.test":  `"ecpctl sites delete"`,
		"fleets rm edge":      `"ecpctl fleets delete"`,
		"secrets create shop": `"ecpctl secrets put"`,
		"create secret shop":  `"ecpctl secrets put"`,
		"show proxies":        `"ecpctl proxies list"`,
		"get httproutes":      `"ecpctl get documents"`,
		"get listeners":       `"ecpctl get resources"`,
		"get clusters":        `"ecpctl get resources" or "ecpctl cluster list"`,
		"drain":               `"ecpctl agents drain" or "ecpctl cluster drain"`,
		"certs revoke":        `"ecpctl certificates"`,
		"renew shop":          `"ecpctl certificates renew"`,
		"auth status":         `"ecpctl login" or "ecpctl whoami"`,
		"rollout status edge": "--fleet",
		"apply edge.yaml":     "--filename",
		"logs -w":             "--follow",
		"sites -n edge":       "--fleet or --tenant",
		"top --fleeet edge":   "--fleet",
		"top --tenatn acme":   "--tenant",
	} {
		ecpctl(t, s.url, "", strings.Fields(line)...).exits(cli.ExitUsage).complains("; did you mean " + want + "?")
	}
	for _, command := range []string{"cluster demote cp-1", "cluster drain cp-1", "sites delete a.test", "certificates renew shop", "agents undrain edge-1"} {
		ecpctl(t, s.url, "", strings.Fields(command+" --wait 30s")...).exits(cli.ExitUsage).complains("use --wait=30s")
	}
	for _, line := range []string{"frobnicate", "get things", "get list", "upgrades delete", "top --frob", "top -z"} {
		if r := ecpctl(t, s.url, "", strings.Fields(line)...).exits(cli.ExitUsage); strings.Contains(r.stderr, "did you mean") {
			t.Errorf("%s: %s", line, r.stderr)
		}
	}
}
