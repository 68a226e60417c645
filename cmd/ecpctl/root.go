package main

import (
	"slices"

	"github.com/spf13/cobra"

	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/admin"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/auth"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/change"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/console"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/fleet"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/proxy"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/secret"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/service"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/site"
	"github.com/org/envoy-control-plane/internal/build"
)

const rootHelp = `ecpctl configures fleets of Envoy proxies through an envoy-control-plane cluster and shows which
proxies have accepted the configuration.

Most commands have the form ecpctl NOUN list|get|delete [NAME]. A noun may be singular or plural.

Lists and reports support -o csv: a header with fixed columns, RFC 3339 times in UTC, and plain
numbers. Text that a spreadsheet could run as a formula gets a leading apostrophe. Warnings go to
standard error. --limit still applies, so use --limit 0 to export a whole report. CSV works with
--follow, but not with --watch.

Exit codes: 0 success, 1 request rejected or failed, 2 usage error, 3 --wait timed out, the rollout
paused, a site stays broken, status found a problem or a backup lacks a quorum, 4 rejected by a proxy,
rolled back or a new backend stays down, 5 diff --exit-code found a difference.`

const rootExamples = `  ecpctl expose shop.example.com 10.0.0.5:8080 --accept-terms
  ecpctl status
  ecpctl sites list
  ecpctl apply -f edge/ --fleet edge --wait
  ecpctl proxies list --fleet edge
  ecpctl --server http://cp-0:8080,http://cp-1:8080,http://cp-2:8080 cluster`

// rootCommand returns all commands, under their headings in the help.
func rootCommand(env *cli.Env) *cobra.Command {
	root := &cobra.Command{
		Use:               "ecpctl",
		Short:             "Operate fleets of Envoy proxies through an envoy-control-plane cluster",
		Long:              rootHelp,
		Example:           rootExamples,
		Version:           build.Version(),
		SilenceErrors:     true,
		SilenceUsage:      true,
		CompletionOptions: cobra.CompletionOptions{DisableDefaultCmd: true},
	}
	env.AddGlobalFlags(root)
	root.Flags().Bool("version", false, "show the version of ecpctl") // cobra's own flag would also take -v
	root.SetHelpCommandGroupID(otherCommands)
	cli.Group(root, slices.Concat(
		section(root, "Site Commands:",
			site.ExposeCommand(env),
			admin.StatusCommand(env),
			site.SitesCommand(env),
			site.LogsCommand(env),
			proxy.ExplainCommand(env),
			proxy.TopCommand(env),
			console.Command(env),
		),
		section(root, "Configuration Commands:",
			change.ApplyCommand(env),
			fleet.ImportCommand(env),
			change.DiffCommand(env),
			fleet.FleetsCommand(env),
			fleet.DocumentsCommand(env),
			fleet.ResourcesCommand(env),
		),
		section(root, "Rollout Commands:",
			fleet.RolloutCommand(env),
			fleet.RevisionsCommand(env),
			change.RevertCommand(env),
			fleet.RollbackCommand(env),
			fleet.RetranslateCommand(env),
		),
		section(root, "Proxy Commands:",
			proxy.JoinTokensCommand(env),
			proxy.AgentsCommand(env),
			proxy.UpgradesCommand(env),
			proxy.BootstrapCommand(env),
			proxy.ProxiesCommand(env),
		),
		section(root, "Service Discovery Commands:",
			service.EndpointsCommand(env),
			service.SourcesCommand(env),
		),
		section(root, "Secret and Certificate Commands:",
			secret.SecretsCommand(env),
			secret.IssuersCommand(env),
			secret.CertificatesCommand(env, auth.CertificateCommands(env)...),
		),
		section(root, "History and Reporting Commands:",
			admin.EventsCommand(env),
			admin.HistoryCommand(env),
			admin.ReportsCommand(env),
			admin.AuditCommand(env),
		),
		section(root, "Access Control Commands:",
			auth.LoginCommand(env),
			auth.LogoutCommand(env),
			auth.WhoamiCommand(env),
			auth.TokenCommand(env),
			auth.BindingsCommand(env),
			fleet.TenantsCommand(env),
		),
		section(root, "Cluster Management Commands:",
			admin.ClusterCommand(env),
			admin.ArchiveCommand(env),
			admin.BackupCommand(env),
			admin.RestoreCommand(env),
		),
		section(root, "Shortcut Commands:", verbFirstCommands()...),
		section(root, otherCommands, auth.ContextCommand(env), completionCommand(env), versionCommand(env)),
	)...)
	cli.CompleteGrammar(root)
	return root
}

// verbFirstCommands returns the groups that cli.CompleteGrammar fills with the nouns.
func verbFirstCommands() []*cobra.Command {
	return []*cobra.Command{
		cli.Group(&cobra.Command{
			Use:     "get",
			Aliases: []string{"list", "describe"},
			Short:   "List or show objects: get NOUN [NAME] is the same as NOUN list, or NOUN get NAME",
			Long: `get NOUN is the same as NOUN list, and get NOUN NAME is the same as NOUN get NAME. Rollouts and
upgrades have no names, so get always lists them; for the details of a fleet's latest one, use
"ecpctl rollout status" or "ecpctl upgrades status".`,
			Example: `  ecpctl get fleets
  ecpctl get resources --fleet edge --type cluster`,
		}),
		cli.Group(&cobra.Command{
			Use:     "create",
			Short:   "Create an object: create NOUN is the same as NOUN create",
			Long:    `create NOUN is the same as NOUN create. To create objects from files, use "ecpctl apply".`,
			Example: `  ecpctl --tenant acme create fleet edge --label team=web`,
		}),
		cli.Group(&cobra.Command{
			Use:   "delete",
			Short: "Delete an object: delete NOUN is the same as NOUN delete",
			Long: `delete NOUN is the same as NOUN delete. To delete whatever your files no longer contain, use
"ecpctl apply" with --prune.`,
			Example: `  ecpctl delete document --fleet store HTTPRoute/shop/cart`,
		}),
	}
}

const otherCommands = "Other Commands:"

// section lists commands under a heading in the help of root, and returns them. The heading must end
// in "Commands:", which is how TestPrintedCommands finds subcommands.
func section(root *cobra.Command, heading string, commands ...*cobra.Command) []*cobra.Command {
	root.AddGroup(&cobra.Group{ID: heading, Title: heading})
	for _, c := range commands {
		c.GroupID = heading
	}
	return commands
}
