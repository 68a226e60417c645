package change

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
	"github.com/org/envoy-control-plane/cmd/internal/printable"
)

// DiffCommand returns the command "ecpctl diff".
func DiffCommand(env *cli.Env) *cobra.Command {
	// force shows the differences even if apply would reject them.
	f := &Flags{diff: true, DryRun: true, Force: true}
	cmd := &cobra.Command{
		Use:   "diff [--fleet FLEET] [-f FILE|DIR|- | FROM [TO]]",
		Short: "Compare files with a fleet, or compare two revisions",
		Long: `With -f, show the changes that "ecpctl apply" would make with the same files. Without -f, compare
revision FROM with revision TO. TO defaults to the current revision, and FROM to the previous one.
Revision 0 is the empty fleet. Changed Gateway API documents come first. The resources generated
from them are only counted; -o yaml and -o json include their contents.

The viewer role is sufficient. For secrets, the command shows only whether they differ, and skips
those that you do not have permission to write. With --exit-code, the command exits with code 5 if
there is a difference.`,
		Example: `  ecpctl diff --fleet edge -f edge/
  ecpctl diff --fleet edge -f edge/ --prune
  ecpctl diff --fleet edge
  ecpctl diff --fleet edge 12 14`,
		Args:              cobra.MaximumNArgs(2),
		ValidArgsFunction: cli.CompleteArgs(2, env.Remote(cli.RevisionNumbers)),
	}
	flags := cmd.Flags()
	cli.AddDefaultedFleetFlag(cmd, &f.Fleet, "fleet to compare with")
	addInputFlags(cmd, f)
	flags.BoolVar(&f.prune, "prune", false, "show what apply --prune would delete as removed")
	AddExitCodeFlag(cmd, f)
	flags.BoolVar(&f.Strict, "strict", false, "with -f, treat warnings as errors")
	flags.BoolVar(&f.failOnNotice, "fail-on-notice", false, "with -f, treat notices as errors")
	cmd.RunE = env.WithClient(func(cmd *cobra.Command, c *client.Client, args []string) error {
		if len(f.Files) == 0 {
			return diffRevisions(cmd.Context(), env, c, f, args)
		}
		if len(args) > 0 {
			return cli.Misuse("specify either files or revisions, not both")
		}
		p, err := readPlan(cmd.Context(), env, c, f)
		if err != nil {
			return err
		}
		return DryRun(cmd.Context(), env, c, f, p)
	})
	return cmd
}

// AddExitCodeFlag adds --exit-code to a command that calls [Flags.ExitIf].
func AddExitCodeFlag(cmd *cobra.Command, f *Flags) {
	cmd.Flags().BoolVar(&f.exitCode, "exit-code", false, "exit with code 5 if there is a difference")
}

// ExitIf returns the error for --exit-code, which has no message.
func (f *Flags) ExitIf(differs bool) error {
	if f.exitCode && differs {
		return &cli.ExitError{Code: cli.ExitDiffers}
	}
	return nil
}

func diffRevisions(ctx context.Context, env *cli.Env, c *client.Client, f *Flags, args []string) error {
	var numbers []uint64
	for _, arg := range args {
		n, err := strconv.ParseUint(arg, 10, 64)
		if err != nil {
			return cli.Misuse("%q is not a revision number", arg)
		}
		numbers = append(numbers, n)
	}
	if err := env.DefaultFleet(ctx, c, &f.Fleet); err != nil {
		return err
	}
	fleet := f.Fleet
	q := client.DiffQuery{Content: true}
	if len(numbers) > 0 {
		q.From = &numbers[0]
	}
	var to uint64
	if len(numbers) > 1 {
		to = numbers[1]
	} else {
		row, err := c.GetFleet(ctx, fleet)
		if err != nil {
			return err
		}
		to = row.Revision
	}
	if to == 0 {
		return cli.Misuse("there is nothing to compare: the target is revision 0, the empty fleet")
	}
	d, err := c.Diff(ctx, fleet, to, q)
	if err != nil {
		return err
	}
	changes := NewList(d.Documents, d.Changed)
	if !env.WantsTable() {
		return cmp.Or(env.Show(d, nil), f.ExitIf(!changes.Empty()))
	}
	env.Say("fleet %s: %s from revision %d to %d", fleet, changes, d.From, d.To)
	sayDiffs(env, changes)
	return f.ExitIf(!changes.Empty())
}

// SayDiff prints the changed resources with their differences as YAML.
func SayDiff(env *cli.Env, changes []wire.Change) {
	for _, ch := range changes {
		sayLine(env, fmt.Sprintf("%s %s %s", ch.Op, ch.Type, cli.Clean(ch.Name)), "\x1b[1m")
		if ch.Omitted && ch.Type == wire.TypeDocument {
			env.Say(`  omitted, because the response would be too large; use "ecpctl get documents --revision"`)
		} else if ch.Omitted {
			env.Say(`  omitted, because the response would be too large; use "ecpctl get resources --revision"`)
		}
		lines := unified(yamlLines(ch.Before), yamlLines(ch.After))
		switch same := len(lines) == 0 && len(ch.After) > 0; {
		case same && ch.Type == kindEndpoints:
			env.Say("  the endpoints are the same; apply would replace the copy that was kept from a source")
		case same:
			env.Say("  the message is the same; its ttl or aliases differ")
		}
		for _, line := range lines {
			sayLine(env, "  "+line, colourOf(line))
		}
	}
}

// SayLines prints a heading, and below it the lines of a diff, none of which may be empty.
func SayLines(env *cli.Env, heading string, lines []string) {
	sayLine(env, cli.Clean(heading), "\x1b[1m")
	SayDiffLines(env, lines)
}

// SayDiffLines prints the lines of a diff, indented and without a heading.
func SayDiffLines(env *cli.Env, lines []string) {
	for _, line := range lines {
		sayLine(env, "  "+cli.Clean(line), colourOf(line))
	}
}

func sayLine(env *cli.Env, line, colour string) {
	if colour == "" || !env.UsesColour() {
		env.Say("%s", line)
		return
	}
	env.Say("%s%s\x1b[0m", colour, line)
}

func colourOf(line string) string {
	switch line[0] {
	case '+':
		return "\x1b[32m"
	case '-':
		return "\x1b[31m"
	case '@':
		return "\x1b[36m"
	default:
		return ""
	}
}

// yamlLines returns the lines of a message as YAML.
func yamlLines(raw json.RawMessage) []string {
	if len(raw) == 0 {
		return nil
	}
	text, err := printable.YAML(raw)
	if err != nil {
		text = raw // nodes send valid JSON; show anything else as it is
	}
	lines := strings.Split(strings.TrimSuffix(string(text), "\n"), "\n")
	for i := range lines {
		lines[i] = cli.Clean(lines[i])
	}
	return lines
}
