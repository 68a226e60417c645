package proxy

import (
	"context"
	"net/url"
	"strings"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
	"github.com/org/envoy-control-plane/internal/site"
)

// startsWithHost reports whether text starts with a host, and not with a scheme, a path or a user name.
func startsWithHost(text string) bool {
	_, authority, _ := site.SplitURL(text)
	first, _, _ := strings.Cut(text, "/")
	return authority != "" && !strings.Contains(authority, "@") && !strings.HasSuffix(first, ":")
}

// completeURL turns HOST[:PORT][/PATH] into a URL, with the scheme and port on which a fleet serves
// the host. It prefers HTTPS, and falls back to HTTP for a host that the fleet does not serve.
func completeURL(ctx context.Context, c *client.Client, fleet, text string) (string, error) {
	end := strings.IndexAny(text+"/", "/?#")
	typed := url.URL{Host: text[:end]}
	host, port := site.NormalizeHost(strings.Replace(typed.Hostname(), "*", "any", 1)), typed.Port()
	if strings.Contains(host, ":") {
		host = "[" + host + "]"
	}
	served, err := siteURLs(ctx, c, fleet, host)
	if err != nil {
		return "", err
	}
	for _, raw := range served {
		u, err := url.Parse(raw)
		if err == nil && (port == "" || port == u.Port()) {
			return u.Scheme + "://" + host + cli.Prefixed(":", u.Port()) + text[end:], nil
		}
	}
	scheme := "http://"
	if port == "443" {
		scheme = "https://"
	}
	return scheme + host + cli.Prefixed(":", port) + text[end:], nil
}

// noteSimilarSite prints a notice if no site serves the host of a URL, and one has a similar name.
func noteSimilarSite(ctx context.Context, env *cli.Env, c *client.Client, fleet, text string) {
	u, err := url.Parse(text)
	if err != nil {
		return
	}
	host := site.NormalizeHost(u.Hostname())
	if served, err := siteURLs(ctx, c, fleet, host); err != nil || served != nil {
		return
	}
	page, err := c.Sites(ctx, client.SitesQuery{Fleet: fleet, Limit: wire.MaxLimit})
	if err != nil { // the notice is optional
		return
	}
	var hosts []string
	for _, s := range page.Items {
		hosts = append(hosts, s.Host)
	}
	if suggestion := cli.DidYouMean(host, hosts); suggestion != "" {
		env.Note("notice: fleet %s has no site %s%s", cli.Clean(fleet), cli.Clean(host), suggestion)
	}
}

// siteURLs returns the URLs of the site that has a host, or else of the closest wildcard.
func siteURLs(ctx context.Context, c *client.Client, fleet, host string) ([]string, error) {
	patterns := []string{host}
	for i, r := range host {
		if r == '.' {
			patterns = append(patterns, "*"+host[i:])
		}
	}
	for _, pattern := range append(patterns, "*") {
		page, err := c.Sites(ctx, client.SitesQuery{Fleet: fleet, Host: pattern})
		switch {
		case err != nil:
			return nil, err
		case len(page.Items) > 0:
			return page.Items[0].URLs, nil
		}
	}
	return nil, nil
}
