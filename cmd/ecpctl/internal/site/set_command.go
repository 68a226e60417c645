package site

import (
	"strings"

	"github.com/spf13/cobra"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/change"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
)

// setFlags are the flags of "sites apply" and "sites diff".
type setFlags struct {
	change.Flags

	prune bool
	// diff means that the dry run is for "sites diff", which viewers may run.
	diff bool
}

const sitesApplyHelp = `Give each site in a site file exactly the listed settings, in one revision or not at all. A second
run writes nothing. "ecpctl sites export" prints the file for the present sites.

    only: ["*.example.com"]
    sites:
      shop.example.com:
        targets: [10.0.0.5:3000, 10.0.0.7:3000]
        path: /api=10.0.0.6:8000
      wiki.example.com: {targets: 10.0.0.8:80, basic-auth: wiki.htpasswd}

The keys are the flags of "ecpctl expose", plus targets. A list of one may be a scalar. File names are
relative to the site file, and backend-ca may also be PEM text. The keys bind, access-log,
trusted-proxies, accept-terms and email are at the top level, and keep their values if omitted.
Top-level keys that start with x- only hold YAML anchors. Maintenance is no key, so a file never ends
it. A file has at most 10 MiB, and can add or change 1,000 sites at a time.

An omitted key returns to its default, but your own edits to a site's documents are kept. To drop a
login, an allow list, a blocked path or other access control, the site must also name it, as in
without: [allow]. --force does not override that.

The top-level key "only" lists the file's hostnames, so that several files can share a fleet. Other sites
are never changed or pruned, even with --force.

A site with delete: true is removed, and with --prune, so are the sites of "ecpctl expose" that the file
omits. --prune refuses to delete sites if the file has none, or if it also adds one, because that is
what a mistyped hostname looks like.

Probes, rollouts and exit codes are as for "ecpctl apply". With --wait, the command also waits for the
certificates. A new name in basic-auth-user needs a terminal or -o json, which show its generated
password once. In a pipeline, use basic-auth with a file from htpasswd.`

func sitesApply(env *cli.Env) *cobra.Command {
	f := &setFlags{}
	cmd := &cobra.Command{
		Use:   "apply -f FILE|- [--fleet FLEET]",
		Short: "Create, update and delete sites from a site file, as one revision",
		Long:  sitesApplyHelp,
		Example: `  ecpctl sites apply -f sites.yaml --fleet edge --dry-run
  ecpctl sites apply -f sites.yaml --fleet edge --prune --wait`,
	}
	expect := change.AddFlags(cmd, &f.Flags)
	change.AddProbeFlag(cmd, &f.Flags)
	addSetFlags(cmd, f)
	cmd.Flag("force").Usage = "overwrite conflicting edits, take hostnames from other routes, and skip the safety checks"
	cmd.RunE = env.WithClient(func(cmd *cobra.Command, c *client.Client, _ []string) error {
		if cmd.Flags().Changed("expect-revision") {
			f.Expect = expect
		}
		if f.DryRun && f.Wait.On {
			return cli.Misuse("specify either --dry-run or --wait, not both")
		}
		return applySet(cmd.Context(), env, c, f)
	})
	return cmd
}

func sitesDiff(env *cli.Env) *cobra.Command {
	f := &setFlags{diff: true}
	f.DryRun = true
	cmd := &cobra.Command{
		Use:   "diff -f FILE|- [--fleet FLEET]",
		Short: "Compare a site file with a fleet",
		Long: `Show the keys that "ecpctl sites apply" would change in each site, and the rules that this affects.
-o json and -o yaml also have the changed documents. With --exit-code, the command exits with code 5
if there is a difference.

The viewer role is sufficient, but only operators can see that a password or client secret differs.`,
		Example: `  ecpctl sites diff -f sites.yaml --fleet edge --prune --exit-code`,
	}
	cli.AddFleetFlag(cmd, &f.Fleet, "fleet to compare with (default: the tenant's only fleet)")
	change.AddExitCodeFlag(cmd, &f.Flags)
	addSetFlags(cmd, f)
	cmd.Flags().BoolVar(&f.Force, "force", false, "show what sites apply --force would do")
	cmd.Flag("prune").Usage = "show the sites that sites apply --prune would delete as removed"
	cmd.RunE = env.WithClient(func(cmd *cobra.Command, c *client.Client, _ []string) error {
		return applySet(cmd.Context(), env, c, f)
	})
	return cmd
}

// addSetFlags adds the flags that both commands have, and the check of their arguments.
func addSetFlags(cmd *cobra.Command, f *setFlags) {
	cmd.Flags().StringArrayVarP(&f.Files, "filename", "f", nil, "site `FILE`, or - for standard input")
	cmd.Flags().BoolVar(&f.prune, "prune", false, `delete the sites of "ecpctl expose" that are not in the file`)
	change.AddStrictFlags(cmd, &f.Flags)
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		isSecondFile := len(f.Files) > 0 && len(args) > 0 && strings.HasSuffix(args[0], ".yaml")
		switch {
		case len(f.Files) > 1, isSecondFile: // if the last one won, --prune would delete the sites of the others
			return cli.Misuse("-f takes only one site file")
		case len(args) > 0:
			return cli.NoArguments(cmd, args)
		case len(f.Files) == 0 || f.Files[0] == "":
			return cli.Misuse("-f is required: specify a site file, or - for standard input")
		}
		return nil
	}
}
