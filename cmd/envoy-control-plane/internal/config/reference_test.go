package config

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"github.com/org/envoy-control-plane/archive/rollup"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// TestSettingsReference makes docs/reference/settings.md of the flags of serve.
func TestSettingsReference(t *testing.T) {
	flags := pflag.NewFlagSet("serve", pflag.ContinueOnError)
	(&Config{}).Register(flags)
	var out strings.Builder
	out.WriteString("# Settings of `envoy-control-plane serve`\n\n" +
		"Each setting can be given as a flag, an environment variable, or a key in the `--config` YAML file (the flag name without `--`).\n" +
		"Flags override environment variables, which override the file.\n\n" +
		"| flag | environment | default | meaning |\n| --- | --- | --- | --- |\n")
	defaultText := regexp.MustCompile(` \(default: (.*)\)$`)
	flagName := regexp.MustCompile(`--[a-z-]+`)
	for _, s := range Settings {
		f := flags.Lookup(s.Flag)
		text := strings.TrimSuffix(f.Usage, " ["+s.Env+"]")
		value := strings.ReplaceAll(strings.ReplaceAll(f.DefValue, "m0s", "m"), "h0m", "h")
		if m := defaultText.FindStringSubmatch(text); m != nil {
			text, value = strings.TrimSuffix(text, m[0]), m[1]
		} else if value != "" && value != "[]" {
			value = "`" + value + "`"
		} else {
			value = "none"
		}
		fmt.Fprintf(&out, "| `--%s` | `%s` | %s | %s |\n", s.Flag, s.Env,
			flagName.ReplaceAllString(value, "`$0`"), flagName.ReplaceAllString(text, "`$0`"))
	}
	out.WriteString("\n## Metrics of proxies\n\nBy default, `--proxy-metrics` stores these Envoy metrics:\n\n")
	for _, name := range rollup.DefaultAllow() {
		fmt.Fprintf(&out, "- `%s`\n", name)
	}
	testkit.Generated(t, "../../../../docs/reference/settings.md", out.String())
}
