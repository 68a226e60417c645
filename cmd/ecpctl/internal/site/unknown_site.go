package site

import (
	"cmp"
	"context"
	"net"
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
)

// knownSites returns the sites for advice about a hostname, or nil if they cannot all be listed.
// fleet may be "" for all fleets.
func knownSites(ctx context.Context, c *client.Client, fleet string) *wire.Sites {
	ctx, cancel := context.WithTimeout(ctx, cli.AdviceTimeout)
	defer cancel()
	page, err := c.Sites(ctx, client.SitesQuery{Fleet: fleet, Limit: wire.MaxLimit})
	if err != nil || page.Next != "" || len(page.Truncated) > 0 {
		return nil
	}
	return page
}

// siteNamed returns the site with a hostname, or nil.
func siteNamed(sites *wire.Sites, host string) *wire.Site {
	i := slices.IndexFunc(sites.Items, func(s wire.Site) bool { return s.Host == host })
	if i < 0 {
		return nil
	}
	return &sites.Items[i]
}

// suggestSite returns the end of a message that suggests the site closest to a hostname, or "".
func suggestSite(sites *wire.Sites, host string) string {
	if sites == nil {
		return ""
	}
	var hosts []string
	for _, s := range sites.Items {
		hosts = append(hosts, s.Host)
	}
	return cli.DidYouMean(host, hosts)
}

// noteSimilarSite follows the output of a command that succeeds although a site is missing.
func noteSimilarSite(ctx context.Context, env *cli.Env, c *client.Client, fleet, host string) {
	sites := knownSites(ctx, c, fleet)
	if sites == nil || siteNamed(sites, host) != nil {
		return
	}
	if suggestion := suggestSite(sites, host); suggestion != "" {
		env.Note("notice: there is no site %s%s", cli.Clean(host), suggestion)
	}
}

// explainUnknownSite returns the error for a change without targets to a site that does not exist, or
// nil if it does.
func (e *exposure) explainUnknownSite(ctx context.Context) error {
	sites := knownSites(ctx, e.c, "")
	if sites == nil {
		return nil
	}
	var elsewhere []string
	for _, s := range sites.Items {
		if s.Host == e.Host {
			elsewhere = append(elsewhere, s.Fleet)
		}
	}
	if slices.Contains(elsewhere, e.Fleet) {
		return nil
	}
	suggestion := suggestSite(sites, e.Host)
	if len(elsewhere) > 0 {
		suggestion = "; did you mean --fleet " + elsewhere[0] + "?"
	}
	return cli.Misuse("fleet %s has no site %s%s\nTo create the site, %s", e.Fleet, e.Host, suggestion, specifyTargets)
}

// noteUnknownHost says that no site of a fleet serves the host of "ecpctl logs".
func noteUnknownHost(env *cli.Env, sites *wire.Sites, fleet, host string) {
	if name, _, err := net.SplitHostPort(host); err == nil && name != "" {
		host = name
	}
	host = strings.ToLower(host)
	isCovered := slices.ContainsFunc(sites.Items, func(s wire.Site) bool {
		return s.Host == host || strings.HasPrefix(s.Host, "*.") && strings.HasSuffix(host, s.Host[1:])
	})
	if isCovered {
		return
	}
	suggestion := suggestSite(sites, host)
	hasCatchAll := slices.ContainsFunc(sites.Items, func(s wire.Site) bool { return s.Host == "*" || isPortSite(s.Host) })
	switch {
	case host == fleet:
		suggestion = "; did you mean --fleet " + cli.Clean(fleet) + "?"
	case hasCatchAll && suggestion == "":
		return
	}
	env.Note("notice: fleet %s has no site %s%s", cli.Clean(fleet), cli.Clean(host), cmp.Or(suggestion, `; "ecpctl sites list" shows all sites`))
}
