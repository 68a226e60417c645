package main

import (
	"slices"

	"github.com/spf13/cobra"

	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/admin"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/auth"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/change"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/fleet"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/proxy"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/secret"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/service"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/site"
)

// rootCommand returns all commands, under their headings in the help.
func rootCommand(env *cli.Env) *cobra.Command {
	root := &cobra.Command{
		Use:   "ecpctl",
		Short: "Operate fleets of Envoy proxies through an envoy-control-plane cluster",
		Long: `ecpctl configures fleets of Envoy proxies through an envoy-control-plane cluster and shows which
proxies have accepted the configuration.

Exit codes: 0 success, 1 request rejected or failed, 2 usage error, 3 --wait timed out, the rollout
paused or a site stays broken, 4 rejected by a proxy or rolled back, 5 diff --exit-code found a difference.`,
		Example: `  ecpctl apply -f edge/ --fleet edge --wait
  ecpctl proxies --fleet edge
  ecpctl --server http://cp-0:8080,http://cp-1:8080,http://cp-2:8080 cluster`,
		SilenceErrors:     true,
		SilenceUsage:      true,
		CompletionOptions: cobra.CompletionOptions{DisableDefaultCmd: true},
	}
	env.AddGlobalFlags(root)
	root.SetHelpCommandGroupID(otherCommands)
	cli.Group(root, slices.Concat(
		section(root, "Configuration Commands:",
			site.ExposeCommand(env),
			change.ApplyCommand(env),
			fleet.ImportCommand(env),
			change.DiffCommand(env),
			fleet.GetCommand(env),
			fleet.CreateCommand(env),
			fleet.DeleteCommand(env),
		),
		section(root, "Rollout Commands:",
			fleet.RolloutCommand(env),
			fleet.RollbackCommand(env),
			fleet.RetranslateCommand(env),
		),
		section(root, "Proxy Commands:",
			proxy.JoinTokensCommand(env),
			proxy.AgentsCommand(env),
			proxy.UpgradesCommand(env),
			proxy.BootstrapCommand(env),
			proxy.ProxiesCommand(env),
			site.SitesCommand(env),
			proxy.TopCommand(env),
			site.LogsCommand(env),
			proxy.ExplainCommand(env),
		),
		section(root, "Service Discovery Commands:",
			service.EndpointsCommand(env),
			service.SourcesCommand(env),
		),
		section(root, "Secret and Certificate Commands:",
			secret.SecretsCommand(env),
			secret.IssuersCommand(env),
			secret.CertificatesCommand(env),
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
			auth.CertsCommand(env),
		),
		section(root, "Cluster Management Commands:",
			admin.ClusterCommand(env),
			admin.ArchiveCommand(env),
			admin.BackupCommand(env),
			admin.RestoreCommand(env),
		),
		section(root, otherCommands,
			auth.ContextCommand(env),
			completionCommand(env),
			versionCommand(env),
		),
	)...)
	root.AddCommand(fleet.GetShortcuts(env)...)
	return root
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
