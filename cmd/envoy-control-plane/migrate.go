package main

import (
	"errors"
	"os"

	"github.com/spf13/cobra"

	"github.com/org/envoy-control-plane/archive"
	"github.com/org/envoy-control-plane/cmd/envoy-control-plane/internal/config"
)

func migrateCommand() *cobra.Command {
	var url string
	var indexes bool
	cmd := &cobra.Command{
		Use:   "migrate",
		Short: "Migrate the archive's database schema to this version",
		Long: `Migrate the archive's database schema to this version. A node does this
automatically when it becomes leader. Use this command if the nodes' database user
has no permission to alter tables.

With --indexes, it also builds missing indexes, which can take minutes on a large
archive. The nodes keep archiving in the meantime.`,
		Example: `  envoy-control-plane migrate --database-url postgres://user@host/envoy_control`,
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if url == "" {
				return config.UsageError{Err: errors.New("--database-url or DATABASE_URL is required")}
			}
			if err := archive.Migrate(cmd.Context(), url); err != nil || !indexes {
				return err
			}
			return archive.BuildIndexes(cmd.Context(), url)
		},
	}
	cmd.Flags().StringVar(&url, "database-url", os.Getenv("DATABASE_URL"), "Postgres URL of the archive")
	cmd.Flags().BoolVar(&indexes, "indexes", false, "also build the missing indexes of the history and audit filters")
	return cmd
}
