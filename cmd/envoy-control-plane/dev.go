package main

import (
	"os"

	"github.com/spf13/cobra"

	"github.com/org/envoy-control-plane/cmd/envoy-control-plane/internal/dev"
	"github.com/org/envoy-control-plane/cmd/envoy-control-plane/internal/devctl"
)

func devCommand() *cobra.Command {
	o := dev.Options{}
	cmd := &cobra.Command{
		Use:   "dev",
		Short: "Run a local development cluster, with Envoys and an archive",
		Long: `Run a complete cluster on 127.0.0.1: nodes, Postgres for the archive, Envoys, a
demo service, and a sample site with traffic and a few failing pages. Each node is
a separate process, so you can kill one to see a failover. The command prints all
addresses and some commands to try.
Ctrl-C stops everything; the data in --dir is kept, with your changes to the
sample. Only --reset or another --port-offset applies the sample again.
Run the subcommands in another terminal, while the cluster is running.`,
		Example: `  envoy-control-plane dev
  envoy-control-plane dev --nodes 1 --postgres none --reset  # one new node, no archive
  envoy-control-plane dev --port-offset 1000 --dir /tmp/other --envoys 2  # a second cluster on this host`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			bin, err := os.Executable()
			if err != nil {
				return err
			}
			o.Bin, o.Out = bin, cmd.OutOrStdout()
			return dev.Run(cmd.Context(), o)
		},
	}
	flags := cmd.Flags()
	flags.IntVar(&o.Nodes, "nodes", 3, "number of nodes")
	flags.IntVar(&o.Envoys, "envoys", 1, "number of Envoys")
	flags.StringVar(&o.Dir, "dir", ".dev", "directory for all data and logs")
	flags.IntVar(&o.PortOffset, "port-offset", 0, "offset added to every port number, to avoid conflicts with other programs")
	flags.StringVar(&o.Postgres, "postgres", "auto", "Postgres for the archive: auto, none, or a database URL")
	flags.BoolVar(&o.Reset, "reset", false, "delete the contents of --dir before starting")
	cmd.AddCommand(devctl.Commands()...)
	cmd.AddCommand(&cobra.Command{
		Use: "upstream ADDRESS NAME", Hidden: true, Args: cobra.ExactArgs(2), Short: "Run a demo upstream for the dev command",
		RunE: func(cmd *cobra.Command, args []string) error { return dev.Serve(cmd.Context(), args[0], args[1]) },
	})
	return cmd
}
