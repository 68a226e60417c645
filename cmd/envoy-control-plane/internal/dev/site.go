package dev

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/site"
)

// The sample site has its own Gateway, so that the sites in the guides start from the defaults.
const (
	sampleHost    = "shop.localhost"
	sampleGateway = "sample"
	// slowResponse is just above the time from which the request log lists a request.
	slowResponse = 1200 * time.Millisecond
)

// siteURL returns the URL of the sample site.
func (c *cluster) siteURL() string {
	return "http://" + net.JoinHostPort(sampleHost, strconv.Itoa(c.port(sitePort))) + "/"
}

// siteDocuments returns the documents of the sample site, as YAML. It returns none if an earlier
// run has stored them, since the user may have changed the site.
func (c *cluster) siteDocuments(ctx context.Context) (string, error) {
	if c.ecpctlWith(ctx, "", "expose", sampleHost, "--fleet", fleet, "--http-port", strconv.Itoa(c.port(sitePort))) == nil {
		return "", nil
	}
	spec := wire.SiteSpec{
		TLS: &wire.SiteTLS{Mode: wire.TLSNone}, Gateway: sampleGateway, Bind: "127.0.0.1", HTTPPort: uint16(c.port(sitePort)),
	}
	for i := range upstreams {
		spec.Targets = append(spec.Targets, launch.Loopback(c.port(upstreamPort)+i))
	}
	plan, err := (&site.Change{Host: sampleHost, Patch: &wire.SitePatch{SiteSpec: spec}}).Plan(nil)
	if err != nil {
		return "", fmt.Errorf("dev: cannot plan the sample site: %w", err)
	}
	var text strings.Builder
	for _, d := range plan.Documents {
		fmt.Fprintf(&text, "---\n%s\n", d.JSON)
	}
	return text.String(), nil
}

// withFailures makes a few paths of the sample site misbehave, so that "ecpctl logs" has entries.
func withFailures(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		host, _, _ := strings.Cut(r.Host, ":")
		switch host + r.URL.Path {
		case sampleHost + "/checkout":
			http.Error(w, "this page of the sample site always fails", http.StatusInternalServerError)
		case sampleHost + "/admin":
			http.Error(w, "this page of the sample site is always forbidden", http.StatusForbidden)
		case sampleHost + "/search":
			time.Sleep(slowResponse)
			fallthrough
		default:
			next.ServeHTTP(w, r)
		}
	})
}
