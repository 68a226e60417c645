package site

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
	"github.com/org/envoy-control-plane/internal/site"
)

func sitesProbe(env *cli.Env) *cobra.Command {
	var fleet string
	cmd := &cobra.Command{
		Use:   "probe HOST",
		Short: "Make a proxy send a request to each of a site's backends",
		Long: `Make one of the fleet's proxies send a HEAD request to each of a site's backends, and show the results.
A backend that closes the connection, or responds with 502 to 504, also gets a GET request.
The command exits with code 1 if a backend does not respond, or responds with a 5xx other than 501.

The requests bypass the site's login and allow list, so the command needs the operator role. They do
not appear in the site's figures or in its request log.`,
		Example:           `  ecpctl sites probe app.localhost`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: cli.CompleteArgs(1, env.Remote(cli.SiteHosts)),
	}
	cli.AddFleetFlag(cmd, &fleet, "fleet that serves the site (default: the only one that does)")
	cmd.RunE = env.WithClient(func(cmd *cobra.Command, c *client.Client, args []string) (err error) {
		_, host, _ := site.SplitURL(args[0])
		if host == "" {
			return cli.Misuse("%q is not a hostname", args[0])
		}
		host = site.NormalizeHost(host)
		if fleet == "" {
			if fleet, err = fleetServing(cmd.Context(), c, host); err != nil {
				return err
			}
		}
		probe, err := c.ProbeSite(cmd.Context(), fleet, host)
		if err := env.ShowResult(probe, err, func(t *cli.Table) { printProbe(t, probe) }); err != nil {
			return err
		}
		return probeFailure(probe)
	})
	return cmd
}

// fleetServing returns the only fleet that has a site.
func fleetServing(ctx context.Context, c *client.Client, host string) (string, error) {
	sites, err := collectSites(ctx, c, client.SitesQuery{Host: host}, 0)
	if err != nil {
		return "", err
	}
	var fleets []string
	for _, s := range sites.Items {
		fleets = append(fleets, s.Fleet)
	}
	switch len(fleets) {
	case 0:
		code := wire.CodeSiteNotFound
		return "", &client.Error{Status: code.Status(), Code: code, Detail: "there is no site " + host}
	case 1:
		return fleets[0], nil
	default:
		return "", cli.Misuse("%w, because several fleets serve %s: %s", cli.ErrNoFleet, host, strings.Join(fleets, ", "))
	}
}

func printProbe(t *cli.Table, probe *wire.SiteProbe) {
	t.Row("RULE", "BACKEND", "PROXY", "RESULT", "DETAIL")
	for _, r := range probe.Results {
		result := "ok"
		if r.Failed {
			result = "failed"
		}
		t.Row(r.Rule, r.Backend, probe.Proxy, result, r.Detail)
	}
}

// probeFailure returns an error if any backend has failed.
func probeFailure(probe *wire.SiteProbe) error {
	failed := 0
	for _, r := range probe.Results {
		if r.Failed {
			failed++
		}
	}
	if failed == 0 {
		return nil
	}
	return fmt.Errorf("%d of %s failed", failed, cli.Plural(len(probe.Results), "probe"))
}
