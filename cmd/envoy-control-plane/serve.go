package main

import (
	"os"

	"github.com/spf13/cobra"

	"github.com/org/envoy-control-plane/cmd/envoy-control-plane/internal/config"
	"github.com/org/envoy-control-plane/cmd/envoy-control-plane/internal/node"
)

func serveCommand() *cobra.Command {
	c := &config.Config{}
	cmd := &cobra.Command{
		Use:   "serve",
		Short: "Run a node",
		Long: `Run a node of a control plane cluster. Flags override environment variables (shown
in brackets below, such as NODE_ID for --node-id), which override the YAML file
given by --config.

Unless --bind is a loopback address, the node requires token authentication, and
a value for both --peer-tls and --xds-tls. "envoy-control-plane init" sets up all
of them, with the keys.

On SIGTERM the node drains and exits with code 0. A second SIGTERM stops it
immediately.`,
		Example: `  # A cluster of one node, on this machine only:
  envoy-control-plane serve --bind 127.0.0.1

  # One of three nodes that find each other by name, and share their CAs and keys:
  envoy-control-plane serve --node-id cp-0 --advertise cp-0.example.com \
    --join cp-0.example.com,cp-1.example.com,cp-2.example.com --bootstrap-expect 3 \
    --peer-tls only --xds-tls only --pki-dir pki --gossip-key-file /run/secrets/gossip \
    --jwt-secret-file /run/secrets/jwt --database-url postgres://ecp@db/envoy_control`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := c.Load(cmd.Flags(), os.Getenv); err != nil {
				return config.UsageError{Err: err}
			}
			return node.Run(cmd.Context(), c, cmd.ErrOrStderr())
		},
	}
	c.Register(cmd.Flags())
	return cmd
}
