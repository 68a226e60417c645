package cli

import (
	"context"
	"net/url"
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/site"
)

// WithASCIIHost converts an internationalized hostname in a URL to Punycode, as expose does.
func WithASCIIHost(text string) string {
	scheme, authority, _ := site.SplitURL(text)
	host := (&url.URL{Host: authority}).Hostname()
	isASCII := !strings.ContainsFunc(host, func(r rune) bool { return r > '~' })
	if ascii, err := site.ParseHost(host); err == nil && scheme != "" && !isASCII {
		return strings.Replace(text, host, ascii, 1)
	}
	return text
}

// SiteHosts looks up the hostnames of the sites in the line's --fleet, or in all fleets.
func SiteHosts(ctx context.Context, c *client.Client, l PartialLine) (hosts []string, err error) {
	page, err := c.Sites(ctx, client.SitesQuery{Fleet: l.Flag("fleet"), Limit: wire.MaxLimit})
	if err != nil {
		return nil, err
	}
	for _, s := range page.Items {
		hosts = append(hosts, Candidate(s.Host, ""))
	}
	slices.Sort(hosts)
	return slices.Compact(hosts), nil
}
