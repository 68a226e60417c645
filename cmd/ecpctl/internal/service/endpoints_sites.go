package service

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
	"github.com/org/envoy-control-plane/internal/site"
)

// showSiteBackends handles a name that is no service. The addresses of an exposed site or a static
// cluster are part of the fleet's configuration, so it looks for them among the sites.
func showSiteBackends(ctx context.Context, env *cli.Env, c *client.Client, name string, notFound error) error {
	ecpctl := "ecpctl" + env.TenantFlag()
	sites := sitesNamed(ctx, c, name)
	if len(sites) == 0 {
		return cli.WithHint(notFound, fmt.Sprintf(
			`"%[1]s endpoints list" lists the services, and "%[1]s sites" the backends of each site.`, ecpctl))
	}
	host, fleet := cli.Clean(wire.ShellWord(sites[0].Host)), cli.Clean(sites[0].Fleet)
	if !env.WantsTable() { // scripts expect a ClusterLoadAssignment
		return cli.WithHint(notFound, fmt.Sprintf("For the backends of the site, run: %s sites %s -o %s", ecpctl, host, env.Output))
	}
	err := env.Show(nil, func(t *cli.Table) {
		t.Row("ADDRESS", "SITE", "FLEET", "CLUSTER", "SERVICE")
		for _, s := range sites {
			for _, b := range s.Backends {
				if len(b.Endpoints) == 0 {
					b.Endpoints = []string{"(none)"}
				}
				if b.MoreEndpoints > 0 {
					b.Endpoints = append(b.Endpoints, fmt.Sprintf("(%d more)", b.MoreEndpoints))
				}
				for _, address := range b.Endpoints {
					t.Row(address, s.Host, s.Fleet, b.Cluster, b.Service)
				}
			}
			if s.MoreBackends > 0 {
				t.Line("... and %s", cli.Plural(s.MoreBackends, "more cluster"))
			}
		}
	})
	env.Note("%s is not a service, so these are the backends of a site. For their health, run: %s explain %s --fleet %s",
		cli.Clean(name), ecpctl, host, fleet)
	return err
}

// sitesNamed returns the sites with a hostname or, failing that, with a cluster or a first label of
// that name. It returns none if the sites cannot be read.
func sitesNamed(ctx context.Context, c *client.Client, name string) []wire.Site {
	host := name
	if scheme, authority, _ := site.SplitURL(name); scheme != "" { // as expose prints it
		host = authority
	}
	page, err := c.Sites(ctx, client.SitesQuery{Host: site.NormalizeHost(host)})
	if err == nil && len(page.Items) > 0 {
		return page.Items
	}
	if page, err = c.Sites(ctx, client.SitesQuery{Limit: wire.MaxLimit}); err != nil {
		return nil
	}
	var found []wire.Site
	for _, s := range page.Items {
		if i := slices.IndexFunc(s.Backends, func(b wire.SiteBackend) bool { return b.Cluster == name }); i >= 0 {
			s.Backends, s.MoreBackends = s.Backends[i:i+1], 0
		} else if !strings.HasPrefix(s.Host, name+".") {
			continue
		}
		found = append(found, s)
	}
	return found
}
