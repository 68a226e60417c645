package site

import (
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
	cmd := &cobra.Command{
		Use:   "export",
		Short: "Print a fleet's sites as a site file",
		Long: `Print the sites that "ecpctl expose" or "ecpctl sites apply" has created, as a site file. Applying
that file changes nothing. With -o json, it is the same file in JSON.

The file has no default values and no secrets. It lists the users of a login, who keep their passwords,
and omits OIDC client secrets, which then stay as they are. A warning on standard error names each
setting that the file cannot express, because the site's documents have been edited.`,
		Example: `  ecpctl sites export --fleet edge > sites.yaml`,
		Args:    cli.NoArguments,
	}
	cli.AddDefaultedFleetFlag(cmd, &fleet, "fleet to export")
	cmd.RunE = env.WithClient(func(cmd *cobra.Command, c *client.Client, _ []string) error {
		if err := env.DefaultFleet(cmd.Context(), c, &fleet); err != nil {
			return err
		}
		export, err := c.ExportSites(cmd.Context(), fleet)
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
		_, err = io.WriteString(env.Out, sitefile.Print(&export.Set))
		return err
	})
	return cmd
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
