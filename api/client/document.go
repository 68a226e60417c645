package client

import (
	"context"
	"encoding/json"
	"iter"
)

// Documents lists a fleet's Gateway API documents by ID, as Kubernetes objects with their status.
// Revision 0 means the current revision.
func (c *Client) Documents(ctx context.Context, fleet string, revision uint64) iter.Seq2[json.RawMessage, error] {
	query := queryOf("revision", number(revision))
	return pages[json.RawMessage](ctx, c, c.ofTenant("fleets", fleet, "documents"), query, bodiesPerPage)
}

// GetDocument returns the document with an ID such as "HTTPRoute/default/shop", with its status.
// Revision 0 means the current revision.
func (c *Client) GetDocument(ctx context.Context, fleet, id string, revision uint64) (json.RawMessage, error) {
	path := c.ofTenant("fleets", fleet, "documents", id)
	doc, err := fetch[json.RawMessage](ctx, c, path, queryOf("revision", number(revision)))
	if err != nil {
		return nil, err
	}
	return *doc, nil
}
