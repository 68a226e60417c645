package main

import (
	"fmt"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// TestReference generates docs/reference/ecpctl.md from the help texts.
func TestReference(t *testing.T) {
	t.Setenv("ECP_SERVER", "")
	t.Setenv("ECP_TENANT", "")
	root := newRoot()
	var out strings.Builder
	fmt.Fprintf(&out, "# ecpctl\n\n%s\n\nThese global flags apply to every command:\n\n```\n%s```\n", root.Long, root.PersistentFlags().FlagUsages())
	describe(&out, root)
	testkit.Generated(t, "../../docs/reference/ecpctl.md", out.String())
}

// describe writes a section for each command below one.
func describe(out *strings.Builder, parent *cobra.Command) {
	for _, c := range parent.Commands() {
		if c.Hidden || c.Annotations[cli.SameAs] != "" {
			continue
		}
		text := c.Long
		if text == "" {
			text = c.Short + "."
		}
		fmt.Fprintf(out, "\n## %s\n\n%s\n\n```\n%s\n", c.CommandPath(), text, c.UseLine())
		if flags := cli.FlagUsages(c); flags != "" {
			fmt.Fprintf(out, "\n%s", flags)
		}
		fmt.Fprintf(out, "```\n\n```\n%s\n```\n", unindent(c.Example))
		describe(out, c)
	}
}

func unindent(text string) string {
	return strings.ReplaceAll(strings.TrimPrefix(text, "  "), "\n  ", "\n")
}
