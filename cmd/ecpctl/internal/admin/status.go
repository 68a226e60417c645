package admin

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
)

var ignorePattern = regexp.MustCompile(`^[A-Za-z]+(=.+)?$`)

// StatusCommand returns the command "ecpctl status".
func StatusCommand(env *cli.Env) *cobra.Command {
	var o client.ProblemsOptions
	var watch bool
	cmd := &cobra.Command{
		Use:        "status",
		SuggestFor: []string{"problems", "health", "doctor"},
		Short:      "List everything that is wrong, with the command to run next",
		Long: `Check the nodes, backups, the archive, certificates, service discovery, proxies, rollouts and sites,
and list each problem with its cause. The list covers all tenants that you may see, unless you pass
--tenant. It needs no quorum.

The exit code is 0 if nothing is wrong, 3 if there are problems or a check has failed, and 1 if no
node returns the list. Notes do not affect it.`,
		Example: `  ecpctl status
  ecpctl status --probe
  ecpctl status --ignore UpgradeUnfinished --ignore SiteFailing=old.example.com -o json`,
		Args: cli.NoArguments,
	}
	env.WithCSV(cmd, problemColumns)
	flags := cmd.Flags()
	flags.StringSliceVar(&o.Ignore, "ignore", nil, "omit the problems that match `CODE[=SUBJECT]`; may be repeated")
	flags.BoolVar(&o.Probe, "probe", false, "also send a request to the backends of idle sites; needs the role operator")
	flags.BoolVarP(&watch, "watch", "w", false, "refresh every two seconds; with -o json, print one line each time")
	cmd.RunE = env.WithClient(func(cmd *cobra.Command, c *client.Client, _ []string) error {
		for _, item := range o.Ignore {
			if !ignorePattern.MatchString(item) {
				return cli.Misuse("--ignore must be CODE or CODE=SUBJECT, such as SiteFailing=old.example.com; got %q", item)
			}
		}
		if watch && o.Probe {
			return cli.Misuse("--probe cannot be combined with --watch, which would probe the backends continuously")
		}
		if cmd.Flags().Changed("tenant") {
			o.Tenant = env.Tenant
		}
		warned := false
		list := func(ctx context.Context) (*wire.Status, error) {
			status, err := c.Problems(ctx, o)
			if err == nil && !warned {
				warned = true
				for _, code := range status.UnknownCodes {
					env.Note("warning: --ignore has no effect for the unknown code %q", code)
				}
			}
			return status, err
		}
		if watch {
			return env.Watch(cmd.Context(), func(ctx context.Context) (any, func(*cli.Table), error) {
				status, err := list(ctx)
				return status, func(t *cli.Table) { statusLines(t, status) }, err
			})
		}
		status, err := list(cmd.Context())
		if err == nil && env.WantsCSV() {
			err = writeStatusCSV(env, status)
		} else {
			err = env.ShowResult(status, err, func(t *cli.Table) { statusLines(t, status) })
		}
		if err == nil && len(status.Problems) > 0 {
			return &cli.ExitError{Code: cli.ExitProblems}
		}
		return err
	})
	return cmd
}

func statusLines(t *cli.Table, s *wire.Status) {
	problemLines(t, slices.Concat(s.Problems, s.Notes))
	summary := "no problems"
	if len(s.Problems) > 0 {
		summary = cli.Plural(len(s.Problems)+s.Omitted, "problem")
	}
	if s.Omitted > 0 {
		summary += fmt.Sprintf(" (%d not shown)", s.Omitted)
	}
	if s.Ignored > 0 {
		summary += fmt.Sprintf(", %d ignored", s.Ignored)
	}
	summary += fmt.Sprintf("; checked %s, %s and %s",
		cli.Plural(s.Checked.Nodes, "node"), cli.Plural(s.Checked.Proxies, "proxy"), cli.Plural(s.Checked.Sites, "site"))
	if len(s.Notes) > 0 {
		summary += "; " + cli.Plural(len(s.Notes), "note")
	}
	t.Line("%s", summary)
}

// problemLines aligns the columns itself, because a table would shorten the causes.
func problemLines(t *cli.Table, problems []wire.StatusProblem) {
	codeWidth, subjectWidth := 0, 0
	for _, p := range problems {
		codeWidth = max(codeWidth, len(p.Code))
		subjectWidth = max(subjectWidth, len(p.Subject))
	}
	for _, p := range problems {
		cause := cli.ExplainRestore(p.Cause)
		t.Line("%-8s  %-*s  %-*s  %s",
			cli.Clean(p.Severity), codeWidth, cli.Clean(p.Code), subjectWidth, cli.Clean(p.Subject), cli.Clean(cause))
		t.Row(cli.Advice("          next: " + p.Next))
	}
}

// upgradeLines lists the remaining steps of an upgrade. They are optional, because the table
// of nodes must not wait long for it.
func upgradeLines(ctx context.Context, t *cli.Table, c *client.Client) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	status, err := c.Problems(ctx, client.ProblemsOptions{OnlyUpgrade: true, Ignore: []string{"CheckFailed"}})
	if err == nil && len(status.Problems) > 0 {
		t.Line("")
		problemLines(t, status.Problems)
	}
}
