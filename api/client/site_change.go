package client

import (
	"context"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
)

// SiteOptions holds the options for changing or deleting a site. Create creates a missing fleet.
type SiteOptions struct {
	ChangeOptions
	// KeepCertificate keeps renewing a certificate that the site no longer uses.
	KeepCertificate bool
	// ExpectVersion makes the write fail with [wire.CodeRevisionConflict] unless the site has this
	// [wire.Site.Version]. [wire.VersionNone] requires that it does not exist. A set has one in each entry
	// instead.
	ExpectVersion *string
}

// PatchSite creates or updates a site.
func (c *Client) PatchSite(ctx context.Context, fleet, host string, in wire.SitePatch, o SiteOptions) (*wire.SiteChanged, error) {
	return c.changeSite(ctx, http.MethodPatch, fleet, host, in, o)
}

// DeleteSite deletes a site. It succeeds if the site does not exist.
func (c *Client) DeleteSite(ctx context.Context, fleet, host string, in wire.SiteChangeOptions, o SiteOptions) (*wire.SiteChanged, error) {
	return c.changeSite(ctx, http.MethodDelete, fleet, host, in, o)
}

// ProbeSite makes a proxy send a request to each of a site's present backends.
func (c *Client) ProbeSite(ctx context.Context, fleet, host string) (*wire.SiteProbe, error) {
	return send[wire.SiteProbe](ctx, c, http.MethodPost, c.ofTenant("fleets", fleet, "sites", host, "probe"), nil, nil)
}

// SiteSetOptions holds the options for applying a [wire.SiteSet].
type SiteSetOptions struct {
	SiteOptions
	// Prune deletes the sites of `ecpctl expose` that the set does not list, within its field Only.
	Prune bool
}

// PutSites gives the listed sites exactly the listed settings, in one revision.
func (c *Client) PutSites(ctx context.Context, fleet string, in wire.SiteSet, o SiteSetOptions) (*wire.SitesChanged, error) {
	return c.sendSites(ctx, http.MethodPut, c.ofTenant("fleets", fleet, "sites"), in, o)
}

// DiffSites is like a dry run of [Client.PutSites], but needs only the viewer role. Without the operator
// role, it does not compare passwords and client secrets.
func (c *Client) DiffSites(ctx context.Context, fleet string, in wire.SiteSet, o SiteSetOptions) (*wire.SitesChanged, error) {
	o.DryRun, o.KeepCertificate, o.Probe = false, false, "" // these have no meaning in a diff
	return c.sendSites(ctx, http.MethodPost, c.ofTenant("fleets", fleet, "sites-diff"), in, o)
}

func (c *Client) sendSites(ctx context.Context, method, path string, in wire.SiteSet, o SiteSetOptions) (*wire.SitesChanged, error) {
	r := &request{method: method, path: path, query: o.siteQuery(), wait: time.Duration(len(in.Sites)) * wire.TimePerSite}
	if o.Prune {
		r.query.Set("prune", "true")
	}
	var out wire.SitesChanged
	err := c.writeRequest(ctx, r, in, &out)
	return orNil(&out, err)
}

// ExportSites returns the settings of the sites that `ecpctl expose` manages, without their secrets.
func (c *Client) ExportSites(ctx context.Context, fleet string) (*wire.SiteExport, error) {
	return send[wire.SiteExport](ctx, c, http.MethodGet, c.ofTenant("fleets", fleet, "sites"), nil, nil)
}

// ExportSitesOnly is like [Client.ExportSites], but returns a set that is limited to some hostnames; see
// [wire.SiteSet.Only].
func (c *Client) ExportSitesOnly(ctx context.Context, fleet string, only []string) (*wire.SiteExport, error) {
	query := url.Values{"only": {strings.Join(only, ",")}}
	return send[wire.SiteExport](ctx, c, http.MethodGet, c.ofTenant("fleets", fleet, "sites"), query, nil)
}

func (c *Client) changeSite(ctx context.Context, method, fleet, host string, in any, o SiteOptions) (*wire.SiteChanged, error) {
	r := &request{method: method, path: c.ofTenant("fleets", fleet, "sites", host), query: o.siteQuery()}
	return sendChange[wire.SiteChanged](ctx, c, r, o.ChangeOptions, in)
}

func (o SiteOptions) siteQuery() url.Values {
	query := o.query()
	if o.KeepCertificate {
		query.Set("keep_certificate", "true")
	}
	if o.ExpectVersion != nil {
		query.Set("expect_version", *o.ExpectVersion)
	}
	return query
}
