package site

import (
	"context"
	"errors"
	"net/http"

	"github.com/spf13/cobra"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
)

// refuseStrayValue keeps "--wait healthy" and "--compress true" from moving a site to a service with
// that name, unless there is such a service.
func refuseStrayValue(env *cli.Env, cmd *cobra.Command, c *client.Client, f *exposeFlags, args []string) error {
	flag, word := env.StrayValue(cmd, args)
	if word == "" {
		return nil
	}
	onlyTarget := len(args) == 2 && args[1] == word
	if onlyTarget && !f.print { // --print does not contact the control plane
		if exists, err := serviceExists(cmd.Context(), env, c, f.Fleet, word); exists || err != nil {
			return err
		}
	}
	return cli.Misuse("unexpected argument %q; use %s=%[1]s", word, flag)
}

// serviceExists reports whether the tenant has endpoints with a name, or the fleet has such a Service.
func serviceExists(ctx context.Context, env *cli.Env, c *client.Client, fleet, name string) (bool, error) {
	exists, err := tenant{c}.HasEndpoints(ctx, name)
	if exists || err != nil {
		return exists, err
	}
	if fleet == "" {
		if fleet, err = env.OnlyFleet(ctx, c); fleet == "" {
			return false, err
		}
	}
	_, err = c.GetDocument(ctx, fleet, wire.DocumentID("Service", "", name), 0)
	if e, ok := errors.AsType[*client.Error](err); ok && e.Status == http.StatusNotFound { // the fleet may be new too
		return false, nil
	}
	return err == nil, err
}
