package site

import (
	"context"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/sitefile"
	"github.com/org/envoy-control-plane/internal/site"
)

func sitesExport(env *cli.Env) *cobra.Command {
	var fleet string
	var only []string
	cmd := &cobra.Command{
		Use:   "export",
		Short: "Print a fleet's sites as a site file",
		Long: `Print the sites that "ecpctl expose" or "ecpctl sites apply" has created, as a site file. Applying
that file changes nothing. With -o json, it is the same file in JSON.

The file has no default values and no secrets. It lists the users of a login, who keep their passwords,
and omits OIDC client secrets, which then stay as they are. A warning on standard error names each
setting that the file cannot express, because the site's documents have been edited.`,
		Example: `  ecpctl sites export --fleet edge > sites.yaml
  ecpctl sites export --fleet edge --only 'shop.example.com,*.shop.example.com'`,
		Args: cli.NoArguments,
	}
	cli.AddDefaultedFleetFlag(cmd, &fleet, "fleet to export")
	cmd.Flags().StringSliceVar(&only, "only", nil, "write a file that is limited to these `HOSTS`, without the shared keys")
	cmd.RunE = env.WithClient(func(cmd *cobra.Command, c *client.Client, _ []string) error {
		if cmd.Flags().Changed("only") {
			if err := normalizeOnly(&only); err != nil {
				return err
			}
		}
		if err := env.DefaultFleet(cmd.Context(), c, &fleet); err != nil {
			return err
		}
		export, err := exportSites(cmd.Context(), c, fleet, only)
		if err != nil {
			return err
		}
		for _, w := range export.Warnings {
			env.Warn([]wire.FieldError{{Detail: w.Detail}}) // it names the site and the key
		}
		noteCredentials(env, export.Set.Sites)
		if env.Output == "json" {
			return env.Show(sitefile.Object(&export.Set), nil)
		}
		text := sitefile.Print(&export.Set)
		if env.WantsASCII() {
			text = sitefile.ToASCII(text)
		}
		_, err = io.WriteString(env.Out, text)
		return err
	})
	return cmd
}

// exportSites exports all sites if only is empty.
func exportSites(ctx context.Context, c *client.Client, fleet string, only []string) (*wire.SiteExport, error) {
	if len(only) == 0 {
		return c.ExportSites(ctx, fleet)
	}
	return c.ExportSitesOnly(ctx, fleet, only)
}

// normalizeOnly validates and normalizes the items of --only.
func normalizeOnly(items *[]string) error {
	for i, item := range *items {
		(*items)[i] = strings.TrimSpace(item)
	}
	only, errs := site.ParseOnly(*items)
	if errs != nil {
		return cli.Misuse("--only: %s", errs[0].Detail)
	}
	*items = only
	return nil
}

// noteCredentials names the headers that make an export unfit for version control.
func noteCredentials(env *cli.Env, sites []wire.SiteEntry) {
	for _, entry := range sites {
		for _, header := range slices.Concat(entry.RequestHeader, entry.Header) {
			if name, value, _ := strings.Cut(header, ":"); site.IsCredentialHeader(name, value) {
				env.Note("notice: the header %s of %s seems to contain a credential; the export has it unencrypted, "+
					"and viewers and the archive can see it too", cli.Clean(name), cli.Clean(entry.Host))
			}
		}
	}
}
