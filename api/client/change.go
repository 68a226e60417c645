package client

import (
	"context"
	"fmt"
	"iter"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/org/envoy-control-plane/api/wire"
)

const typePrefix = "type.googleapis.com/"

// ChangeOptions holds the options for a change set, rollback or revert.
type ChangeOptions struct {
	// DryRun returns the result without storing anything.
	DryRun bool
	// Force allows a change that looks accidental or that a proxy has already rejected.
	Force bool
	// Content includes the old and new resources in the result of a dry run.
	Content bool
	// Create makes a dry run treat a missing fleet as empty, and makes [Client.Apply] create it.
	Create bool
	// Probe is a mode such as [wire.ProbeReport] or [wire.ProbeRefuse]. It applies to
	// change sets, bundles, reverts and [Client.PatchSite].
	Probe string
	// OmitGenerated lets a node leave generated resources out of Content if a document changes. It
	// applies to bundles, [Client.PatchSite] and [Client.DeleteSite].
	OmitGenerated bool
}

func (o ChangeOptions) query() url.Values {
	return queryOf("dry_run", flag(o.DryRun), "force", flag(o.Force), "content", flag(o.Content), "create", flag(o.Create),
		"probe", o.Probe)
}

// sendChange is like send, for a request that also has the headers of its options.
func sendChange[T any](ctx context.Context, c *Client, r *request, o ChangeOptions, in any) (*T, error) {
	var out T
	r.omitGenerated = o.OmitGenerated
	err := c.writeRequest(ctx, r, in, &out)
	return orNil(&out, err)
}

// Change applies a change set to a fleet, as one revision.
func (c *Client) Change(
	ctx context.Context, fleet string, set wire.ChangeSet, o ChangeOptions,
) (*wire.Changed, error) {
	return send[wire.Changed](ctx, c, http.MethodPost, c.ofTenant("fleets", fleet, "changes"), o.query(), set)
}

// Rollback creates a new revision with the content of an earlier one.
func (c *Client) Rollback(
	ctx context.Context, fleet string, in wire.Rollback, o ChangeOptions,
) (*wire.Changed, error) {
	return send[wire.Changed](ctx, c, http.MethodPost, c.ofTenant("fleets", fleet, "rollback"), o.query(), in)
}

// Revert creates a new revision that undoes the changes of one revision, and keeps those of later ones.
func (c *Client) Revert(
	ctx context.Context, fleet string, in wire.Revert, o ChangeOptions,
) (*wire.Changed, error) {
	return send[wire.Changed](ctx, c, http.MethodPost, c.ofTenant("fleets", fleet, "revert"), o.query(), in)
}

// ResourceQuery selects resources of a fleet.
type ResourceQuery struct {
	// Type is a short type name or a type URL. Empty selects all types.
	Type string
	// Revision selects a revision. Zero means the current one.
	Revision uint64
}

// Resources lists a fleet's resources by type and name.
func (c *Client) Resources(ctx context.Context, fleet string, q ResourceQuery) iter.Seq2[wire.Resource, error] {
	query := queryOf("type", q.Type, "revision", number(q.Revision))
	return pages[wire.Resource](ctx, c, c.ofTenant("fleets", fleet, "resources"), query, bodiesPerPage)
}

// GetResource returns a resource. Revision 0 means the current revision.
func (c *Client) GetResource(
	ctx context.Context, fleet string, key wire.ResourceKey, revision uint64,
) (*wire.Resource, error) {
	return fetch[wire.Resource](ctx, c, c.resource(fleet, key), queryOf("revision", number(revision)))
}

// GetCurrentResource returns a resource and the fleet's revision from a single read. Pass the revision
// as [wire.ChangeSet.ExpectRevision] to write an edit back safely. The revision is also valid if the
// error has [wire.CodeResourceNotFound].
func (c *Client) GetCurrentResource(ctx context.Context, fleet string, key wire.ResourceKey) (*wire.Resource, uint64, error) {
	var header string
	r := &request{method: http.MethodGet, path: c.resource(fleet, key)}
	r.onHeader = func(h http.Header) { header = h.Get(wire.HeaderRevision) }
	var out *wire.Resource
	err := c.do(ctx, r, &out)
	if err != nil && CodeOf(err) != wire.CodeResourceNotFound {
		return nil, 0, err
	}
	revision, parseErr := strconv.ParseUint(header, 10, 64)
	if parseErr != nil {
		return nil, 0, fmt.Errorf("the response has no valid %s header", wire.HeaderRevision)
	}
	return out, revision, err
}

func (c *Client) resource(fleet string, key wire.ResourceKey) string {
	return c.ofTenant("fleets", fleet, "resources", strings.TrimPrefix(key.Type, typePrefix), key.Name)
}

// Revisions lists a fleet's revisions, newest first.
func (c *Client) Revisions(ctx context.Context, fleet string) iter.Seq2[wire.Revision, error] {
	return pages[wire.Revision](ctx, c, c.ofTenant("fleets", fleet, "revisions"), nil, bodiesPerPage)
}

// GetRevision returns a revision.
func (c *Client) GetRevision(ctx context.Context, fleet string, revision uint64) (*wire.Revision, error) {
	return fetch[wire.Revision](ctx, c, c.revision(fleet, revision), nil)
}

// DiffQuery holds the options for [Client.Diff].
type DiffQuery struct {
	// From is the revision to compare with. Nil means the previous revision.
	From *uint64
	// Content includes the old and new resources.
	Content bool
}

// Diff compares a revision with another one.
func (c *Client) Diff(ctx context.Context, fleet string, to uint64, q DiffQuery) (*wire.Diff, error) {
	query := queryOf("content", flag(q.Content))
	if q.From != nil {
		query.Set("from", strconv.FormatUint(*q.From, 10))
	}
	return fetch[wire.Diff](ctx, c, c.revision(fleet, to)+"/diff", query)
}

func (c *Client) revision(fleet string, n uint64) string {
	return c.ofTenant("fleets", fleet, "revisions", strconv.FormatUint(n, 10))
}
