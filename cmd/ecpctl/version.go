package main

import (
	"cmp"
	"context"
	"runtime"

	"github.com/spf13/cobra"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
	"github.com/org/envoy-control-plane/internal/build"
)

// versions is what version prints.
type versions struct {
	Client wire.Version  `json:"client"`
	Server *wire.Version `json:"server,omitempty"`
}

func versionCommand(env *cli.Env) *cobra.Command {
	var clientOnly bool
	cmd := &cobra.Command{
		Use:   "version",
		Short: "Show the client and server versions",
		Example: `  ecpctl version
  ecpctl version --client`,
		Args: cli.NoArguments,
	}
	cmd.Flags().BoolVar(&clientOnly, "client", false, "show only the client version, without contacting the control plane")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		return showVersion(cmd.Context(), env, clientOnly)
	}
	return cmd
}

func showVersion(ctx context.Context, env *cli.Env, clientOnly bool) error {
	v := versions{Client: wire.Version{Version: build.Version(), Commit: build.Commit(), Go: runtime.Version()}}
	var err error
	if !clientOnly {
		v.Server, err = serverVersion(ctx, env)
	}
	failed := env.Show(v, func(t *cli.Table) {
		t.Row("PROGRAM", "VERSION", "COMMIT", "GO")
		t.Row("ecpctl", v.Client.Version, v.Client.Commit, v.Client.Go)
		if v.Server != nil {
			t.Row("node", v.Server.Version, v.Server.Commit, v.Server.Go)
		}
	})
	return cmp.Or(failed, err)
}

func serverVersion(ctx context.Context, env *cli.Env) (*wire.Version, error) {
	c, err := env.Client()
	if err != nil {
		return nil, err
	}
	defer c.Close()
	return c.Version(ctx)
}
